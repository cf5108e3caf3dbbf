// Reads and writes frames on a stream: a one-byte kind, a four-byte length (big-endian), then the
// body. The length is checked before the body is read, so a peer cannot force a large allocation.

import { failure } from './failure.ts'
import type { ReadingPipe } from './pipe.ts'

export const frameHeaderBytes = 5

/** The frame kinds of all protocols in this directory. A number never changes its meaning. */
export const frameKind = {
  hello: 1,
  text: 2,
  ping: 3,
  pong: 4,
  answer: 5,
  error: 6,
  data: 7,
  end: 8,
  idle: 9,
  channel: 10,
  attachment: 11,
  block: 12,
  credit: 13,
  sent: 14,
} as const

export type FrameSource = Pick<ReadingPipe, 'readExactly'>

interface FrameHeader {
  readonly kind: number
  readonly bytes: number
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()

export function headerOf(kind: number, bytes: number): Uint8Array {
  const header = new Uint8Array(frameHeaderBytes)
  header[0] = kind
  new DataView(header.buffer).setUint32(1, bytes)
  return header
}

/** Encodes a complete frame in one buffer; intended for small bodies. */
export function frameOf(kind: number, body: Uint8Array | string): Uint8Array {
  const bytes = typeof body === 'string' ? Buffer.byteLength(body) : body.byteLength
  const frame = new Uint8Array(frameHeaderBytes + bytes)
  frame[0] = kind
  new DataView(frame.buffer).setUint32(1, bytes)
  if (typeof body === 'string') encoder.encodeInto(body, frame.subarray(frameHeaderBytes))
  else frame.set(body, frameHeaderBytes)
  return frame
}

/** Reads the next frame header. Returns undefined if the stream ended between frames. */
export async function readHeader(
  pipe: FrameSource,
  bytesMax: number,
): Promise<FrameHeader | undefined> {
  const header = await pipe.readExactly(frameHeaderBytes)
  if (!header) return undefined
  const bytes = new DataView(header.buffer, header.byteOffset).getUint32(1)
  const kind = header[0] ?? 0
  if (bytes > bytesMax) {
    throw failure('malformed', `frame of ${bytes} bytes exceeds the limit of ${bytesMax}`)
  }
  return { kind, bytes }
}

export async function readBody(pipe: FrameSource, bytes: number): Promise<Uint8Array> {
  const body = await pipe.readExactly(bytes)
  if (!body) throw failure('broken', `the stream ended before a body of ${bytes} bytes`)
  return body
}

export function textOf(body: Uint8Array): string {
  try {
    return decoder.decode(body)
  } catch (cause) {
    throw failure('malformed', 'frame is not valid UTF-8', cause)
  }
}

/** Reads the body of the next frame, which must be of the given kind. */
export async function readText(pipe: FrameSource, kind: number, bytesMax: number): Promise<string> {
  const header = await readHeader(pipe, bytesMax)
  if (!header) throw failure('broken', 'the stream ended before the first frame')
  if (header.kind !== kind) {
    throw failure('malformed', `expected a frame of kind ${kind}, got kind ${header.kind}`)
  }
  return textOf(await readBody(pipe, header.bytes))
}
