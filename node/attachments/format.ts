// Encodes and decodes an attachment: chunks that are sent on the link before the peer requests them
// [ATTACH-1]. Each chunk is a 4-byte big-endian length followed by the data. No hashes are sent,
// because the receiver computes them.

export const attachmentBytesMax = 128 * 1024
export const attachmentChunksMax = 1_024
export const lengthBytes = 4

export function encodeAttachment(chunks: Iterable<Uint8Array>): Uint8Array {
  const parts: Uint8Array[] = []
  for (const chunk of chunks) {
    const length = Buffer.allocUnsafe(lengthBytes)
    length.writeUInt32BE(chunk.length)
    parts.push(length, chunk)
  }
  return Buffer.concat(parts)
}

/** Returns views of `body`, or undefined if it is malformed or exceeds a limit. */
export function decodeAttachment(body: Uint8Array): Uint8Array[] | undefined {
  if (body.length > attachmentBytesMax) return undefined
  const view = new DataView(body.buffer, body.byteOffset, body.length)
  const chunks: Uint8Array[] = []
  for (let at = 0; at < body.length;) {
    const start = at + lengthBytes
    if (start > body.length || chunks.length === attachmentChunksMax) return undefined
    at = start + view.getUint32(at)
    if (at === start || at > body.length) return undefined
    chunks.push(body.subarray(start, at))
  }
  return chunks
}
