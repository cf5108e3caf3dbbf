// Stores large chunks in `chunks/<2 hex>/<hash>`, one file per chunk, complete or absent.
//
// Invariants: a file is renamed into place after its hash has been verified. It is verified again on
// reading, unless this process did so minutes ago and the file is unchanged. A power failure
// therefore costs a transfer but never yields wrong data, and the files need no sync.

import { constants, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ignoreAbsent } from '../../system/failure.ts'
import { withGeneration } from '../../system/generation.ts'
import { inParallel } from '../../system/parallel.ts'
import { readAll, writeAll } from '../confined.ts'
import type { ReadChunk, WriteChunk } from '../small-chunks.ts'
import { smallChunkBytes } from '../split-file.ts'
import { writeError } from '../staging-error.ts'
import { openCheckedChunks } from './verified-chunks.ts'

export interface SmallChunkWorker {
  /** Returns false if the store must write the chunk itself. */
  keep(request: WriteChunk): Promise<boolean>
  /** Returns undefined if the store must read the chunk itself. */
  read(request: ReadChunk): Promise<Uint8Array | undefined>
}

type FileContents =
  | { readonly kind: 'valid'; readonly bytes: Buffer }
  | { readonly kind: 'corrupt'; readonly ino: number }
  | { readonly kind: 'absent' }

export interface ChunkFiles {
  readonly directory: string
  pathOf(hash: Hash): string
  read(hash: Hash, allocate: (sizeBytes: number) => Buffer): Promise<FileContents>
  /** @throws SPOOL_FULL */
  write(hash: Hash, bytes: Uint8Array, worker: SmallChunkWorker | undefined): Promise<void>
}

export async function openChunkFiles(
  spool: string,
  now: () => number,
  signal: AbortSignal,
): Promise<ChunkFiles> {
  const [directory, partials] = [join(spool, 'chunks'), join(spool, 'partial')]
  for (const path of [directory, partials]) await mkdir(path, { recursive: true, mode: 0o700 })
  const leftovers = await readdir(partials)
  // NFS delays or rejects the removal of a file that the former leader has open [FAILOVER-11].
  void inParallel(leftovers, 1, async (name) => {
    if (!signal.aborted) await rm(join(partials, name), { force: true }).catch(() => undefined)
  })
  const taken = new Set(leftovers)
  let number = 0
  const nextPartial = (): string => {
    const name = withGeneration(String(number++))
    return taken.has(name) ? nextPartial() : join(partials, name)
  }
  const checked = openCheckedChunks(now)
  const pathOf = (hash: Hash): string => join(directory, hash.slice(0, 2), hash)
  return {
    directory,
    pathOf,
    async read(hash, allocate) {
      const flags = constants.O_RDONLY | constants.O_NOFOLLOW
      await using file = await open(pathOf(hash), flags).catch(ignoreAbsent)
      if (!file) return { kind: 'absent' }
      const found = await file.stat()
      const { size, ino } = found
      const bytes = size > 0 && size <= limits.chunkBytes ? allocate(size) : undefined
      if (!bytes || (await readAll(file, bytes, 0)) !== size) return { kind: 'corrupt', ino }
      if (checked.has(hash, found)) return { kind: 'valid', bytes }
      if (sha256Hex(bytes) !== hash) return { kind: 'corrupt', ino }
      if (size > smallChunkBytes) checked.add(hash, found)
      return { kind: 'valid', bytes }
    },
    async write(hash, bytes, worker) {
      const [path, partial] = [pathOf(hash), nextPartial()]
      try {
        if (worker && bytes.length <= smallChunkBytes) {
          // Posting a view would copy its entire underlying buffer to the other thread.
          const own = bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)
          if (await worker.keep({ path, partial, bytes: own })) return
        }
        await writeFile(partial, bytes, now())
        await moveIn(partial, path)
        checked.add(hash, await stat(path))
      } catch (error) {
        await rm(partial, { force: true })
        throw writeError(error, spool, bytes.length)
      }
    },
  }
}

async function writeFile(path: string, bytes: Uint8Array, atMs: number): Promise<void> {
  await using file = await open(path, 'w', 0o600)
  await writeAll(file, bytes, 0)
  // With the kernel's coarse clock, an immediate modification would get the same timestamp.
  await file.utimes(atMs / 1000, atMs / 1000)
}

async function moveIn(partial: string, path: string): Promise<void> {
  try {
    await rename(partial, path)
  } catch (error) {
    ignoreAbsent(error)
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    await rename(partial, path)
  }
}
