// Reads and hashes an open file chunk by chunk, in bounded memory.

import type { FileHandle } from 'node:fs/promises'
import { openBufferPool } from '../../node/staging/buffer-pool.ts'
import { inParallel } from '../../node/system/parallel.ts'
import { chunksHashedTogether, hashChunk } from '../../node/web/chunk-hash.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { divUp } from '../../protocol/base/units.ts'
import { chunkLength } from '../../protocol/rules/jobs/manifest.ts'

/** Some chunks are read while the others are hashed. All large files share the buffers. */
const concurrency = chunksHashedTogether + 4
const buffers = openBufferPool({ count: concurrency, bytes: limits.chunkBytes })

/** Hashes the first `sizeBytes` of the file. Returns undefined if it is shorter. */
export async function hashChunks(
  file: FileHandle,
  sizeBytes: number,
  onBytes?: (bytes: number) => void,
): Promise<Hash[] | undefined> {
  const hashes = Array.from<Hash>({ length: divUp(sizeBytes, limits.chunkBytes) })
  let isTruncated = false
  const hash = async (index: number, buffer: Buffer): Promise<void> => {
    if (isTruncated) return
    const bytes = buffer.subarray(0, chunkLength(sizeBytes, index))
    if (await readFully(file, bytes, index * limits.chunkBytes))
      hashes[index] = await hashChunk(bytes)
    else isTruncated = true
    onBytes?.(bytes.length)
  }
  await inParallel([...hashes.keys()], concurrency, (index) =>
    hashes.length === 1
      ? hash(index, Buffer.allocUnsafe(sizeBytes))
      : buffers.lend((buffer) => hash(index, buffer)),
  )
  return isTruncated ? undefined : hashes
}

/** Returns false if the file ends before the buffer is full. */
export async function readFully(file: FileHandle, into: Buffer, start: number): Promise<boolean> {
  for (let done = 0; done < into.length;) {
    const { bytesRead } = await file.read(into, done, into.length - done, start + done)
    if (bytesRead === 0) return false
    done += bytesRead
  }
  return true
}
