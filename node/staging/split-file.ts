// Splits a regular file into hashed chunks for the chunk store, and detects a file that changes
// while it is being read.

import { constants, open, type FileHandle } from 'node:fs/promises'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { divUp, formatBytes } from '../../protocol/base/units.ts'
import {
  chunkLength,
  chunksPerTreeMax,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { inParallel } from '../system/parallel.ts'
import { chunksHashedTogether } from '../web/chunk-hash.ts'
import type { BufferPool } from './buffer-pool.ts'
import { readAll } from './confined.ts'
import { StagingError } from './staging-error.ts'

/** Up to this size, allocating a buffer is cheaper than waiting for one from the pool. */
export const smallChunkBytes = 64 * 1024
const { O_NOCTTY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = constants

interface ChunkSink {
  readonly buffers: BufferPool
  hashOf(bytes: Buffer, index: number): Promise<Hash>
  /** Stores a chunk whose hash was computed from `bytes`. */
  put(hash: Hash, bytes: Uint8Array): Promise<void>
}

/**
 * Passes the chunks of a file to `sink` and returns its manifest entry under `path`.
 * @throws FILE_CHANGED, PATH_REFUSED, TREE_TOO_LARGE, or the errors of `sink.put`
 */
export async function splitFile(
  source: string | FileHandle,
  path: string,
  sink: ChunkSink,
): Promise<ManifestFile> {
  if (typeof source !== 'string') return splitHandle(source, path, sink)
  // O_NONBLOCK prevents the open from waiting for a writer if the file is a fifo.
  await using file = await open(source, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
  return await splitHandle(file, path, sink)
}

async function splitHandle(file: FileHandle, path: string, sink: ChunkSink): Promise<ManifestFile> {
  const before = await file.stat({ bigint: true })
  if (!before.isFile()) {
    throw new StagingError('PATH_REFUSED', `${path} is not a regular file; exclude it`)
  }
  const sizeBytes = Number(before.size)
  const sizeBytesMax = chunksPerTreeMax * limits.chunkBytes
  if (sizeBytes > sizeBytesMax) {
    const limit = `${formatBytes(sizeBytes)}, but a tree is limited to ${formatBytes(sizeBytesMax)}`
    throw new StagingError('TREE_TOO_LARGE', `${path} is ${limit}`)
  }
  const chunks: Hash[] = []
  chunks.length = divUp(sizeBytes, limits.chunkBytes)
  const changed = new StagingError(
    'FILE_CHANGED',
    `${path} changed while it was being read; try again`,
  )
  const add = async (index: number, buffer: Buffer): Promise<void> => {
    const bytes = buffer.subarray(0, chunkLength(sizeBytes, index))
    if ((await readAll(file, bytes, index * limits.chunkBytes)) < bytes.length) throw changed
    const hash = await sink.hashOf(bytes, index)
    await sink.put(hash, bytes)
    chunks[index] = hash
  }
  await inParallel(chunks.keys(), chunksHashedTogether, (index) =>
    sizeBytes <= smallChunkBytes
      ? add(index, Buffer.allocUnsafe(sizeBytes))
      : sink.buffers.lend((buffer) => add(index, buffer)),
  )
  const after = await file.stat({ bigint: true })
  if (after.size !== before.size || after.mtimeNs !== before.mtimeNs) throw changed
  return { path, executable: (before.mode & 0o100n) === 0n ? 0 : 1, sizeBytes, chunks }
}
