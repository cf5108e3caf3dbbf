// Carries a byte stream over a WebSocket (RFC 6455), for tunnels and task sessions [ROUTE-2].
//
// The stream behaves like a TCP socket. Bytes travel in binary frames, and an empty frame ends one
// direction, because a close frame would discard what the peer has not sent yet. `end()` delivers
// all data; `destroy()` resets the connection. Unless `allowHalfOpen` is set, the end of the input
// also ends the output.

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { WebSocket, WebSocketServer } from 'ws'
import { clock } from '../system/clock.ts'
import { Failure, messageOf } from '../system/failure.ts'
import { noteTransientBytes } from './transient-buffers.ts'

export const frameBytesMax = 256 * 1024
const defaultPingMs = 20_000
/** The number of ping intervals without input after which the peer counts as lost. */
const silentIntervalsMax = 3
const handshakeMs = 10_000
const refusalBytesMax = 16 * 1024
const normalClosure = 1000

const socketOptions = {
  maxPayload: frameBytesMax,
  maxFragments: 256,
  perMessageDeflate: false,
  autoPong: false,
} as const

/** The server responded to the opening handshake with a status other than 101. */
export class UpgradeRefused extends Failure<'upgrade_refused'> {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** The start of the response body, which is untrusted. */
  readonly body: string

  constructor({ statusCode = 0, headers }: IncomingMessage, body: string) {
    super('upgrade_refused', `the server responded to a WebSocket request with ${statusCode}`)
    this.status = statusCode
    this.headers = headers
    this.body = body
  }
}

interface WebSocketRequest {
  /** An http: or https: URL. It supplies only the path, the query and the Host header. */
  readonly url: URL | string
  readonly headers?: Readonly<Record<string, string>>
  /** Aborts the handshake; it has no effect afterwards. */
  readonly signal?: AbortSignal | undefined
  readonly pingMs?: number
}

/**
 * Opens a WebSocket over an established connection, which is destroyed on failure.
 * @throws UpgradeRefused; Failure `timeout` or `broken`; the reason of `signal`
 */
export function openWebSocket(connection: Duplex, request: WebSocketRequest): Promise<Duplex> {
  const { url, headers = {}, signal, pingMs } = request
  return new Promise((resolve, reject) => {
    const timeout = clock.after(handshakeMs, () =>
      fail(new Failure('timeout', `no response within ${handshakeMs / 1000} s`)),
    )
    const onAbort = (): void => fail(signal?.reason as Error)
    const settle = (): void => {
      timeout.stop()
      signal?.removeEventListener('abort', onAbort)
    }
    const fail = (error: Error): void => {
      settle()
      reject(error)
      connection.destroy()
    }
    if (signal?.aborted) return onAbort()
    signal?.addEventListener('abort', onAbort)
    const onError = (error: Error): void => fail(new Failure('broken', error.message, error))
    const createConnection = (() => connection) as never
    const masking = isUnixSocket(connection) && {
      generateMask: (mask: Buffer) => void mask.fill(0),
    }
    const socket = new WebSocket(url, { ...socketOptions, ...masking, headers, createConnection })
    socket.on('error', onError)
    socket.once('unexpected-response', (_, response) => {
      void readRefusal(response).then((body) => fail(new UpgradeRefused(response, body)))
    })
    socket.once('open', () => {
      settle()
      socket.off('error', onError)
      resolve(webSocketStream(socket, pingMs))
    })
  })
}

/**
 * Masking protects HTTP proxies (RFC 6455, section 10.3). A Unix socket has none, and a mask of
 * zeros lets both ends skip the masking.
 */
function isUnixSocket(connection: Duplex): boolean {
  const isPlain = connection instanceof Socket && !('encrypted' in connection)
  return isPlain && connection.remoteAddress === undefined
}

async function readRefusal(response: IncomingMessage): Promise<string> {
  let body = ''
  try {
    for await (const text of response.setEncoding('utf8')) {
      body += text as string
      if (body.length >= refusalBytesMax) break
    }
  } catch {
    // The status is enough to report the refusal.
  }
  return body.slice(0, refusalBytesMax)
}

/**
 * Completes the handshake of an HTTP server's `upgrade` event. If the request is not a valid
 * WebSocket request, it responds with an error status and never calls `onStream`.
 */
export function acceptWebSocket(
  request: IncomingMessage,
  connection: Duplex,
  head: Buffer,
  onStream: (stream: Duplex) => void,
): void {
  const server = new WebSocketServer({ ...socketOptions, noServer: true, clientTracking: false })
  server.handleUpgrade(request, connection, head, (socket) => onStream(webSocketStream(socket)))
}

/** Wraps an open socket. The stream fails with `broken`, `timeout` or `malformed`. */
function webSocketStream(socket: WebSocket, pingMs = defaultPingMs): Duplex {
  let inputEnded = false
  const lost = (cause?: unknown): Failure =>
    new Failure('broken', 'the WebSocket connection was closed unexpectedly', cause)
  const send = (bytes: Buffer, done: (error?: Error) => void): void => {
    noteTransientBytes(bytes.length)
    let rest = bytes
    for (; rest.length > frameBytesMax; rest = rest.subarray(frameBytesMax)) {
      socket.send(rest.subarray(0, frameBytesMax))
    }
    // After a complete input, a write error must not discard the input that is still buffered.
    socket.send(rest, (error) => done(error && !isDraining() ? lost(error) : undefined))
  }
  const isDraining = (): boolean => inputEnded && !stream.readableEnded
  const write = (bytes: Buffer, done: (error?: Error) => void): void =>
    bytes.length === 0 ? done() : send(bytes, done)
  const stream: Duplex = new Duplex({
    allowHalfOpen: false,
    highWaterMark: frameBytesMax,
    read: () => socket.resume(),
    write: (chunk: Buffer, _, done) => write(chunk, done),
    writev: (chunks, done) => write(Buffer.concat(chunks.map((one) => one.chunk as Buffer)), done),
    final: (done) => socket.send(Buffer.alloc(0), () => done()),
    destroy(error, done) {
      socket.resume()
      if (!error && inputEnded && stream.writableFinished) socket.close(normalClosure)
      else socket.terminate()
      done(error)
    },
  })
  const endInput = (): void => {
    if (!inputEnded) stream.push(null)
    inputEnded = true
  }
  // A peer must not be able to crash a process that has not attached its listener yet.
  stream.on('error', () => undefined)
  socket.on('message', (data: Buffer, isBinary) => {
    if (stream.destroyed) return
    noteTransientBytes(data.length)
    if (!isBinary || inputEnded) {
      const problem = isBinary ? 'data after the end of the stream' : 'a text frame'
      stream.destroy(new Failure('malformed', `the WebSocket peer sent ${problem}`))
    } else if (data.length === 0) endInput()
    else if (!stream.push(data)) socket.pause()
  })
  socket.on('error', (error) => {
    stream.destroy(new Failure('malformed', `WebSocket error: ${messageOf(error)}`, error))
  })
  socket.once('close', (code) => {
    // 1005 stands for a close frame without a status.
    if (code === normalClosure || code === 1005) endInput()
    if (!inputEnded) stream.destroy(lost())
    else if (stream.readableEnded) stream.destroy()
    else stream.once('end', () => stream.destroy())
  })
  keepAlive(socket, pingMs, () => {
    const seconds = (silentIntervalsMax * pingMs) / 1000
    stream.destroy(new Failure('timeout', `the WebSocket peer was silent for ${seconds} s`))
  })
  return stream
}

/** Both sides ping, so a peer that has paused reading still shows that it is alive. */
function keepAlive(socket: WebSocket, pingMs: number, onSilence: () => void): void {
  let silentIntervals = 0
  // At most one frame of each kind is queued, even if the peer never reads.
  const queued = { ping: false, pong: false }
  const sendControl = (kind: 'ping' | 'pong', data?: Buffer): void => {
    if (queued[kind]) return
    queued[kind] = true
    socket[kind](data, undefined, () => (queued[kind] = false))
  }
  for (const event of ['message', 'ping', 'pong']) socket.on(event, () => (silentIntervals = 0))
  socket.on('ping', (data) => sendControl('pong', data))
  const timer = clock.every(pingMs, () => {
    silentIntervals = socket.isPaused ? 0 : silentIntervals + 1
    if (silentIntervals > silentIntervalsMax) onSilence()
    else sendControl('ping')
  })
  socket.once('close', () => timer.stop())
}
