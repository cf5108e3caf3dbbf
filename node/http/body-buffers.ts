// Lends reused buffers for large request bodies. With a new buffer for each uploaded chunk, garbage
// collection takes more CPU time than hashing and storing the chunks.

import { limits } from '../../protocol/base/limits.ts'
import { copyBytes, recycleSharedBuffer, takeSharedBuffer } from '../system/shared-buffers.ts'

interface BodyBuffer extends Disposable {
  readonly buffer: Buffer
  /** Allows the buffer to be reused. Nothing may refer to it afterwards. */
  recycle(): void
}

const bytesMin = 1024 * 1024
const lentMax = 16
let lent = 0

/** Returns undefined if a body of this size gains nothing, or if all buffers are in use. */
export function borrowBodyBuffer(sizeBytes: number): BodyBuffer | undefined {
  if (!(sizeBytes >= bytesMin && sizeBytes <= limits.chunkBytes) || lent === lentMax) return
  lent += 1
  const buffer = takeSharedBuffer()
  return {
    buffer,
    recycle: () => recycleSharedBuffer(buffer),
    [Symbol.dispose]: () => void (lent -= 1),
  }
}

/**
 * Copies a piece of a body and frees it at once. Otherwise, every 64 MiB of pieces would cause a
 * full garbage collection.
 */
export function movePiece(piece: Buffer, into: Buffer, offset: number): void {
  copyBytes(piece, into, offset)
  const { buffer } = piece
  // A piece that is part of a larger buffer shares it with others.
  if (buffer instanceof ArrayBuffer && buffer.byteLength === piece.length) buffer.transfer(0)
}
