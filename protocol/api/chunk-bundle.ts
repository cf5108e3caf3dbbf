// Packs many small chunks into one request body, each prefixed with its length (4 bytes,
// big-endian). One request per chunk would cost more than processing the chunk.

/** The response to `POST /v1/chunks/missing`. */
export interface MissingChunks {
  readonly missing: readonly string[]
  /** How much the caller may still upload before a job uses it [GATE-3]. */
  readonly bytesFree?: number
}

export const bundleHeaderBytes = 4
/** Larger chunks are sent individually. */
export const bundledBytesMax = 64 * 1024
export const bundleBytesMax = 2 * 1024 * 1024
export const bundleChunksMax = 2_048

/** Returns the bytes that precede a chunk. It avoids `Buffer`, which a browser lacks. */
export function bundleHeader(chunkBytes: number): Uint8Array<ArrayBuffer> {
  return Uint8Array.of(chunkBytes >>> 24, chunkBytes >>> 16, chunkBytes >>> 8, chunkBytes)
}

export function encodeBundle(chunks: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(chunks.flatMap((chunk) => [bundleHeader(chunk.length), chunk]))
}

/** Returns views into `body`, or undefined if it is not a valid bundle. */
export function decodeBundle(body: Uint8Array): Uint8Array[] | undefined {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
  const chunks: Uint8Array[] = []
  for (let at = 0; at < bytes.length;) {
    if (at + bundleHeaderBytes > bytes.length || chunks.length === bundleChunksMax) return undefined
    const length = bytes.readUInt32BE(at)
    const end = at + bundleHeaderBytes + length
    if (length === 0 || length > bundledBytesMax || end > bytes.length) return undefined
    chunks.push(bytes.subarray(at + bundleHeaderBytes, end))
    at = end
  }
  return chunks.length === 0 ? undefined : chunks
}
