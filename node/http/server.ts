// Serves the local API on a unix socket in the data directory. The endpoints come as a table.
//
// Invariants: the socket appears in one step with its mode set, and never replaces that of a
// running node. Each request ends in time, with an answer or a closed connection. A failed request
// does not affect other clients. After `stop` no connection is open, and the socket is gone.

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
import type { Gate } from './browser-gateway.ts'
import { authorize, callerName } from './caller.ts'
import type { Endpoint } from './endpoint.ts'
import {
  isStream,
  rawRefusal,
  readBody,
  StalledReader,
  writeAnswer,
  writeRefusal,
  type BodyBudget,
} from './exchange.ts'
import type { ApiReason, ApiRefusal, Reply } from './refusal.ts'
import { boundUnauthenticated, type Unauthenticated } from './unauthenticated.ts'

export const socketName = 'node.sock'
/** For the administrator alone, if the other socket is open to a group. */
export const adminSocketName = 'admin.sock'

export interface ApiBounds {
  readonly connectionsMax: number
  /** From the first byte of a request to its last. */
  readonly requestMs: number
  readonly headersMs: number
  readonly idleMs: number
  readonly stallMs: number
  /** Until the node has an answer, or has begun a stream. */
  readonly answerMs: number
  /** How often the times above are checked. */
  readonly checkMs: number
  readonly bodyBytesInAll: number
  /** So much of a refused body is read and dropped, so that its sender can read the refusal. */
  readonly wastedBytes: number
  /** How long requests in progress may go on after `stop`. */
  readonly stopMs: number
}

const apiBounds: ApiBounds = {
  connectionsMax: 256,
  requestMs: 60_000,
  headersMs: 10_000,
  idleMs: 15_000,
  stallMs: 120_000,
  answerMs: 600_000,
  checkMs: 1_000,
  bodyBytesInAll: 128 * 1024 * 1024,
  wastedBytes: 32 * 1024 * 1024,
  stopMs: 5_000,
}

/** A unix socket, or a port of an address; 0 takes a free one. */
type Place =
  | { readonly socketPath: string; readonly socketMode: number }
  | { readonly listen: { readonly host: string; readonly port: number } }

export type ApiServerOptions<Node> = Place & {
  readonly endpoints: readonly Endpoint<Node>[]
  /** What the endpoints work with. */
  readonly node: Node
  readonly logger: Logger
  readonly bounds?: Partial<ApiBounds>
  /** Authenticates each request. */
  readonly gate: Gate
  /** Called after each successful request to an endpoint that has `log`. */
  readonly logAction?: (user: string, args: readonly unknown[], response: unknown) => void
}

export interface ApiServer {
  /** 0 on a unix socket. */
  readonly port: number
  /** `api_requests`, `api_streams_open`, `api_refused_<code>`, `api_aborted`, … */
  counters(): Readonly<Record<string, number>>
  /** Streams are cut, other requests get their time. Idempotent. */
  stop(): Promise<void>
}

/** What one server's requests share. */
interface Shared<Node = unknown> {
  readonly endpoints: readonly Endpoint<Node>[]
  readonly node: Node
  readonly logger: Logger
  readonly bounds: ApiBounds
  readonly budget: BodyBudget
  readonly counters: Counters
  readonly stopping: AbortController
  readonly gate: Gate
  readonly strangers: Unauthenticated | undefined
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
    budget: { bytesLeft: bounds.bodyBytesInAll },
    counters: openCounters(),
    stopping: new AbortController(),
    gate: options.gate,
    strangers: options.gate.isPublic
      ? boundUnauthenticated(server, Math.ceil(bounds.connectionsMax / 2))
      : undefined,
    logAction: options.logAction,
  }
  const serve = (request: IncomingMessage, response: ServerResponse): void => {
    void serveOne(shared, request, response)
  }
  server.on('request', serve)
  // A client that sends `expect: 100-continue` gets a refusal before it sends the body.
  server.on('checkContinue', serve)
  server.on('drop', () => refused(shared, 'busy'))
  server.on('clientError', (error: NodeJS.ErrnoException, socket: Socket) =>
    onClientError(shared, error, socket),
  )
  const socketPath = 'socketPath' in options ? options.socketPath : ''
  if ('socketPath' in options) await listen(server, socketPath, options.socketMode)
  else await listenAt(server, options.listen)
  server.on('error', (error) => shared.logger.error('the API cannot take connections', { error }))
  let stopped: Promise<void> | undefined
  const address = server.address()
  return {
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    counters: shared.counters.all,
    stop: () => (stopped ??= stop(shared, server, socketPath)),
  }
}

/** Binds under another name, sets the mode, and renames the socket. */
async function listen(server: Server, path: string, mode: number): Promise<void> {
  const draft = `${path}.new`
  const bytesMax = 107
  if (Buffer.byteLength(draft) > bytesMax) {
    throw new Problem(
      'socket',
      `the path of the socket is too long: expected at most ` +
        `${bytesMax - 4} bytes, got ${Buffer.byteLength(path)} (${path}); ` +
        'use a data directory with a shorter path',
    )
  }
  if (await answers(path)) {
    throw new Problem('socket', `another process serves ${path}; stop it, or use another directory`)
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
    throw new Problem('socket', `cannot serve on ${path}: ${messageOf(cause)}`, cause)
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
    throw new Problem('socket', `cannot serve on ${host} port ${port}: ${messageOf(cause)}`, cause)
  }
}

/** Whether a process accepts connections there. None does after a crash. */
async function answers(path: string): Promise<boolean> {
  const socket = connect(path)
  try {
    await once(socket, 'connect', { signal: clock.deadline(2_000) })
    return true
  } catch (error) {
    // With any other error there is a process, which may be busy.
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
  const gone = new AbortController()
  response.on('close', () => {
    if (!response.writableFinished) gone.abort(new Error('the client has gone'))
  })
  // These are handled by `close`.
  request.on('error', () => {})
  response.on('error', () => {})
  for (const [name, value] of Object.entries(shared.gate.headers)) {
    response.setHeader(name, value)
  }
  try {
    const answer = await answerTo(shared, request, response, gone.signal)
    if (!answer.ok) {
      refused(shared, answer.refusal.reason)
      await finishRefused(shared, request, response, answer.refusal)
    }
  } catch (error) {
    const expected = gone.signal.aborted || shared.stopping.signal.aborted
    await onFailure(shared, { request, response, error, gone: expected || response.destroyed })
  }
}

async function answerTo(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
  gone: AbortSignal,
): Promise<Outcome<void, ApiRefusal>> {
  if (shared.stopping.signal.aborted) {
    return refuse({ reason: 'stopping', detail: 'the node is stopping; start it again first' })
  }
  const admitted = shared.gate.admit(request)
  if (!admitted.ok) return admitted
  if ('body' in admitted.value) {
    const { status, headers, body } = admitted.value
    response.writeHead(status, headers).end(body)
    return ok(undefined)
  }
  const { url, caller } = admitted.value
  if (caller.via !== 'anonymous') shared.strangers?.know(request.socket)
  const [path, search] = split(url, '?')
  const found = findEndpoint(shared.endpoints, request.method ?? '', path)
  if (!found.ok) return found
  const { endpoint, place } = found.value
  const denied = authorize(endpoint.access, caller)
  if (denied) return refuse(denied)
  const query = new URLSearchParams(search)
  const wrong = wrongQuery(query, endpoint.parameters)
  if (wrong) return refuse(wrong)
  if (request.headers.expect === '100-continue') {
    const stated = Number(request.headers['content-length'] ?? 0)
    if (stated <= endpoint.bodyBytesMax) response.writeContinue()
  }
  const body = await readBody(request, endpoint.bodyBytesMax, shared.budget)
  if (!body.ok) return body
  const asked = endpoint.read({ place, query, body: body.value })
  if (!asked.ok) return asked
  // A stop cuts streams, because they may never end. Other requests may finish.
  const signal = AbortSignal.any([gone, shared.stopping.signal])
  const answer = await inTime(
    endpoint.answer(shared.node, asked.value, { ...caller, signal }),
    gone,
    shared.bounds.answerMs,
  )
  if (!answer.ok) return answer
  if (endpoint.log) {
    shared.logAction?.(callerName(caller), endpoint.log(asked.value, answer.value), answer.value)
  }
  const streams = isStream(answer.value)
  if (streams) shared.counters.add('api_streams_open')
  try {
    await writeAnswer(response, answer.value, { signal, stallMs: shared.bounds.stallMs })
  } finally {
    if (streams) shared.counters.add('api_streams_open', -1)
  }
  return ok(undefined)
}

/** Waits for the answer. `timeout` if it takes too long. @throws if the client goes away */
async function inTime<T>(asked: Reply<T>, gone: AbortSignal, answerMs: number): Reply<T> {
  const ended = Promise.withResolvers<Outcome<T, ApiRefusal>>()
  const detail = `the node gave no answer in ${answerMs} ms; ask again`
  const timer = clock.after(answerMs, () => ended.resolve(refuse({ reason: 'timeout', detail })))
  const onAbort = (): void => ended.reject(gone.reason)
  gone.addEventListener('abort', onAbort, { once: true })
  if (gone.aborted) onAbort()
  try {
    return await Promise.race([asked, ended.promise])
  } finally {
    timer.stop()
    gone.removeEventListener('abort', onAbort)
  }
}

function findEndpoint<Node>(
  endpoints: readonly Endpoint<Node>[],
  method: string,
  path: string,
): Outcome<{ readonly endpoint: Endpoint<Node>; readonly place: string }, ApiRefusal> {
  const methods: string[] = []
  const came = path.split('/')
  for (const endpoint of endpoints) {
    const place = match(endpoint.path, came)
    if (place === undefined) continue
    if (endpoint.method === method) return ok({ endpoint, place })
    methods.push(endpoint.method)
  }
  if (methods.length > 0) {
    const detail = `expected ${methods.join(' or ')} for ${shorten(path)}, got ${shorten(method)}`
    return refuse({ reason: 'method_not_allowed', detail })
  }
  const known = [...new Set(endpoints.map((endpoint) => endpoint.path))]
  const near = nearestFew(path, known, 3)
  const hint = near.length > 0 ? `; did you mean ${near.join(' or ')}?` : '; see /v1/info'
  return refuse({ reason: 'not_found', detail: `there is no path ${shorten(path)}${hint}` })
}

/** Of the paths in the table of endpoints. */
const partsOf = new Map<string, readonly string[]>()

/**
 * The text in the variable place of `pattern`, '' if it has no such place. Undefined: the path that
 * `came` does not match.
 */
function match(pattern: string, came: readonly string[]): string | undefined {
  let wanted = partsOf.get(pattern)
  if (!wanted) partsOf.set(pattern, (wanted = pattern.split('/')))
  if (wanted.length !== came.length) return undefined
  let place = ''
  for (const [index, part] of wanted.entries()) {
    const other = came[index] ?? ''
    if (part.startsWith(':') && other !== '') place = other
    else if (part !== other) return undefined
  }
  return place
}

function wrongQuery(query: URLSearchParams, known: readonly string[]): ApiRefusal | undefined {
  for (const key of query.keys()) {
    if (!known.includes(key)) {
      const expected = known.length === 0 ? 'no parameters' : known.join(', ')
      return { reason: 'malformed', detail: `expected ${expected}, got ${shorten(key)}` }
    }
    if (query.getAll(key).length > 1) {
      return { reason: 'malformed', detail: `expected ${key} once, got it more often` }
    }
  }
  return undefined
}

/** Reads on for a while what the client sends, because otherwise it could not read the refusal. */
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
  readonly gone: boolean
}

async function onFailure(shared: Shared, failed: Failed): Promise<void> {
  const { request, response, error } = failed
  const path = shorten(split(request.url ?? '', '?')[0])
  if (error instanceof StalledReader) {
    refused(shared, 'too_slow')
    shared.logger.warn('a client of the API reads nothing and was cut off', { path })
    return
  }
  if (failed.gone) {
    shared.counters.add('api_aborted')
    response.destroy()
    return
  }
  refused(shared, 'internal')
  shared.logger.error('a request to the API failed', { path, error })
  if (response.headersSent) {
    response.destroy()
    return
  }
  const detail = 'something failed inside the node; its log says what'
  await finishRefused(shared, request, response, { reason: 'internal', detail })
}

/** Called for requests that node:http refuses. It hands over the bare socket. */
function onClientError(shared: Shared, error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy()
    return
  }
  const [reason, detail] = faultOf(error)
  refused(shared, reason)
  socket.end(rawRefusal(reason, detail))
  // The client may never read the answer.
  const timer = clock.after(shared.bounds.checkMs, () => socket.destroy())
  socket.once('close', () => timer.stop())
}

function faultOf(error: NodeJS.ErrnoException): readonly [ApiReason, string] {
  switch (error.code) {
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return ['too_slow', 'the request took too long to arrive']
    case 'HPE_HEADER_OVERFLOW':
      return ['headers_too_large', 'expected headers of at most 16384 bytes']
    default:
      return ['malformed', `expected an HTTP/1.1 request: ${error.code ?? 'it cannot be read'}`]
  }
}

async function stop(shared: Shared, server: Server, path: string): Promise<void> {
  // First, so that no client finds a socket that accepts no requests.
  if (path !== '' && statSync(path, { throwIfNoEntry: false })?.isSocket()) {
    rmSync(path, { force: true })
  }
  const closed = once(server, 'close')
  server.close()
  shared.stopping.abort(new Error('the node is stopping'))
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
