// Encodes and decodes the wire format of a transfer. A request is one line of canonical JSON with a
// scope (a contract or a job) and distinct chunks. The response has one frame per chunk, in the
// same order: a 32-byte hash, a 4-byte length (big-endian), then the data. Two lengths that no
// chunk can have mean absent and refused.

import { fromHex, toHex } from '../../protocol/base/crypto.ts'
import { decode, encode } from '../../protocol/base/encoding.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { hash, list, literal, record, shaped, text } from '../../protocol/base/shape.ts'
import { copyBytes } from '../system/shared-buffers.ts'
import { StagingError } from './staging-error.ts'

interface ChunkRequest {
  /** The scope's name, which is the same at both sites. It determines which chunks may be sent. */
  readonly scope: string
  readonly hashes: readonly Hash[]
}

export const chunksPerRequest = 512
const requestBytesMax = 64 * 1024
const requestKind = 'gridnode/v1/chunks'
const frameHeadBytes = 36
const absentLength = 0xffff_ffff
const refusedLength = 0xffff_fffe

const requestShape = record({
  hashes: list(hash(), { min: 1, max: chunksPerRequest }),
  kind: literal(requestKind),
  scope: text({ bytesMax: 256 }),
})

export function encodeRequest({ scope, hashes }: ChunkRequest): string {
  return encode({ hashes, kind: requestKind, scope })
}

/** @throws REQUEST_REFUSED */
export function decodeRequest(header: string): ChunkRequest {
  const decoded = decode(header, { bytesMax: requestBytesMax })
  const request = decoded.ok ? shaped(requestShape, decoded.value) : decoded
  if (!request.ok) throw new StagingError('REQUEST_REFUSED', request.refusal.detail)
  const { scope, hashes } = request.value
  if (new Set(hashes).size === hashes.length) return { scope, hashes }
  throw new StagingError('REQUEST_REFUSED', 'the request lists a chunk twice')
}

type FrameContent = number | 'absent' | 'refused'

export function encodeFrameHead(hash: Hash, content: FrameContent): Buffer {
  const head = Buffer.allocUnsafe(frameHeadBytes)
  head.write(hash, 0, 'hex')
  const length =
    content === 'absent' ? absentLength : content === 'refused' ? refusedLength : content
  head.writeUInt32BE(length, 32)
  return head
}

/** Reads frames from a stream that may be split anywhere. Nothing after an error is examined. */
export interface FrameReader {
  /**
   * Reads the header of the next frame, which must be for the expected chunk.
   * @throws FRAME_BROKEN, TRANSFER_INTERRUPTED
   */
  head(expected: Hash): Promise<FrameContent>
  /** Fills `bytes` from the frame. @throws TRANSFER_INTERRUPTED */
  fill(bytes: Uint8Array): Promise<void>
  /** Waits for the end of the stream. @throws FRAME_BROKEN if there is more data */
  end(): Promise<void>
}

/** `next` returns the next bytes of the stream, or undefined at its end. They may be in `into`. */
export function openFrameReader(
  next: (into?: Uint8Array) => Promise<Uint8Array | undefined>,
): FrameReader {
  let rest = new Uint8Array(0)
  const fill = async (bytes: Uint8Array): Promise<void> => {
    for (let done = 0; done < bytes.length;) {
      if (rest.length === 0) {
        const more = await next(bytes.subarray(done))
        if (!more) throw new StagingError('TRANSFER_INTERRUPTED', 'the stream ended inside a frame')
        rest = more as Uint8Array<ArrayBuffer>
      }
      const part = rest.subarray(0, bytes.length - done)
      const isInPlace = part.buffer === bytes.buffer && part.byteOffset === bytes.byteOffset + done
      if (!isInPlace) copyBytes(part, bytes, done)
      rest = rest.subarray(part.length)
      done += part.length
    }
  }
  return {
    fill,
    async head(expected) {
      const head = Buffer.alloc(frameHeadBytes)
      await fill(head)
      const length = head.readUInt32BE(32)
      if (!head.subarray(0, 32).equals(fromHex(expected) ?? head)) {
        const received = toHex(head.subarray(0, 32))
        throw new StagingError(
          'FRAME_BROKEN',
          `expected chunk ${expected}, the peer sent ${received}`,
        )
      }
      if (length === absentLength) return 'absent'
      if (length === refusedLength) return 'refused'
      if (length > 0 && length <= limits.chunkBytes) return length
      const expectation = `expected 1 to ${limits.chunkBytes} bytes of chunk ${expected}`
      throw new StagingError('FRAME_BROKEN', `${expectation}, the peer announced ${length}`)
    },
    async end() {
      while (rest.length === 0) {
        const more = await next()
        if (!more) return
        rest = more as Uint8Array<ArrayBuffer>
      }
      throw new StagingError('FRAME_BROKEN', 'the peer sent more data than requested')
    },
  }
}
