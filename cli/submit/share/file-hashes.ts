// Hashes files chunk by chunk, and caches the hashes of unchanged files.
//
// Invariant: a hash is cached only if the file was not modified recently, so that no later change
// is missed. A result is the exception, because its modification time is older than any later change.

import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  type BigIntStats,
} from 'node:fs'
import { mkdir, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { changedEpochMsOf, fileVersion, isQuiet } from '../../../node/packing/file-version.ts'
import { openUntimed } from '../../../node/packing/untimed-reads.ts'
import { BoundedMap } from '../../../node/system/bounded-map.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { failure } from '../../base/failure.ts'
import { lock } from '../../base/lock-file.ts'
import type { LiveLine } from '../../base/progress.ts'
import { uniqueSuffix } from '../../base/shared-files.ts'
import { cacheDirectory } from '../../base/state-directory.ts'
import type { Terminal } from '../../base/terminal.ts'
import { hashChunks } from '../hash-chunks.ts'

/** Enough to pack the largest layer. After it, all waiting commands do the work at once. */
const lockWaitMs = 3_600_000
/** Below these thresholds, rereading the files is as fast as using the cache. */
const cacheBytesMin = 16 * 2 ** 20
export const cacheFilesMin = 200
const cachedRootsMax = 1_024
const largeFileKey = 'large file '
/** The agent sends the same small directory with each job of a sweep. */
export const rememberedFilesMax = 4_096
const remembered = new BoundedMap<string, readonly Hash[]>(rememberedFilesMax)

/** Returns whether the error means that the file does not exist or was removed. */
export function isMissingFile(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENOTDIR' || code === 'ESTALE'
}

interface Hashed {
  readonly hashes: readonly Hash[]
  readonly stats: BigIntStats
}

/** Returns the `onBytes` of `hashOf` for these files. It also ends the reading of a large file. */
export function readingProgress(
  files: Iterable<readonly [path: string, stats: BigIntStats]>,
  cache: Hashes,
  line: LiveLine,
  signal: AbortSignal | undefined,
): (bytes: number) => void {
  let [done, total] = [0, 0]
  for (const [path, stats] of files) if (!cache.get(path, stats)) total += Number(stats.size)
  return (bytes) => {
    signal?.throwIfAborted()
    if (total >= cacheBytesMin) line.transfer('reading', Math.min(total, (done += bytes)), total)
  }
}

export async function hashOf(
  path: string,
  stats: BigIntStats,
  cache: Hashes,
  onBytes?: (bytes: number) => void,
): Promise<Hashed | undefined> {
  const known = cache.get(path, stats)
  if (known) return { hashes: known, stats }
  try {
    const read = await readHashes(path, Infinity, onBytes)
    if (read) cache.set(path, read.stats, read.hashes)
    return read
  } catch (error) {
    if (isMissingFile(error)) return undefined
    // The reason of an abort is no fault of the file.
    if (!(error instanceof Error && 'syscall' in error)) throw error
    throw failure('no_input', `cannot read ${path}: ${(error as Error).message}`)
  }
}

/**
 * Hashes a file up to its length at the time it is opened, because it may have been replaced since
 * it was listed. Returns undefined if it is truncated while being read.
 */
export async function readHashes(
  path: string,
  bytesMax = Infinity,
  onBytes?: (bytes: number) => void,
): Promise<Hashed | undefined> {
  await using handle = await openUntimed(path)
  const stats = await handle.stat({ bigint: true })
  const hashes = await hashChunks(handle, Math.min(Number(stats.size), bytesMax), onBytes)
  return hashes && { hashes, stats }
}

/** Returns the digest of a file's content, as the daemon computes it for results. */
export function digestOf(chunks: readonly Hash[]): string {
  return sha256Hex(chunks.join(','))
}

/** Returns the digest of a file's current content, or undefined if there is no such file. */
export async function digestNow(path: string): Promise<string | undefined> {
  try {
    if (!(await stat(path)).isFile()) return undefined
    const read = await readHashes(path)
    return read && digestOf(read.hashes)
  } catch (error) {
    if (isMissingFile(error)) return undefined
    throw error
  }
}

export interface Hashes {
  get(path: string, stats: BigIntStats): readonly Hash[] | undefined
  set(path: string, stats: BigIntStats, hashes: readonly Hash[]): void
  save(): void
}

/** Opens the hash cache of a directory. Entries are keyed by path and version. */
export function openHashes(root: string, terminal: Pick<Terminal, 'env' | 'nowEpochMs'>): Hashes {
  const nowEpochMs = terminal.nowEpochMs()
  const keyOf = (path: string, stats: BigIntStats): string => `${path}|${fileVersion(stats)}`
  const stored = readCacheFile<Record<string, readonly Hash[]>>(terminal, root)
  const cached = new Map(Object.entries(stored ?? {}))
  const fresh = new Map<string, readonly Hash[]>()
  let changed = false
  let bytes = 0
  return {
    get(path, stats) {
      const key = keyOf(path, stats)
      const hashes =
        cached.get(key) ?? remembered.get(key) ?? largeFileHashes(terminal, path, stats)
      if (hashes) fresh.set(key, hashes)
      return hashes
    },
    set(path, stats, hashes) {
      if (!isQuiet(changedEpochMsOf(stats), nowEpochMs)) return
      fresh.set(keyOf(path, stats), hashes)
      remembered.set(keyOf(path, stats), hashes)
      bytes += Number(stats.size)
      changed = true
      noteLargeFile(terminal, path, stats, hashes)
    },
    save() {
      if (!changed || (bytes < cacheBytesMin && fresh.size < cacheFilesMin)) return
      writeCacheFile(terminal, root, Object.fromEntries(fresh))
    },
  }
}

/** A large file also has its own entry, which the jobs of all directories find. */
function largeFileHashes(terminal: Pick<Terminal, 'env'>, path: string, stats: BigIntStats) {
  if (stats.size < cacheBytesMin) return undefined
  return readCacheFile<Record<string, Hash[]>>(terminal, largeFileKey + path)?.[fileVersion(stats)]
}

function noteLargeFile(
  terminal: Pick<Terminal, 'env'>,
  path: string,
  stats: BigIntStats,
  hashes: readonly Hash[],
): void {
  if (stats.size < cacheBytesMin) return
  writeCacheFile(terminal, largeFileKey + path, { [fileVersion(stats)]: hashes })
}

/**
 * Caches the hashes of a result that has just been renamed to `path`, so that the next job need not
 * read it.
 *
 * @param written its status under its private name
 */
export function noteResult(
  terminal: Pick<Terminal, 'env'>,
  path: string,
  written: BigIntStats,
  hashes: readonly Hash[],
): void {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false })
  if (!stats || written.mtimeNs >= written.ctimeNs) return
  const isSame = (['ino', 'size', 'mtimeNs'] as const).every((key) => stats[key] === written[key])
  if (isSame) noteLargeFile(terminal, path, stats, hashes)
}

function cachePath(terminal: Pick<Terminal, 'env'>, key: string): string {
  // Many large files must not evict the entries of directories.
  const kind = key.startsWith(largeFileKey) ? 'file-hashes' : 'hashes'
  return join(cacheDirectory(terminal), kind, `${sha256Hex(key).slice(0, 32)}.json`)
}

/** Waits while another command computes the entry. Without the lock, both compute it. */
export async function lockCacheFile(
  terminal: Terminal,
  key: string,
): Promise<(() => void) | undefined> {
  const path = cachePath(terminal, key)
  const directory = join(dirname(path), '..', 'locks')
  return await mkdir(directory, { recursive: true, mode: 0o700 })
    .then(() =>
      lock(join(directory, basename(path, '.json')), terminal, lockWaitMs, { isAdvisory: true }),
    )
    .catch(() => undefined)
}

/** Returns undefined if the cache is missing or corrupt. */
export function readCacheFile<Content>(
  terminal: Pick<Terminal, 'env'>,
  key: string,
): Content | undefined {
  try {
    return JSON.parse(readFileSync(cachePath(terminal, key), 'utf8')) as Content
  } catch {
    return undefined
  }
}

export function writeCacheFile(
  terminal: Pick<Terminal, 'env'>,
  key: string,
  content: object,
): void {
  const file = cachePath(terminal, key)
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
    pruneCache(dirname(file))
    const part = `${file}.${uniqueSuffix()}`
    writeFileSync(part, JSON.stringify(content), { mode: 0o600 })
    renameSync(part, file)
  } catch {
    // A missing cache only slows down the next command.
  }
}

/** Removes the oldest half of the cache files when the limit is reached. */
function pruneCache(directory: string): void {
  const names = readdirSync(directory)
  if (names.length < cachedRootsMax) return
  const aged = names.map((name) => ({ name, at: statSync(join(directory, name)).mtimeMs }))
  aged.sort((a, b) => a.at - b.at)
  for (const { name } of aged.slice(0, names.length / 2)) {
    rmSync(join(directory, name), { force: true })
  }
}
