// Encodes and parses the frames with which one session carries the connections of a reverse
// forwarding [PORT-4]. They have the header of session frames, and the body starts with the number
// of a channel. The task opens the odd channels, and the user the even ones.

import { isIPv4 } from 'node:net'
import { frameHeaderBytes } from '../../protocol/rules/jobs/session-frames.ts'

/** The `command` of a request with `port` that selects reverse forwarding. */
export const reverseWord = 'reverse'

export const channelBounds = {
  perTask: 256,
  dataBytes: 128 * 1024,
  /** A sender pauses a channel while this much is unacknowledged. */
  windowBytes: 512 * 1024,
  listenersPerTask: 256,
} as const

/** The index is the frame's first byte. */
export const channelKinds = [
  'start',
  'open',
  'data',
  'ack',
  'end',
  'reset',
  'ready',
  'taken',
  'denied',
  'full',
  'listeners',
] as const

export interface ChannelFrame {
  readonly kind: (typeof channelKinds)[number]
  readonly channel: number
  readonly body: Buffer
}

export interface PortRange {
  readonly first: number
  readonly last: number
}

export interface Endpoint {
  readonly address: string
  readonly port: number
}

const bodyStart = frameHeaderBytes + 4

export function encodeChannelFrame({ kind, channel, body }: ChannelFrame): Buffer {
  const header = Buffer.alloc(bodyStart)
  header.writeUInt8(channelKinds.indexOf(kind))
  header.writeUInt32BE(bodyStart - frameHeaderBytes + body.length, 1)
  header.writeUInt32BE(channel, frameHeaderBytes)
  return Buffer.concat([header, body])
}

/** Parses one complete frame from `readFrames`. */
export function parseChannelFrame(frame: Uint8Array): ChannelFrame | undefined {
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.length)
  const kind = bytes.length < bodyStart ? undefined : channelKinds[bytes[0]!]
  if (kind === undefined) return undefined
  return { kind, channel: bytes.readUInt32BE(frameHeaderBytes), body: bytes.subarray(bodyStart) }
}

/** Parses the body of `listeners`. The host is not trusted to stay within the range. */
export function parseListeners(text: string, { first, last }: PortRange): Endpoint[] {
  return text.split(' ', channelBounds.listenersPerTask).flatMap((word) => {
    const [, address = '', digits] = /^([0-9.]+):([0-9]{1,5})$/.exec(word) ?? []
    const port = Number(digits)
    return isIPv4(address) && port >= first && port <= last ? [{ address, port }] : []
  })
}
