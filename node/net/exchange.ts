// Exchanges one request and its response on a dedicated stream, for requests between members and
// for join requests.
//
// The client cancels by aborting the stream, which fires the server's signal. A rejection is sent
// as an error frame with a code and a message, both bounded. An error without a code is a bug, and
// its message is not sent.

import type { Stream } from '@libp2p/interface'
import { clock } from '../system/clock.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { orAborted } from '../system/waiting.ts'
import { failure, isForPeer, remoteFailure } from './failure.ts'
import {
  frameKind,
  frameOf,
  readBody,
  readHeader,
  readText,
  textOf,
  type FrameSource,
} from './frames.ts'
import type { NetBounds } from './limits.ts'
import { openPipe, type Pipe } from './pipe.ts'

/** Encodes an error frame, whose body is the code, a newline and the message. */
export function errorFrameOf(error: unknown, bounds: NetBounds): Uint8Array {
  const body = isForPeer(error)
    ? `${codeOf(error)}\n${messageOf(error)}`
    : 'internal\ninternal error'
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  const bounded = body.slice(0, Math.floor(bounds.errorTextBytes / 3))
  return frameOf(frameKind.error, bounded)
}

export async function readError(pipe: FrameSource, bytes: number): Promise<never> {
  const [code = '', ...text] = textOf(await readBody(pipe, bytes)).split('\n')
  throw remoteFailure(code, text.join('\n'))
}

interface SendRequestOptions {
  readonly bounds: NetBounds
  readonly responseBytesMax: number
  readonly signal: AbortSignal
}

/** Sends a request on a new stream, returns the response and closes the stream. @throws Failure */
export async function sendRequest(
  stream: Stream,
  request: string,
  options: SendRequestOptions,
): Promise<string> {
  const { bounds, signal } = options
  const pipe = openPipe(stream, bounds)
  const stop = (): void => pipe.abort(failure('aborted', 'the client aborted', signal.reason))
  signal.addEventListener('abort', stop, { once: true })
  try {
    if (signal.aborted) throw failure('aborted', 'the client aborted', signal.reason)
    await pipe.write(frameOf(frameKind.text, request))
    const header = await readHeader(pipe, options.responseBytesMax)
    if (!header) throw failure('broken', 'the peer closed the stream without a response')
    if (header.kind === frameKind.error) await readError(pipe, header.bytes)
    if (header.kind !== frameKind.answer) {
      throw failure('malformed', `expected a response, got a frame of kind ${header.kind}`)
    }
    const response = textOf(await readBody(pipe, header.bytes))
    void pipe.finish()
    return response
  } catch (error) {
    pipe.abort(failure('aborted', 'the exchange failed', error))
    throw error
  } finally {
    signal.removeEventListener('abort', stop)
  }
}

interface ServeRequestOptions {
  readonly bounds: NetBounds
  readonly requestBytesMax: number
  readonly responseBytesMax: number
  handle(request: string, signal: AbortSignal): Promise<string>
  /** Called for errors of `handle` that have no code, which indicate a bug. */
  onInternalError(error: unknown): void
}

/**
 * Serves the single request of a new stream.
 *
 * @throws if the peer violates the protocol or disconnects
 */
export async function serveRequest(stream: Stream, options: ServeRequestOptions): Promise<void> {
  const { bounds } = options
  const pipe = openPipe(stream, bounds)
  const timeout = clock.after(bounds.requestReadMs, () =>
    pipe.abort(failure('timeout', 'timed out waiting for the request')),
  )
  try {
    const request = await readText(pipe, frameKind.text, options.requestBytesMax)
    timeout.stop()
    await pipe.write(await responseFrame(request, pipe, options))
    await pipe.finish()
  } catch (error) {
    pipe.abort(failure('aborted', 'the exchange failed', error))
    throw error
  } finally {
    timeout.stop()
  }
}

async function responseFrame(
  request: string,
  pipe: Pipe,
  options: ServeRequestOptions,
): Promise<Uint8Array> {
  const { bounds } = options
  const overdue = new AbortController()
  const timer = clock.after(bounds.requestServeMs, () =>
    overdue.abort(failure('timeout', 'timed out handling the request')),
  )
  const signal = AbortSignal.any([pipe.closed, overdue.signal])
  try {
    const text = await orAborted(options.handle(request, signal), signal)
    const bytes = Buffer.byteLength(text)
    if (bytes <= options.responseBytesMax) return frameOf(frameKind.answer, text)
    const excess = `response of ${bytes} bytes exceeds the limit of ${options.responseBytesMax}`
    return errorFrameOf(failure('refused', excess), bounds)
  } catch (error) {
    if (pipe.closed.aborted) throw error
    if (!isForPeer(error)) options.onInternalError(error)
    return errorFrameOf(error, bounds)
  } finally {
    timer.stop()
  }
}
