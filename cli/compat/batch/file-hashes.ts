// Hashes files chunk by chunk, and caches the hashes of files that have not changed.
//
// Invariant: a hash is cached only if its file had not changed for a while, so that no later change
// is missed.

import type { BigIntStats } from 'node:fs'
import { mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { failure } from '../../base/failure.ts'
import type { Terminal } from '../../base/terminal.ts'

/** A file that has changed more recently could change again within the same tick of its clock. */
const quietMs = 2_000
/** Smaller files are read again as fast. */
const cacheBytesMin = 16 * 2 ** 20
const cacheFilesMin = 200
const cachedRootsMax = 256

/** Whether the error means that there is no such file, or no longer. */
export function isGone(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENOTDIR' || code === 'ESTALE'
}

interface Hashed {
  readonly hashes: readonly Hash[]
  readonly stats: BigIntStats
}

export async function hashOf(
  path: string,
  stats: BigIntStats,
  cache: Hashes,
): Promise<Hashed | undefined> {
  const known = cache.get(path, stats)
  if (known) return { hashes: known, stats }
  try {
    const read = await readHashes(path)
    if (read) cache.set(path, read.stats, read.hashes)
    return read
  } catch (error) {
    if (isGone(error)) return undefined
    throw failure('no_input', `${path} cannot be read: ${(error as Error).message}`)
  }
}

/**
 * Reads a file up to the length that it has when it is opened, because another one may have taken
 * its place since it was listed. Undefined when it has become shorter in the meantime, because its
 * writer has begun again.
 */
export async function readHashes(path: string): Promise<Hashed | undefined> {
  const handle = await open(path, 'r')
  try {
    const stats = await handle.stat({ bigint: true })
    const sizeBytes = Number(stats.size)
    const hashes: Hash[] = []
    const buffer = Buffer.allocUnsafe(Math.min(limits.chunkBytes, Math.max(1, sizeBytes)))
    for (let start = 0; start < sizeBytes; start += limits.chunkBytes) {
      const length = Math.min(limits.chunkBytes, sizeBytes - start)
      for (let done = 0; done < length;) {
        const { bytesRead } = await handle.read(buffer, done, length - done, start + done)
        if (bytesRead === 0) return undefined
        done += bytesRead
      }
      hashes.push(sha256Hex(buffer.subarray(0, length)))
    }
    return { hashes, stats }
  } finally {
    await handle.close()
  }
}

interface Hashes {
  get(path: string, stats: BigIntStats): readonly Hash[] | undefined
  set(path: string, stats: BigIntStats, hashes: readonly Hash[]): void
  save(): Promise<void>
}

/** Hashes of files that have not changed, by inode, size and both times. */
export async function openHashes(
  root: string,
  terminal: Pick<Terminal, 'env' | 'nowEpochMs'>,
): Promise<Hashes> {
  const { XDG_CACHE_HOME: caches, HOME: home } = terminal.env
  const folder = join(caches || join(home || homedir(), '.cache'), 'gridnode', 'hashes')
  const file = join(folder, `${sha256Hex(root).slice(0, 16)}.json`)
  const nowNs = BigInt(terminal.nowEpochMs()) * 1_000_000n
  const keyOf = (path: string, { ino, size, mtimeNs, ctimeNs }: BigIntStats): string =>
    `${path}|${ino}|${size}|${mtimeNs}|${ctimeNs}`
  let kept = new Map<string, readonly Hash[]>()
  try {
    kept = new Map(
      Object.entries(JSON.parse(await readFile(file, 'utf8')) as Record<string, readonly Hash[]>),
    )
  } catch {
    // There is no cache yet, or it is damaged. All files are read.
  }
  const fresh = new Map<string, readonly Hash[]>()
  let changed = false
  let bytes = 0
  return {
    get(path, stats) {
      const key = keyOf(path, stats)
      const hashes = kept.get(key)
      if (hashes) fresh.set(key, hashes)
      return hashes
    },
    set(path, stats, hashes) {
      const latest = stats.mtimeNs > stats.ctimeNs ? stats.mtimeNs : stats.ctimeNs
      if (latest + BigInt(quietMs) * 1_000_000n > nowNs) return
      fresh.set(keyOf(path, stats), hashes)
      bytes += Number(stats.size)
      changed = true
    },
    async save() {
      if (!changed || (bytes < cacheBytesMin && fresh.size < cacheFilesMin)) return
      try {
        await mkdir(folder, { recursive: true, mode: 0o700 })
        await pruneCache(folder)
        const part = `${file}.${process.pid}`
        await writeFile(part, JSON.stringify(Object.fromEntries(fresh)), { mode: 0o600 })
        await rename(part, file)
      } catch {
        // Without a cache, the next command only takes longer.
      }
    },
  }
}

/** Removes the oldest half when there are too many. */
async function pruneCache(folder: string): Promise<void> {
  const names = await readdir(folder)
  if (names.length < cachedRootsMax) return
  const aged = await Promise.all(
    names.map(async (name) => ({ name, at: (await stat(join(folder, name))).mtimeMs })),
  )
  aged.sort((a, b) => a.at - b.at)
  for (const { name } of aged.slice(0, names.length / 2)) {
    await rm(join(folder, name), { force: true })
  }
}
