// The HTTP server of the local API. It serves a table of endpoints on a Unix socket or a TCP port.
//
// Invariants: the socket appears atomically with its mode set, and never replaces that of a running
// daemon. Every request ends in bounded time, with a response or a closed connection. A failed
// request does not affect other clients. After `stop`, no connection is open and the socket is
// removed.

import { once } from 'node:events'
import { chmodSync, renameSync, rmSync, statSync } from 'node:fs'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { nearestFew } from '../../protocol/base/nearest.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { clock } from '../system/clock.ts'
import { openCounters, type Counters } from '../system/counters.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { http } from '../system/http.ts'
import type { Logger } from '../system/logger.ts'
import type { Gate } from './authentication.ts'
import { borrowBodyBuffer } from './body-buffers.ts'
import { authorize, callerName } from './caller.ts'
import type { Endpoint } from './endpoint.ts'
import {
  isStream,
  rawRefusal,
  readBody,
  StalledReader,
  writeRefusal,
  writeResponse,
  type BodyBudget,
} from './exchange.ts'
import type { ApiReason, ApiRefusal, Reply } from './refusal.ts'
import { boundUnauthenticated, type Unauthenticated } from './unauthenticated.ts'

export const socketName = 'node.sock'
/** The administrator's socket, which exists if the main socket is open to a group. */
export const adminSocketName = 'admin.sock'

export interface ApiBounds {
  readonly connectionsMax: number
  /** Time limit from the first byte of a request to the last. */
  readonly requestMs: number
  readonly headersMs: number
  readonly idleMs: number
  readonly stallMs: number
  /** Time limit for the handler to return a response or start a stream. */
  readonly responseMs: number
  /** Interval at which these time limits are checked. */
  readonly checkMs: number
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
  requestMs: 60_000,
  headersMs: 10_000,
  idleMs: 15_000,
  stallMs: 120_000,
  responseMs: 600_000,
  checkMs: 1_000,
  bodyBytesTotal: 128 * 1024 * 1024,
  wastedBytes: 32 * 1024 * 1024,
  stopMs: 5_000,
}

/** A Unix socket or a TCP address. Port 0 selects a free port. */
type ListenTarget =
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
  readonly logAction?: (user: string, args: readonly unknown[], response: unknown) => void
}

export interface ApiServer {
  /** 0 for a Unix socket. */
  readonly port: number
  /**
   * Returns the counters `api_requests`, `api_streams_open`, `api_refused_<code>`, `api_aborted`, …
   */
  counters(): Readonly<Record<string, number>>
  /** Aborts streams and gives other requests a grace period. Idempotent. */
  stop(): Promise<void>
}

/** State shared by all requests of one server. */
interface Shared<Node = unknown> {
  readonly endpoints: readonly Endpoint<Node>[]
  readonly node: Node
  readonly logger: Logger
  readonly bounds: ApiBounds
  readonly budget: BodyBudget
  readonly counters: Counters
  readonly stopping: AbortController
  readonly gate: Gate
  readonly unauthenticated: Unauthenticated | undefined
  readonly logAction: ApiServerOptions<Node>['logAction']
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
  })
  server.maxConnections = bounds.connectionsMax
  const shared: Shared<Node> = {
    endpoints: options.endpoints,
    node: options.node,
    logger: options.logger,
    bounds,
    budget: { bytesLeft: bounds.bodyBytesTotal },
    counters: openCounters(),
    stopping: new AbortController(),
    gate: options.gate,
    unauthenticated: options.gate.isPublic
      ? boundUnauthenticated(server, Math.ceil(bounds.connectionsMax / 2))
      : undefined,
    logAction: options.logAction,
  }
  const serve = (request: IncomingMessage, response: ServerResponse): void => {
    void serveOne(shared, request, response)
  }
  server.on('request', serve)
  // A client that sends `expect: 100-continue` can be rejected before it sends the body.
  server.on('checkContinue', serve)
  server.on('drop', () => refused(shared, 'busy'))
  server.on('clientError', (error: NodeJS.ErrnoException, socket: Socket) =>
    onClientError(shared, error, socket),
  )
  const socketPath = 'socketPath' in options ? options.socketPath : ''
  if ('socketPath' in options) await listen(server, socketPath, options.socketMode)
  else await listenAt(server, options.listen)
  server.on('error', (error) => shared.logger.error('the API cannot accept connections', { error }))
  let stopped: Promise<void> | undefined
  const address = server.address()
  return {
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    counters: shared.counters.all,
    stop: () => (stopped ??= stop(shared, server, socketPath)),
  }
}

/** Binds to a temporary name, sets the mode, and renames the socket. */
async function listen(server: Server, path: string, mode: number): Promise<void> {
  const draft = `${path}.new`
  const bytesMax = 107
  if (Buffer.byteLength(draft) > bytesMax) {
    throw new Problem(
      'socket',
      `the socket path is too long: expected at most ${bytesMax - 4} bytes, got ` +
        `${Buffer.byteLength(path)} (${path}); use a data directory with a shorter path`,
    )
  }
  if (await isListening(path)) {
    throw new Problem(
      'socket',
      `another process is listening on ${path}; stop it, or use another directory`,
    )
  }
  try {
    rmSync(draft, { force: true })
    server.listen(draft)
    // Rejects if the server emits `error` instead.
    await once(server, 'listening')
    chmodSync(draft, mode)
    renameSync(draft, path)
  } catch (cause) {
    server.close()
    throw new Problem('socket', `cannot listen on ${path}: ${messageOf(cause)}`, cause)
  }
}

async function listenAt(
  server: Server,
  { host, port }: { readonly host: string; readonly port: number },
): Promise<void> {
  try {
    server.listen(port, host)
    await once(server, 'listening')
  } catch (cause) {
    server.close()
    throw new Problem('socket', `cannot listen on ${host} port ${port}: ${messageOf(cause)}`, cause)
  }
}

/**
 * Returns whether a process is listening on the socket. After a crash the file exists without one.
 */
async function isListening(path: string): Promise<boolean> {
  const socket = connect(path)
  try {
    await once(socket, 'connect', { signal: clock.deadline(2_000) })
    return true
  } catch (error) {
    // Any other error means that a process exists, although it may be busy.
    return !['ENOENT', 'ECONNREFUSED', 'ENOTSOCK'].includes(codeOf(error))
  } finally {
    socket.destroy()
  }
}

async function serveOne(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  shared.counters.add('api_requests')
  const disconnected = new AbortController()
  response.on('close', () => {
    if (!response.writableFinished) disconnected.abort(new Error('the client disconnected'))
  })
  // The `close` listener handles these errors.
  request.on('error', () => {})
  response.on('error', () => {})
  for (const [name, value] of Object.entries(shared.gate.headers)) {
    response.setHeader(name, value)
  }
  try {
    const result = await handleRequest(shared, request, response, disconnected.signal)
    if (!result.ok) {
      refused(shared, result.refusal.reason)
      await finishRefused(shared, request, response, result.refusal)
    }
  } catch (error) {
    const expected = disconnected.signal.aborted || shared.stopping.signal.aborted
    await onFailure(shared, {
      request,
      response,
      error,
      isDisconnected: expected || response.destroyed,
    })
  }
}

async function handleRequest(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
  disconnected: AbortSignal,
): Promise<Outcome<void, ApiRefusal>> {
  if (shared.stopping.signal.aborted) {
    return refuse({
      reason: 'stopping',
      detail: 'the daemon is stopping; restart it and try again',
    })
  }
  const admitted = shared.gate.admit(request)
  if (!admitted.ok) return admitted
  if ('body' in admitted.value) {
    const { status, headers, body } = admitted.value
    response.writeHead(status, headers).end(body)
    return ok(undefined)
  }
  const { url, caller } = admitted.value
  if (caller.via !== 'anonymous') shared.unauthenticated?.markAuthenticated(request.socket)
  const [path, search] = split(url, '?')
  const found = findEndpoint(shared.endpoints, request.method ?? '', path)
  if (!found.ok) return found
  const { endpoint, place: pathParam } = found.value
  const denied = authorize(endpoint.access, caller)
  if (denied) return refuse(denied)
  const query = new URLSearchParams(search)
  const invalid = checkQuery(query, endpoint.parameters)
  if (invalid) return refuse(invalid)
  const stated = Number(request.headers['content-length'] ?? 0)
  const isWaiting = request.headers.expect === '100-continue'
  if (isWaiting && stated <= endpoint.bodyBytesMax) response.writeContinue()
  using borrowed = borrowBodyBuffer(stated)
  const body = await readBody(request, endpoint.bodyBytesMax, shared.budget, borrowed?.buffer)
  if (!body.ok) return body
  const params = endpoint.read({ pathParam, query, body: body.value })
  if (!params.ok) return params
  // Stopping aborts streams, because they may never end. Other requests may finish.
  const signal = AbortSignal.any([disconnected, shared.stopping.signal])
  const result = await withTimeout(
    endpoint.handle(shared.node, params.value, { ...caller, signal }),
    disconnected,
    shared.bounds.responseMs,
  )
  if (!result.ok) return result
  borrowed?.recycle() // After a timeout, the handler may still be using the body.
  if (endpoint.log)
    shared.logAction?.(callerName(caller), endpoint.log(params.value, result.value), result.value)
  const streams = isStream(result.value)
  if (streams) shared.counters.add('api_streams_open')
  try {
    await writeResponse(response, result.value, { signal, stallMs: shared.bounds.stallMs })
  } finally {
    if (streams) shared.counters.add('api_streams_open', -1)
  }
  return ok(undefined)
}

/** Waits for the response, or returns `timeout`. @throws if the client disconnects */
async function withTimeout<T>(
  pending: Reply<T>,
  disconnected: AbortSignal,
  answerMs: number,
): Reply<T> {
  const ended = Promise.withResolvers<Outcome<T, ApiRefusal>>()
  const detail = `the daemon did not respond within ${answerMs} ms; try again`
  const timer = clock.after(answerMs, () => ended.resolve(refuse({ reason: 'timeout', detail })))
  const onAbort = (): void => ended.reject(disconnected.reason)
  disconnected.addEventListener('abort', onAbort, { once: true })
  if (disconnected.aborted) onAbort()
  try {
    return await Promise.race([pending, ended.promise])
  } finally {
    timer.stop()
    disconnected.removeEventListener('abort', onAbort)
  }
}

function findEndpoint<Node>(
  endpoints: readonly Endpoint<Node>[],
  method: string,
  path: string,
): Outcome<{ readonly endpoint: Endpoint<Node>; readonly place: string }, ApiRefusal> {
  const methods: string[] = []
  const segments = path.split('/')
  for (const endpoint of endpoints) {
    const pathParam = match(endpoint.path, segments)
    if (pathParam === undefined) continue
    if (endpoint.method === method) return ok({ endpoint, place: pathParam })
    methods.push(endpoint.method)
  }
  if (methods.length > 0) {
    const detail = `expected ${methods.join(' or ')} for ${shorten(path)}, got ${shorten(method)}`
    return refuse({ reason: 'method_not_allowed', detail })
  }
  const known = [...new Set(endpoints.map((endpoint) => endpoint.path))]
  const near = nearestFew(path, known, 3)
  const hint = near.length > 0 ? `; did you mean ${near.join(' or ')}?` : '; see /v1/info'
  return refuse({ reason: 'not_found', detail: `unknown path ${shorten(path)}${hint}` })
}

/** Cache of the segments of each endpoint path. */
const partsOf = new Map<string, readonly string[]>()

/**
 * Matches path segments against `pattern`. Returns the path parameter ('' if there is none), or
 * undefined if they do not match.
 */
function match(pattern: string, segments: readonly string[]): string | undefined {
  let expected = partsOf.get(pattern)
  if (!expected) partsOf.set(pattern, (expected = pattern.split('/')))
  if (expected.length !== segments.length) return undefined
  let pathParam = ''
  for (const [index, part] of expected.entries()) {
    const other = segments[index] ?? ''
    if (part.startsWith(':') && other !== '') pathParam = other
    else if (part !== other) return undefined
  }
  return pathParam
}

function checkQuery(query: URLSearchParams, known: readonly string[]): ApiRefusal | undefined {
  for (const key of query.keys()) {
    if (!known.includes(key)) {
      const expected = known.length === 0 ? 'no parameters' : known.join(', ')
      return { reason: 'malformed', detail: `expected ${expected}, got ${shorten(key)}` }
    }
    if (query.getAll(key).length > 1) {
      return { reason: 'malformed', detail: `parameter ${key} is specified more than once` }
    }
  }
  return undefined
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
  let bytesLeft = shared.bounds.wastedBytes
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
    refused(shared, 'too_slow')
    shared.logger.warn('disconnected an API client that stopped reading', { path })
    return
  }
  if (failed.isDisconnected) {
    shared.counters.add('api_aborted')
    response.destroy()
    return
  }
  refused(shared, 'internal')
  shared.logger.error('API request failed', { path, error })
  if (response.headersSent) {
    response.destroy()
    return
  }
  const detail = "internal error; see the daemon's log"
  await finishRefused(shared, request, response, { reason: 'internal', detail })
}

/**
 * Handles requests that node:http rejects. No response object exists for them, only the raw socket.
 */
function onClientError(shared: Shared, error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy()
    return
  }
  const [reason, detail] = describeClientError(error)
  refused(shared, reason)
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
  if (path !== '' && statSync(path, { throwIfNoEntry: false })?.isSocket()) {
    rmSync(path, { force: true })
  }
  const closed = once(server, 'close')
  server.close()
  shared.stopping.abort(new Error('the daemon is stopping'))
  server.closeIdleConnections()
  const timer = clock.after(shared.bounds.stopMs, () => server.closeAllConnections())
  await closed
  timer.stop()
}

function refused(shared: Shared, reason: ApiReason): void {
  shared.counters.add(`api_refused_${reason}`)
}

function split(text: string, mark: string): [string, string] {
  const at = text.indexOf(mark)
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

function shorten(text: string): string {
  return text.length > 100 ? `${text.slice(0, 97)}...` : text
}
