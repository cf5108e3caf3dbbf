// Fuzzes the frames of streamed sessions, and the replies of the process that forwards a port.

import { PassThrough } from 'node:stream'
import {
  channelKinds,
  encodeChannelFrame,
  parseChannelFrame,
  parseListeners,
} from '../../node/web/channel-frames.ts'
import { parsePortEnd, parsePortReply, readFrames } from '../../node/web/session.ts'
import { keyPairFromSeed } from '../../protocol/base/crypto.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import {
  encodeFrame,
  firstPosition,
  parseFrame,
  type SessionFrame,
} from '../../protocol/rules/jobs/session-frames.ts'
import { requireThat, same } from './require-that.ts'
import type { Target } from './target.ts'

export const sampleFrames: readonly SessionFrame[] = [
  { kind: 'request', note: 'note\n' },
  { kind: 'start', note: 'note\n', tranche: 'a'.repeat(16) as TrancheId, task: 1, vouches: ['v'] },
  { kind: 'started' },
  { kind: 'started' },
  { kind: 'refused', code: 'busy', detail: 'too many sessions' },
  { kind: 'ack', bytes: 1 },
  { kind: 'ping' },
  { kind: 'resize', rows: 24, columns: 80 },
  { kind: 'end' },
  { kind: 'exit', code: 3, detail: '' },
  { kind: 'data', bytes: Uint8Array.of(0, 10, 255) },
  { kind: 'stderr', bytes: Uint8Array.of(0, 10, 255) },
]

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

export function sessionTargets(): Target[] {
  const key = keyPairFromSeed(new Uint8Array(32).fill(3))
  const position = { ...firstPosition('note\n'), key, publicKey: key.publicKey }
  const plain = sampleFrames.map((frame) => textOf(encodeFrame(frame)))
  const signed = sampleFrames.map((frame) => textOf(encodeFrame(frame, position)))
  return [
    {
      name: 'session-stream',
      bytes: true,
      cost: 2,
      seeds: () => [...plain, plain.join('')],
      check(input) {
        const bytes = Buffer.from(input, 'latin1')
        const frames = splitFrames(bytes, bytes.length)
        same(splitFrames(bytes, 1 + (bytes.length >> 4)).join(), frames.join())
        requireThat(textOf(bytes).startsWith(frames.join('')), 'frames are a prefix of the stream')
        for (const frame of frames) parseFrame(Buffer.from(frame, 'latin1'))
      },
    },
    {
      name: 'session-control',
      cost: 1,
      seeds: () => plain.slice(0, -2).map((frame) => frame.slice(5)),
      check(input) {
        const bytes = encodeFrame({ kind: 'data', bytes: Buffer.from(input) }).fill(1, 0, 1)
        const frame = parseFrame(bytes)
        if (frame.ok)
          requireThat(parseFrame(encodeFrame(frame.value)).ok, 'a frame can be forwarded')
      },
    },
    {
      name: 'session-input',
      bytes: true,
      cost: 5,
      seeds: () => signed,
      check(input) {
        const bytes = Buffer.from(input, 'latin1')
        const isSigned = signed.includes(textOf(bytes))
        requireThat(parseFrame(bytes, position).ok === isSigned, 'only signed input is accepted')
      },
    },
    {
      name: 'port-reply',
      cost: 1,
      seeds: () => ['gridnode-port ok', 'gridnode-port closed 6006 8889'],
      check: (input) =>
        requireThat((parsePortReply(input)?.listening.length ?? 0) <= 10, 'the list is bounded'),
    },
    {
      name: 'channel-frame',
      bytes: true,
      cost: 1,
      seeds: () =>
        channelKinds.map((kind) =>
          textOf(
            encodeChannelFrame({
              kind,
              channel: 1,
              body: Buffer.from('192.0.2.7:9000 127.0.0.1:9099'),
            }),
          ),
        ),
      check(input) {
        const frame = parseChannelFrame(Buffer.from(input, 'latin1'))
        if (!frame) return
        same(
          textOf(encodeChannelFrame(frame)).slice(5),
          textOf(Buffer.from(input, 'latin1')).slice(5),
        )
        const listeners = parseListeners(textOf(frame.body), { first: 9_000, last: 9_099 })
        requireThat(
          listeners.every(({ port }) => port >= 9_000 && port <= 9_099),
          'listeners are in the range',
        )
      },
    },
    {
      name: 'port-end',
      cost: 1,
      seeds: () => ['\ngridnode-port-end 0\n', 'srun: note\n\ngridnode-port-end 300000\n'],
      check: (input) =>
        requireThat(Number.isSafeInteger(parsePortEnd(input) ?? 0), 'a length is exact'),
    },
  ]
}

function splitFrames(bytes: Buffer, chunkBytes: number): string[] {
  const stream = new PassThrough()
  const frames: string[] = []
  readFrames(
    stream,
    (frame) => frames.push(textOf(frame)),
    () => undefined,
  )
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    stream.emit('data', bytes.subarray(at, at + chunkBytes))
  }
  return frames
}
