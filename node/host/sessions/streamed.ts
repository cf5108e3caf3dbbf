// Serves the host's end of a streamed session [STREAM-1].
//
// Invariants: the process receives only input that the session's user has signed. At most one window
// of input and one of output is buffered, so the stream is always read and a disconnect is noticed
// at once. The process is terminated when the stream closes or stops responding to pings.

import type { Duplex } from 'node:stream'
import { fromHex } from '../../../protocol/base/crypto.ts'
import {
  encodeFrame,
  firstPosition,
  parseFrame,
  sessionBounds,
  type SessionFrame,
} from '../../../protocol/rules/jobs/session-frames.ts'
import { clock } from '../../system/clock.ts'
import { readFrames } from '../../web/session.ts'
import type { SessionProcess, SessionRequest, Sessions } from './registry.ts'

const { windowBytes, dataBytes, pingMs, silenceMs } = sessionBounds
const detailCharactersMax = 1_000
const lingerMs = 10_000

/** Sends a refusal as the last frame, and closes the stream if the other end does not. */
export function refuseSession(
  stream: Duplex,
  { reason, detail }: { readonly reason: string; readonly detail: string },
): void {
  if (stream.destroyed || stream.writableEnded) return
  const linger = clock.after(lingerMs, () => stream.destroy())
  stream.once('close', () => linger.stop()).resume()
  const text = detail.slice(0, detailCharactersMax).toWellFormed()
  stream.end(encodeFrame({ kind: 'refused', code: reason, detail: text }))
}

export function serveSession(sessions: Sessions, stream: Duplex, request: SessionRequest): void {
  const verified = sessions.verify(request)
  if (!verified.ok) return refuseSession(stream, verified.refusal)
  const { exec, key } = verified.value
  const output = openOutput(stream)
  let errors = ''
  const onError = (bytes: Uint8Array): void => {
    if (exec.port !== undefined) {
      errors = (errors + Buffer.from(bytes).toString()).slice(-detailCharactersMax)
    }
    output.write('stderr', bytes)
  }
  void sessions
    .start(verified.value, {
      onOutput: (bytes) => output.write('data', bytes),
      onError,
      onExit: (code) => send(stream, { kind: 'exit', code, detail: errors.trim().toWellFormed() }),
    })
    .then((started) => {
      if (!started.ok) return refuseSession(stream, started.refusal)
      const process = started.value
      if (stream.destroyed) return process.close()
      output.attach(process)
      send(stream, { kind: 'started' })
      readInput(stream, { process, output, note: request.note, publicKey: fromHex(key)! })
    })
}

function send(stream: Duplex, frame: SessionFrame): void {
  if (stream.writable) stream.write(encodeFrame(frame))
}

interface Output {
  write(kind: 'data' | 'stderr', bytes: Uint8Array): void
  attach(process: SessionProcess): void
  acknowledge(bytes: number): void
}

/** Pauses the process while a window of output is unacknowledged or unsent. */
function openOutput(stream: Duplex): Output {
  let process: SessionProcess | undefined
  let [sent, acknowledged] = [0, 0]
  const regulate = (): void => {
    const isFull = sent - acknowledged >= windowBytes || stream.writableLength >= windowBytes
    // After the stream has closed, the output is discarded so that the process can exit.
    if (isFull && stream.writable) process?.pause()
    else process?.resume()
  }
  stream.on('drain', regulate).on('close', regulate)
  return {
    write(kind, bytes) {
      for (let at = 0; at < bytes.length; at += dataBytes) {
        send(stream, { kind, bytes: bytes.subarray(at, at + dataBytes) })
      }
      sent += bytes.length
      regulate()
    },
    attach: (started) => void (process = started),
    acknowledge(bytes) {
      acknowledged = Math.min(bytes, sent)
      regulate()
    },
  }
}

function readInput(
  stream: Duplex,
  session: {
    readonly process: SessionProcess
    readonly output: Output
    readonly note: string
    readonly publicKey: Uint8Array
  },
): void {
  const { process, output, publicKey } = session
  const position = { ...firstPosition(session.note), publicKey }
  let [received, consumed, acknowledged] = [0, 0, 0]
  let unansweredPings = 0
  const pings = clock.every(pingMs, () => {
    unansweredPings += 1
    if (unansweredPings * pingMs > silenceMs) stream.destroy()
    else send(stream, { kind: 'ping' })
  })
  const close = (): void => {
    pings.stop()
    stopReading()
    process.close()
  }
  const fail = (refusal: { readonly reason: string; readonly detail: string }): void => {
    close()
    refuseSession(stream, refusal)
  }
  const write = (bytes: Uint8Array): void => {
    received += bytes.length
    const isFull = received - acknowledged > windowBytes || stream.writableLength > 2 * windowBytes
    if (isFull) return fail({ reason: 'malformed', detail: 'the input exceeds the window' })
    process.write(bytes, () => {
      consumed += bytes.length
      if (consumed - acknowledged < windowBytes / 4) return
      acknowledged = consumed
      send(stream, { kind: 'ack', bytes: consumed })
    })
  }
  const onFrame = (bytes: Uint8Array): void => {
    const parsed = parseFrame(bytes, position)
    if (!parsed.ok) return fail(parsed.refusal)
    position.offset += bytes.length
    unansweredPings = 0
    const frame = parsed.value
    if (frame.kind === 'data') write(frame.bytes)
    else if (frame.kind === 'ack') output.acknowledge(frame.bytes)
    else if (frame.kind === 'resize') process.resize(frame)
    else if (frame.kind === 'end') process.closeInput()
    else fail({ reason: 'malformed', detail: `unexpected frame: ${frame.kind}` })
  }
  const stopReading = readFrames(stream, onFrame, fail)
  stream.once('close', close).once('end', () => stream.destroy())
}
