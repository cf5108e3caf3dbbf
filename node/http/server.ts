// The HTTP server of the local API. It serves a table of endpoints on a Unix socket, on a TCP port,
// or on connections that the gateway passes to it.
//
// Invariants: every request ends in bounded time, with a response or a closed connection. A failed
// request does not affect other clients. After `stop`, no connection is open and the socket is
// removed.

import { once } from 'node:events'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { versionHeader } from '../../protocol/api/route-request.ts'
import { versionRefusal } from '../../protocol/api/version-check.ts'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { sourceOf } from '../system/address-source.ts'
import { clock } from '../system/clock.ts'
import { openCounters, type Counters } from '../system/counters.ts'
import { http } from '../system/http.ts'
import type { Logger } from '../system/logger.ts'
import { version } from '../system/version.ts'
import { orAborted, orTimeout } from '../system/waiting.ts'
import type { Admitted, Gate } from './authentication.ts'
import { borrowBodyBuffer } from './body-buffers.ts'
import { authorize, viewerOf, type Caller } from './caller.ts'
import type { Endpoint } from './endpoint.ts'
import {
  isStream,
  openBodyBudget,
  rawRefusal,
  readBody,
  StalledReader,
  writeRefusal,
  writeResponse,
  type BodyBudget,
} from './exchange.ts'
import { listen, listenAt, removeSocket } from './listen.ts'
import { damageRefusal, refused, type ApiReason, type ApiRefusal, type Reply } from './refusal.ts'
import { checkQuery, findEndpoint, shorten, split } from './routing.ts'
import { openShares, type Shares } from './shares.ts'
import { boundUnauthenticated, type Unauthenticated } from './unauthenticated.ts'
import { isHandshake, isUpgrade, openUpgrades, type Upgrades } from './upgrade.ts'

export const socketName = 'node.sock'
/** The administrator's socket, which exists if the main socket is open to a group. */
export const adminSocketName = 'admin.sock'

export interface ApiBounds {
  /** Also limits the requests in progress, of which a user gets half of what the others leave. */
  readonly connectionsMax: number
  /** WebSockets, which do not count toward `connectionsMax`. */
  readonly upgradesMax: number
  /** Time limit from the first byte of a request to the last. */
  readonly requestMs: number
  readonly headersMs: number
  readonly idleMs: number
  readonly stallMs: number
  /** [GATE-5] Time after which a remote caller's quiet stream of lines gets an empty line. */
  readonly quietMs: number
  /** Time limit for the handler to return a response or start a stream. */
  readonly responseMs: number
  /** Interval at which these time limits are checked. */
  readonly checkMs: number
  /** Memory for the bodies that are being read, which users share [GATE-6]. */
  readonly bodyBytesTotal: number
  /**
   * Bytes of a rejected body that are read and discarded, so that the client can receive the error.
   */
  readonly wastedBytes: number
  /** Grace period for requests in progress after `stop`. */
  readonly stopMs: number
}

const apiBounds: ApiBounds = {
  connectionsMax: 256,
  upgradesMax: 4_096,
  requestMs: 60_000,
  headersMs: 10_000,
  idleMs: 15_000,
  stallMs: 120_000,
  quietMs: 20_000,
  responseMs: 600_000,
  checkMs: 1_000,
  bodyBytesTotal: 128 * 1024 * 1024,
  wastedBytes: 32 * 1024 * 1024,
  stopMs: 5_000,
}

/** The value of `wastedBytes` for a client that has not authenticated. */
const anonymousWastedBytes = 64 * 1024

const keyRevoked = refused('no_login', 'the key was revoked')

const tooManyRequests = refused(
  'busy',
  'too many of your requests are in progress, such as commands that wait; try again',
)

/** A Unix socket, a TCP address, or only `accept`. Port 0 selects a free port. */
type ListenTarget =
  | { readonly listen: 'none' }
  | { readonly socketPath: string; readonly socketMode: number }
  | { readonly listen: { readonly host: string; readonly port: number } }

export type ApiServerOptions<Node> = ListenTarget & {
  readonly endpoints: readonly Endpoint<Node>[]
  /** The services passed to the handlers. */
  readonly node: Node
  readonly logger: Logger
  readonly bounds?: Partial<ApiBounds>
  /** Authenticates each request. */
  readonly gate: Gate
  /** Called after each successful request to an endpoint that has `log`. */
  readonly logAction?: (caller: Caller, args: readonly unknown[], response: unknown) => void
}

export interface ApiServer {
  /** 0 for a Unix socket. */
  readonly port: number
  /** Serves a connection. The caller limits the number of these. */
  accept(socket: Socket): void
  /**
   * Returns the counters `api_requests`, `api_streams_open`, `api_refused_<code>`, `api_aborted`, …
   */
  counters(): Readonly<Record<string, number>>
  /** Aborts streams and gives other requests a grace period. Idempotent. */
  stop(): Promise<void>
}

/** State shared by all requests of one server. */
type Shared<Node = unknown> = ApiServerOptions<Node> & {
  readonly bounds: ApiBounds
  readonly budget: BodyBudget
  /** Undefined if the caller of `accept` limits the connections of each user. */
  readonly requests: Shares | undefined
  readonly counters: Counters
  readonly stopping: AbortController
  readonly unauthenticated: Unauthenticated | undefined
  readonly upgrades: Upgrades
  /** Connections on which a request was authenticated. */
  readonly authenticated: WeakSet<Socket>
  /** Open connections from `accept`, for which `server.close` does not wait. */
  readonly accepted: Set<Socket>
}

/** @throws Problem `socket` */
export async function startServer<Node>(options: ApiServerOptions<Node>): Promise<ApiServer> {
  const bounds = { ...apiBounds, ...options.bounds }
  const server = http.createServer({
    requestTimeout: bounds.requestMs,
    headersTimeout: Math.min(bounds.headersMs, bounds.requestMs),
    keepAliveTimeout: bounds.idleMs,
    connectionsCheckingInterval: bounds.checkMs,
    maxHeaderSize: 16 * 1024,
    shouldUpgradeCallback: isHandshake,
  })
  server.maxConnections = bounds.connectionsMax
  const serve = (request: IncomingMessage, response: ServerResponse): void => {
    void serveOne(shared, request, response)
  }
  const isListening = 'socketPath' in options || options.listen !== 'none'
  const shared: Shared<Node> = {
    ...options,
    bounds,
    budget: openBodyBudget(bounds.bodyBytesTotal),
    requests: isListening ? openShares(bounds.connectionsMax) : undefined,
    counters: openCounters(),
    stopping: new AbortController(),
    unauthenticated: options.gate.isPublic
      ? boundUnauthenticated(server, Math.ceil(bounds.connectionsMax / 2))
      : undefined,
    upgrades: openUpgrades(server, bounds.upgradesMax, serve),
    authenticated: new WeakSet(),
    accepted: new Set(),
  }
  server.on('request', serve)
  // A client that sends `expect: 100-continue` can be rejected before it sends the body.
  server.on('checkContinue', serve)
  server.on('drop', () => countRefusal(shared, 'busy'))
  server.on('clientError', (error: NodeJS.ErrnoException, socket: Socket) =>
    onClientError(shared, error, socket),
  )
  const socketPath = 'socketPath' in options ? options.socketPath : ''
  if ('socketPath' in options) await listen(server, socketPath, options.socketMode)
  else if (options.listen !== 'none') await listenAt(server, options.listen)
  // node:http enforces its time limits only after this event.
  else server.emit('listening')
  server.on('error', (error) => shared.logger.error('the API cannot accept connections', { error }))
  let stopped: Promise<void> | undefined
  const address = server.address()
  return {
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    accept(socket) {
      if (stopped) return void socket.destroy()
      shared.accepted.add(socket)
      socket.once('close', () => shared.accepted.delete(socket))
      server.emit('connection', socket)
    },
    counters: shared.counters.all,
    stop: () => (stopped ??= stop(shared, server, socketPath)),
  }
}

async function serveOne(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  shared.counters.add('api_requests')
  const disconnected = new AbortController()
  const revoked = new AbortController()
  response.on('close', () => {
    if (!response.writableFinished) disconnected.abort(new Error('the client disconnected'))
  })
  // The `close` listener handles these errors.
  request.on('error', () => {})
  response.on('error', () => {})
  for (const [name, value] of Object.entries(shared.gate.headers)) {
    response.setHeader(name, value)
  }
  if (versionHeader in request.headers) response.setHeader(versionHeader, version)
  try {
    const result = await handleRequest(shared, { request, response, disconnected, revoked })
    if (!result.ok) {
      countRefusal(shared, result.refusal.reason)
      await finishRefused(shared, request, response, result.refusal)
    }
  } catch (error) {
    const expected = [disconnected, revoked, shared.stopping].some(({ signal }) => signal.aborted)
    await onFailure(shared, {
      request,
      response,
      error,
      isDisconnected: expected || response.destroyed,
    })
  }
}

interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly disconnected: AbortController
  /** Aborted when the caller's key is revoked or expires. */
  readonly revoked: AbortController
}

async function handleRequest(shared: Shared, exchange: Exchange): Reply<void> {
  const { request, response, revoked } = exchange
  if (shared.stopping.signal.aborted) {
    return refused('stopping', 'the daemon is stopping; restart it and try again')
  }
  const conflict = versionRefusal(request, version)
  if (conflict) return refuse(conflict)
  const admitted = shared.gate.admit(request)
  if (!admitted.ok) return admitted
  if ('body' in admitted.value) {
    const { status, headers, body } = admitted.value
    response.writeHead(status, headers).end(body)
    return ok(undefined)
  }
  if (admitted.value.caller.via !== 'anonymous') {
    shared.authenticated.add(request.socket)
    shared.unauthenticated?.markAuthenticated(request.socket)
  }
  using _ = shared.gate.watch(admitted.value.caller, () =>
    revoked.abort(new Error('the key is no longer valid')),
  )
  return await callEndpoint(shared, exchange, admitted.value)
}

async function callEndpoint(
  shared: Shared,
  { request, response, disconnected, revoked }: Exchange,
  { url, caller, loginRefusal, address = '' }: Admitted,
): Reply<void> {
  const [path, search] = split(url, '?')
  const found = findEndpoint(shared.endpoints, request.method ?? '', path)
  if (!found.ok) return found
  const { endpoint, place: pathParam } = found.value
  const denied = authorize(endpoint.access, caller)
  if (denied) return refuse(loginRefusal ?? denied)
  const query = new URLSearchParams(search)
  const invalid = checkQuery(query, endpoint.parameters)
  if (invalid) return refuse(invalid)
  const share = { budget: shared.budget, user: shareOf(caller) }
  // Anonymous clients have their own limit, so that they cannot keep users from logging in.
  const requests = caller.via === 'anonymous' ? undefined : shared.requests
  using slot = requests?.take(share.user)
  if (requests && !slot) return tooManyRequests
  const stated = Number(request.headers['content-length'] ?? 0)
  const isWaiting = request.headers.expect === '100-continue'
  if (isWaiting && stated <= endpoint.bodyBytesMax) response.writeContinue()
  using borrowed = borrowBodyBuffer(stated)
  const body = await readBody(request, endpoint.bodyBytesMax, share, borrowed?.buffer)
  if (!body.ok) return body
  if (revoked.signal.aborted) return keyRevoked
  const params = endpoint.read({ pathParam, query, body: body.value })
  if (!params.ok) return params
  // Stopping aborts streams, because they may never end. Other requests may finish.
  const signal = AbortSignal.any([disconnected.signal, revoked.signal, shared.stopping.signal])
  const result = await withTimeout(
    endpoint.handle(shared.node, params.value, { ...caller, signal }),
    disconnected.signal,
    shared.bounds.responseMs,
  )
  if (!result.ok) return result
  // Other methods have taken effect by now, and may themselves have revoked the key.
  if (revoked.signal.aborted && request.method === 'GET') return keyRevoked
  borrowed?.recycle() // After a timeout, the handler may still be using the body.
  const command = shared.logAction && endpoint.log?.(params.value, result.value)
  if (command?.length) shared.logAction?.(caller, command, result.value)
  const streams = isStream(result.value) || isUpgrade(result.value)
  if (streams) shared.counters.add('api_streams_open')
  try {
    if (isUpgrade(result.value)) {
      slot?.[Symbol.dispose]()
      const onAccepted = (): void => shared.unauthenticated?.markAuthenticated(request.socket)
      const owner = caller.via === 'anonymous' ? `from ${sourceOf(address)}` : share.user
      return await shared.upgrades
        .run(response, result.value, { signal, address, share: owner, onAccepted })
        .finally(() => disconnected.abort(new Error('the WebSocket is closed')))
    }
    const { stallMs, quietMs } = shared.bounds
    await writeResponse(response, result.value, {
      signal,
      stallMs,
      ...(caller.via === 'remote' && { quietMs }),
    })
  } finally {
    if (streams) shared.counters.add('api_streams_open', -1)
  }
  return ok(undefined)
}

/**
 * Anonymous clients count as one user. On a shared socket the name is not verified, so the share
 * protects against accidents only. The daemon's own account has no share.
 */
function shareOf(caller: Caller): string | undefined {
  if (caller.via !== 'socket') return viewerOf(caller)?.user ?? ''
  return caller.isAdmin ? undefined : caller.claimedName
}

/** Waits for the response, or returns `timeout`. @throws if the client disconnects */
async function withTimeout<T>(
  pending: Reply<T>,
  disconnected: AbortSignal,
  answerMs: number,
): Reply<T> {
  const reply = await orTimeout(orAborted(pending, disconnected), answerMs)
  return reply ?? refused('timeout', `the daemon did not respond within ${answerMs} ms; try again`)
}

/**
 * Sends the error and briefly keeps reading the body, because the client could otherwise not
 * receive the error.
 */
async function finishRefused(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
  refusal: ApiRefusal,
): Promise<void> {
  if (response.headersSent || response.destroyed) return
  if (request.complete) {
    writeRefusal(response, refusal)
    return
  }
  response.setHeader('connection', 'close')
  writeRefusal(response, refusal)
  const { wastedBytes } = shared.bounds
  let bytesLeft = shared.authenticated.has(request.socket)
    ? wastedBytes
    : Math.min(wastedBytes, anonymousWastedBytes)
  request.on('data', (chunk: Buffer) => {
    bytesLeft -= chunk.length
    if (bytesLeft < 0) request.destroy()
  })
  try {
    await once(request, 'end', { signal: clock.deadline(Math.min(5_000, shared.bounds.requestMs)) })
  } catch {
    request.destroy()
  }
}

interface Failed {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly error: unknown
  readonly isDisconnected: boolean
}

async function onFailure(shared: Shared, failed: Failed): Promise<void> {
  const { request, response, error } = failed
  const path = shorten(split(request.url ?? '', '?')[0])
  if (error instanceof StalledReader) {
    countRefusal(shared, 'too_slow')
    shared.logger.warn('disconnected an API client that stopped reading', { path })
    return
  }
  if (failed.isDisconnected) {
    shared.counters.add('api_aborted')
    response.destroy()
    return
  }
  countRefusal(shared, 'internal')
  shared.logger.error('API request failed', { path, error })
  if (response.headersSent) {
    response.destroy()
    return
  }
  const detail = damageRefusal(error)?.detail ?? "internal error; see the daemon's log"
  await finishRefused(shared, request, response, { reason: 'internal', detail })
}

/**
 * Handles requests that node:http rejects. No response object exists for them, only the raw socket.
 */
function onClientError(shared: Shared, error: NodeJS.ErrnoException, socket: Socket): void {
  // A client that leaves in the middle of a request has sent nothing malformed.
  if (error.code === 'ECONNRESET' || error.code === 'HPE_INVALID_EOF_STATE' || !socket.writable) {
    socket.destroy()
    return
  }
  const [reason, detail] = describeClientError(error)
  countRefusal(shared, reason)
  socket.end(rawRefusal(reason, detail))
  // The client may never read the response.
  const timer = clock.after(shared.bounds.checkMs, () => socket.destroy())
  socket.once('close', () => timer.stop())
}

function describeClientError(error: NodeJS.ErrnoException): readonly [ApiReason, string] {
  switch (error.code) {
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return ['too_slow', 'timed out reading the request']
    case 'HPE_HEADER_OVERFLOW':
      return ['headers_too_large', 'expected headers of at most 16384 bytes']
    default:
      return ['malformed', `expected an HTTP/1.1 request: ${error.code ?? 'parse error'}`]
  }
}

async function stop(shared: Shared, server: Server, path: string): Promise<void> {
  // Remove the socket first, so that no client finds one that accepts no requests.
  if (path !== '') removeSocket(path)
  const closed = Promise.all([
    once(server, 'close'),
    ...[...shared.accepted].map((socket) => new Promise((done) => socket.once('close', done))),
  ])
  server.close()
  shared.stopping.abort(new Error('the daemon is stopping'))
  server.closeIdleConnections()
  const timer = clock.after(shared.bounds.stopMs, () => {
    server.closeAllConnections()
    shared.upgrades.closeAll()
  })
  await closed
  timer.stop()
}

function countRefusal(shared: Shared, reason: ApiReason): void {
  shared.counters.add(`api_refused_${reason}`)
}
