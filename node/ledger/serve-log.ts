// Serves this site's Merkle log over HTTP, read-only, as a C2SP tlog-tiles log at the root path
// (`/checkpoint`, `/tile/…`, `/tile/entries/…`).
//
// Invariants: only GET and HEAD without a body are accepted. Connections, header size, request
// duration and concurrent reads are bounded. Tiles are immutable and may be cached indefinitely; a
// checkpoint must be revalidated. After `stop`, no connection is open.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { serveAt, type OptionalListener } from '../http/listen.ts'
import { StoreError } from '../store/store-error.ts'
import { clock } from '../system/clock.ts'
import { openCounters, type Counters } from '../system/counters.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { http } from '../system/http.ts'
import type { Logger } from '../system/logger.ts'
import type { LiveLog, LogFile } from './live-log.ts'

export interface LogServerBounds {
  readonly connectionsMax: number
  /**
   * Maximum number of requests whose file is being read or sent. Further requests get status 503.
   */
  readonly inWorkMax: number
  readonly headerBytes: number
  readonly headersMs: number
  /** Timeout from the first byte of a request to the last byte of its response. */
  readonly answerMs: number
  readonly idleMs: number
  readonly checkMs: number
  readonly stopMs: number
}

const logServerBounds: LogServerBounds = {
  connectionsMax: 128,
  inWorkMax: 16,
  headerBytes: 8 * 1024,
  headersMs: 10_000,
  answerMs: 60_000,
  idleMs: 15_000,
  checkMs: 1_000,
  stopMs: 2_000,
}

interface LogServerOptions {
  /** Port 0 selects a free port. */
  readonly listen: { readonly host: string; readonly port: number }
  readonly log: Pick<LiveLog, 'file'>
  readonly logger: Logger
  readonly bounds?: Partial<LogServerBounds>
}

export interface LogServer extends OptionalListener {
  /**
   * Returns the counters `log_http_requests`, `log_http_<status>`, `log_http_bytes`,
   * `log_http_dropped`
   */
  counters(): Readonly<Record<string, number>>
}

interface Shared {
  readonly log: Pick<LiveLog, 'file'>
  readonly logger: Logger
  readonly bounds: LogServerBounds
  readonly counters: Counters
  inWork: number
}

interface Reply {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

const zipped = promisify(gzip)
const cacheForever = 'public, max-age=31536000, immutable'
/** Maximum length of a tile path, with a margin. */
const pathMax = 64
const textType = 'text/plain; charset=utf-8'

/** @throws Problem `system` */
export async function startLogServer(options: LogServerOptions): Promise<LogServer> {
  const { logger, listen } = options
  const bounds = { ...logServerBounds, ...options.bounds }
  const shared: Shared = { log: options.log, logger, bounds, counters: openCounters(), inWork: 0 }
  const server = http.createServer({
    requestTimeout: bounds.answerMs,
    headersTimeout: bounds.headersMs,
    keepAliveTimeout: bounds.idleMs,
    connectionsCheckingInterval: bounds.checkMs,
    maxHeaderSize: bounds.headerBytes,
  })
  server.maxConnections = bounds.connectionsMax
  server.on('drop', () => shared.counters.add('log_http_dropped'))
  // node:http rejects unparsable requests with 400, 408 or 431 and closes the connection.
  server.on('request', (request, response) => void serveOne(shared, request, response))
  server.on('checkContinue', (request, response) => void serveOne(shared, request, response))
  server.on('checkExpectation', (request, response) => void serveOne(shared, request, response))
  const listener = await serveAt(server, listen, {
    what: 'the ledger',
    key: 'ledger.listen',
    stopMs: bounds.stopMs,
    logger,
  })
  return { ...listener, counters: shared.counters.all }
}

async function serveOne(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  shared.counters.add('log_http_requests')
  request.on('error', () => {})
  response.on('error', () => {})
  // The timeout also disconnects a client that reads slowly.
  const timeout = clock.after(shared.bounds.answerMs, () => response.destroy())
  response.on('close', () => timeout.stop())
  const refusal = refusalOf(shared, request)
  if (refusal) {
    send(shared, request, response, refusal)
    return
  }
  shared.inWork += 1
  // A request is active until its file has been read and either its response was sent or the client
  // disconnected.
  const closed = new Promise<void>((resolve) => response.once('close', resolve))
  send(shared, request, response, await replyTo(shared, request))
  await closed
  shared.inWork -= 1
}

/** Rejects an invalid request before any file is read. */
function refusalOf(shared: Shared, request: IncomingMessage): Reply | undefined {
  const { method, headers } = request
  if (method !== 'GET' && method !== 'HEAD') {
    return plain(405, 'expected GET or HEAD', { allow: 'GET, HEAD', connection: 'close' })
  }
  const length = headers['content-length'] ?? '0'
  if (length !== '0' || headers['transfer-encoding'] !== undefined || headers.expect) {
    return plain(413, 'expected no body', { connection: 'close' })
  }
  if (shared.inWork < shared.bounds.inWorkMax) return undefined
  return plain(503, 'too many concurrent requests; try again', { 'retry-after': '1' })
}

async function replyTo(shared: Shared, request: IncomingMessage): Promise<Reply> {
  const url = request.url ?? ''
  try {
    const file =
      url.startsWith('/') && url.length <= pathMax ? await shared.log.file(url.slice(1)) : undefined
    return file ? await replyWith(file, request) : plain(404, 'file not found')
  } catch (error) {
    if (error instanceof StoreError && error.code === 'QUARANTINE') {
      return plain(503, 'no checkpoint is available at present', { 'retry-after': '60' })
    }
    if (error instanceof StoreError && error.code === 'EARLY') {
      return plain(503, error.message, { 'retry-after': '10' })
    }
    if (codeOf(error) === 'too-large') return plain(403, messageOf(error))
    shared.logger.error('cannot serve a ledger file', { path: url, error })
    return plain(500, "internal error; see the daemon's log")
  }
}

async function replyWith({ kind, bytes }: LogFile, request: IncomingMessage): Promise<Reply> {
  if (kind === 'checkpoint' || kind === 'text') {
    const headers = { 'content-type': textType, 'cache-control': 'no-cache' }
    return { status: 200, headers, body: bytes }
  }
  const type = { 'content-type': 'application/octet-stream', 'cache-control': cacheForever }
  if (kind === 'tile') return { status: 200, headers: type, body: bytes }
  const headers = { ...type, vary: 'accept-encoding' }
  if (!acceptsGzip(request.headers['accept-encoding'])) return { status: 200, headers, body: bytes }
  const body = await zipped(bytes)
  return { status: 200, headers: { ...headers, 'content-encoding': 'gzip' }, body }
}

/** Returns whether `gzip` is listed with a nonzero weight (RFC 9110, section 12.5.3). */
function acceptsGzip(accepted: string | string[] | undefined): boolean {
  return String(accepted ?? '')
    .toLowerCase()
    .split(',')
    .some((each) => {
      const [coding = '', ...rest] = each.split(';').map((part) => part.trim())
      return coding === 'gzip' && !rest.some((part) => /^q=0(\.0*)?$/.test(part))
    })
}

function plain(
  status: number,
  text: string,
  headers: Readonly<Record<string, string>> = {},
): Reply {
  const base = { 'content-type': textType, 'cache-control': 'no-store' }
  return { status, headers: { ...base, ...headers }, body: Buffer.from(`${text}\n`) }
}

function send(
  shared: Shared,
  request: IncomingMessage,
  response: ServerResponse,
  reply: Reply,
): void {
  const { status, headers, body } = reply
  shared.counters.add(`log_http_${status}`)
  if (response.destroyed) return
  response.writeHead(status, {
    ...headers,
    'content-length': body.length,
    'x-content-type-options': 'nosniff',
  })
  if (request.method === 'HEAD') {
    response.end()
    return
  }
  shared.counters.add('log_http_bytes', body.length)
  response.end(body)
}
