// Hashes an open file chunk by chunk, in bounded memory.

import type { FileHandle } from 'node:fs/promises'
import { readAll } from '../../node/staging/confined.ts'
import { hashChunk } from '../../node/system/chunk-hash.ts'
import { inParallel } from '../../node/system/parallel.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { divUp } from '../../protocol/base/units.ts'
import { chunkLength } from '../../protocol/rules/jobs/manifest.ts'

/** One chunk is read while two are hashed. */
const concurrency = 3

/** Hashes the first `sizeBytes` of the file. Returns undefined if it is shorter. */
export async function hashChunks(
  file: FileHandle,
  sizeBytes: number,
  onBytes?: (bytes: number) => void,
): Promise<Hash[] | undefined> {
  const hashes = Array.from<Hash>({ length: divUp(sizeBytes, limits.chunkBytes) })
  const idle: Buffer[] = []
  let isTruncated = false
  await inParallel([...hashes.keys()], concurrency, async (index) => {
    if (isTruncated) return
    const buffer = idle.pop() ?? Buffer.allocUnsafe(chunkLength(sizeBytes, 0))
    const bytes = buffer.subarray(0, chunkLength(sizeBytes, index))
    if ((await readAll(file, bytes, index * limits.chunkBytes)) < bytes.length) isTruncated = true
    else hashes[index] = await hashChunk(bytes)
    idle.push(buffer)
    onBytes?.(bytes.length)
  })
  return isTruncated ? undefined : hashes
}
