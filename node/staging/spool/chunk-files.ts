// Stores large chunks in `chunks/<2 hex>/<hash>`, one file per chunk, complete or absent.
//
// Invariants: a file is renamed into place after its hash has been verified. It is verified again on
// reading, unless this process did so minutes ago and the file is unchanged. A power failure
// therefore costs a transfer but never yields wrong data, and the files need no sync.

import {
  constants,
  mkdir,
  open,
  readdir,
  rename,
  rm,
  stat,
  type FileHandle,
} from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ignoreAbsent } from '../../system/failure.ts'
import { withGeneration } from '../../system/generation.ts'
import { inParallel } from '../../system/parallel.ts'
import { writeAll } from '../../system/write-all.ts'
import { hashChunk } from '../../web/chunk-hash.ts'
import { openBufferPool } from '../buffer-pool.ts'
import { readAll } from '../confined.ts'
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
  /** @param isForPeer [BULK-5] a chunk of the full size is not verified, because its receiver does that */
  read(
    hash: Hash,
    allocate: (sizeBytes: number) => Buffer,
    isForPeer?: boolean,
  ): Promise<FileContents>
  /**
   * Returns the hash of `bytes`. They are compared with the `likely` chunk first if that was verified
   * recently, because it is then in the page cache, and reading it is faster than hashing.
   */
  hashOf(bytes: Buffer, likely: Hash | undefined): Promise<Hash>
  /** @throws SPOOL_FULL */
  write(hash: Hash, bytes: Uint8Array, worker: SmallChunkWorker | undefined): Promise<void>
}

const readFlags = constants.O_RDONLY | constants.O_NOFOLLOW
const comparedBytes = 2 ** 20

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
  // Callers hold a chunk buffer, so the holder of one of these must not wait for any buffer.
  const scratch = openBufferPool({ count: 2, bytes: comparedBytes })
  const isStoredAs = async (bytes: Buffer, hash: Hash): Promise<boolean> => {
    await using file = await open(pathOf(hash), readFlags)
    const found = await file.stat()
    if (found.size !== bytes.length || !checked.has(hash, found)) return false
    return await scratch.lend((buffer) => hasContent(file, bytes, buffer))
  }
  return {
    directory,
    pathOf,
    async hashOf(bytes, likely) {
      if (likely === undefined || bytes.length < comparedBytes) return hashChunk(bytes)
      // A chunk that cannot be read says nothing about the caller's file.
      return (await isStoredAs(bytes, likely).catch(() => false)) ? likely : hashChunk(bytes)
    },
    async read(hash, allocate, isForPeer) {
      await using file = await open(pathOf(hash), readFlags).catch(ignoreAbsent)
      if (!file) return { kind: 'absent' }
      const found = await file.stat()
      const { size, ino } = found
      const bytes = size > 0 && size <= limits.chunkBytes ? allocate(size) : undefined
      if (!bytes || (await readAll(file, bytes, 0)) !== size) return { kind: 'corrupt', ino }
      if ((isForPeer && size === limits.chunkBytes) || checked.has(hash, found))
        return { kind: 'valid', bytes }
      if ((await hashChunk(bytes)) !== hash) return { kind: 'corrupt', ino }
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

async function hasContent(file: FileHandle, bytes: Buffer, scratch: Buffer): Promise<boolean> {
  for (let at = 0; at < bytes.length; at += scratch.length) {
    const part = scratch.subarray(0, await readAll(file, scratch, at))
    if (!part.equals(bytes.subarray(at, at + scratch.length))) return false
  }
  return true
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
