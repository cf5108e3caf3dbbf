// Compresses a buffer once, so that many responses can each contain different parts of it. The blocks
// are independent and end on byte boundaries, so any sequence of them is a DEFLATE stream (RFC 1951).

import { constants, deflateRawSync } from 'node:zlib'

interface Blocks {
  /** The position of the first block in the underlying buffer. */
  readonly byteOffset: number
  readonly bytes: Buffer
  /** The position of each block in `bytes`, followed by the end of the last. */
  readonly starts: readonly number[]
}

/** Larger blocks compress better, but a part's incomplete blocks are sent uncompressed. */
const blockBytes = 16_384
const blocksPerTurn = 32
const storedBytesMax = 0xffff
const finalBlock = Uint8Array.of(1, 0, 0, 0xff, 0xff)
const compressed = new WeakMap<ArrayBufferLike, Blocks>()

/** Prepares a buffer, which must not change afterward, for `deflated`. */
export async function precompress(bytes: Uint8Array, takeTurn: () => Promise<void>): Promise<void> {
  const [blocks, starts]: [Buffer[], number[]] = [[], [0]]
  const options = { level: 1, chunkSize: 4_096, finishFlush: constants.Z_SYNC_FLUSH }
  for (let end = blockBytes; end <= bytes.length; end += blockBytes) {
    const block = deflateRawSync(bytes.subarray(end - blockBytes, end), options)
    starts.push(starts.at(-1)! + block.length)
    if (blocks.push(block) % blocksPerTurn === 0) await takeTurn()
  }
  compressed.set(bytes.buffer, {
    byteOffset: bytes.byteOffset,
    bytes: Buffer.concat(blocks),
    starts,
  })
}

/** Encodes pieces as one DEFLATE stream. Only the parts of precompressed buffers become smaller. */
export async function* deflated(pieces: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  for await (const piece of pieces) if (piece.length > 0) yield Buffer.concat(blocksOf(piece))
  yield finalBlock
}

function blocksOf(piece: Uint8Array): Uint8Array[] {
  const blocks = compressed.get(piece.buffer)
  if (!blocks) return storedBlocks(piece)
  const offset = piece.byteOffset - blocks.byteOffset
  const first = Math.max(0, Math.ceil(offset / blockBytes))
  const end = Math.min(blocks.starts.length - 1, Math.floor((offset + piece.length) / blockBytes))
  if (first >= end) return storedBlocks(piece)
  return [
    ...storedBlocks(piece.subarray(0, first * blockBytes - offset)),
    blocks.bytes.subarray(blocks.starts[first], blocks.starts[end]),
    ...storedBlocks(piece.subarray(end * blockBytes - offset)),
  ]
}

function storedBlocks(bytes: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = []
  for (let at = 0; at < bytes.length; at += storedBytesMax) {
    const part = bytes.subarray(at, at + storedBytesMax)
    const { length } = part
    parts.push(Uint8Array.of(0, length, length >> 8, ~length, ~length >> 8), part)
  }
  return parts
}
