// Compresses the archive of a layer reproducibly, and splits it into chunks.

import { Writable, type Readable } from 'node:stream'
import { constants, createZstdCompress } from 'node:zlib'
import { limits } from '../../protocol/base/limits.ts'

/** Software typically compresses to this fraction. */
export const compressionDivisor = 3
/** A higher level saves a tenth of the size, and takes twice as long. */
const compressionLevel = 1
export const blockBytes = 1024 * 1024

/**
 * Node ends the frame with the last block of input if that is still queued at the end of the stream,
 * and with an empty block otherwise. Ending only after the last write makes the bytes reproducible.
 */
export function compress(input: Readable): Readable {
  const params = { [constants.ZSTD_c_compressionLevel]: compressionLevel }
  const zstd = createZstdCompress({ params, chunkSize: blockBytes })
  const writer = new Writable({
    write: (block: Buffer, _, done) => void zstd.write(block, done),
    final: (done) => void zstd.end(done),
  })
  input.on('error', (error) => zstd.destroy(error))
  input.pipe(writer).on('error', (error) => zstd.destroy(error))
  return zstd
}

export async function* inChunks(blocks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  let [pending, pendingBytes]: [Buffer[], number] = [[], 0]
  for await (const block of blocks) {
    pending.push(block)
    pendingBytes += block.length
    while (pendingBytes >= limits.chunkBytes) {
      const joined = Buffer.concat(pending)
      yield joined.subarray(0, limits.chunkBytes)
      pending = [joined.subarray(limits.chunkBytes)]
      pendingBytes -= limits.chunkBytes
    }
  }
  if (pendingBytes > 0) yield Buffer.concat(pending)
}
