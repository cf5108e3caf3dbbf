// Opens the user's end of a streamed session in a running task [STREAM-1].
//
// Invariants: every frame after the request is signed. At most one window of input is in transit,
// and output is acknowledged only when it has been read, so neither side buffers without limit.

import { Duplex, Readable } from 'node:stream'
import { readFrames } from '../../node/web/session.ts'
import type { KeyPair } from '../../protocol/base/crypto.ts'
import type { Exec } from '../../protocol/rules/jobs/request.ts'
import {
  encodeFrame,
  firstPosition,
  parseFrame,
  sessionBounds,
  type SessionFrame,
} from '../../protocol/rules/jobs/session-frames.ts'
import type { Context } from '../base/command.ts'
import { type CommandFailure, failure, unreachable } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { openUser } from '../base/user-key.ts'
import { signForHome, type JobHome } from './job-home.ts'

export interface Session {
  /**
   * The process's input and output. The output ends when the process has exited. The stream fails
   * with a CommandFailure if the session breaks; destroying it terminates the process.
   */
  readonly stream: Duplex
  /** The process's standard error, which must be read too. It ends with the session. */
  readonly errors: Readable
  resize(size: { readonly rows: number; readonly columns: number }): void
  /** Returns undefined while the process is running. */
  exit(): { readonly code: number; readonly detail: string } | undefined
}

const { dataBytes, windowBytes, silenceMs } = sessionBounds

/** @throws CommandFailure with the code of the refusal */
export async function openSession(
  context: Context,
  home: Pick<JobHome, 'job' | 'site'> & {
    readonly detail?: Pick<JobHome['detail'], 'native' | 'proxy'>
  },
  exec: Exec,
  signal: AbortSignal,
): Promise<Session> {
  // The host verifies the request, and knows a job that has left a scheduler by another id.
  const job = (home.detail?.native ?? home.detail?.proxy)?.idAtHosts ?? home.job
  const { note } = await signForHome(context, {
    site: home.site,
    job,
    verb: 'exec',
    params: { exec },
  })
  const connection = await context
    .client()
    .upgrade('GET /v1/jobs/:id/session', { id: home.job, signal })
  return startSession(connection, { note, key: openUser(context.terminal).signer.key }, signal)
}

/** Sends the signed request on a connection, and resolves once the process has started. */
export function startSession(
  connection: Duplex,
  { note, key }: { readonly note: string; readonly key: KeyPair },
  signal: AbortSignal,
): Promise<Session> {
  const started = Promise.withResolvers<Session>()
  const position = { ...firstPosition(note), key }
  const input = { sent: 0, acknowledged: 0, resume: undefined as (() => void) | undefined }
  const output = { received: 0, acknowledged: 0 }
  let exit: ReturnType<Session['exit']>

  const send = (frame: SessionFrame): void => {
    if (!connection.writable) return
    const bytes = encodeFrame(frame, position)
    position.offset += bytes.length
    connection.write(bytes)
  }
  const write = (bytes: Uint8Array, done: () => void): void => {
    for (let at = 0; at < bytes.length;) {
      if (exit) break
      const room = windowBytes - (input.sent - input.acknowledged)
      if (room <= 0) return void (input.resume = () => write(bytes.subarray(at), done))
      const part = bytes.subarray(at, at + Math.min(room, dataBytes))
      send({ kind: 'data', bytes: part })
      input.sent += part.length
      at += part.length
    }
    // Input that arrives in the meantime shares the next frame and its signature.
    setImmediate(done)
  }
  const resumeInput = (): void => {
    const { resume } = input
    input.resume = undefined
    resume?.()
  }
  const acknowledge = (): void => {
    if (output.received - output.acknowledged < windowBytes / 4) return
    // Both outputs share the window, so the slower reader sets the pace.
    if (stream.readableLength + errors.readableLength >= windowBytes / 2) return
    output.acknowledged = output.received
    send({ kind: 'ack', bytes: output.acknowledged })
  }
  const disconnect = (): void => {
    clearTimeout(silence)
    signal.removeEventListener('abort', onAbort)
    connection.destroy()
    errors.push(null)
  }
  // A stream calls `read` before it removes the data that its reader has requested.
  const read = (): void => queueMicrotask(acknowledge)
  const errors = new Readable({ read })
  const stream = new Duplex({
    writableHighWaterMark: dataBytes,
    read,
    write: (bytes: Uint8Array, _, done) => write(bytes, done),
    writev: (parts, done) => write(Buffer.concat(parts.map(({ chunk }) => chunk as Buffer)), done),
    final(done) {
      send({ kind: 'end' })
      done()
    },
    destroy(error, done) {
      disconnect()
      done(error)
    },
  })
  stream.on('error', started.reject).once('end', () => stream.destroy())
  const fail = (error: Error): void => {
    if (exit === undefined) stream.destroy(error)
  }
  const onAbort = (): void => fail(signal.reason as Error)
  const silence = setTimeout(() => fail(broken('the host stopped responding')), silenceMs)

  const onFrame = (frame: SessionFrame): void => {
    if (frame.kind === 'data' || frame.kind === 'stderr') {
      const target = frame.kind === 'data' ? stream : errors
      output.received += frame.bytes.length
      // The host pauses the process only after a read has exceeded the window.
      if (target.readableLength > 4 * windowBytes) fail(invalid('the output exceeds the window'))
      else if (target.push(frame.bytes)) acknowledge()
    } else if (frame.kind === 'ack') {
      input.acknowledged = Math.min(frame.bytes, input.sent)
      resumeInput()
    } else if (frame.kind === 'ping') {
      send({ kind: 'ack', bytes: output.acknowledged })
    } else if (frame.kind === 'started') {
      const resize: Session['resize'] = (size) => send({ kind: 'resize', ...size })
      started.resolve({ stream, errors, resize, exit: () => exit })
    } else if (frame.kind === 'exit') {
      exit = { code: frame.code, detail: printable(frame.detail) }
      started.reject(invalid('the process exited before it started'))
      disconnect()
      stream.push(null)
      resumeInput()
    } else if (frame.kind === 'refused') {
      const detail = printable(frame.detail)
      fail(failure(frame.code, detail))
    } else {
      fail(invalid(`unexpected frame: ${frame.kind}`))
    }
  }
  readFrames(
    connection,
    (bytes) => {
      if (exit || stream.destroyed) return
      silence.refresh()
      const frame = parseFrame(bytes)
      if (frame.ok) onFrame(frame.value)
      else fail(invalid(frame.refusal.detail))
    },
    ({ detail }) => fail(invalid(detail)),
  )
  const onClose = (): void =>
    fail(broken('the connection was lost; a daemon may have restarted, or your access was revoked'))
  connection.on('error', onClose).on('end', onClose).on('close', onClose)
  signal.addEventListener('abort', onAbort)
  if (signal.aborted) onAbort()
  else if (connection.destroyed) onClose()
  else connection.write(encodeFrame({ kind: 'request', note }))
  return started.promise
}

function broken(why: string): CommandFailure {
  return unreachable(`the session has ended: ${why}`)
}

function invalid(why: string): CommandFailure {
  return failure('malformed', `invalid response from the task's host: ${why}`)
}
