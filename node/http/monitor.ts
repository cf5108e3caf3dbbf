// Serves /metrics, /healthz and /readyz for monitoring systems on a separate port.
//
// Invariants: only GET and HEAD are accepted. The number of connections and the duration of a
// request are bounded. If a token is configured, it is required. No request causes a scheduler
// query.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { openCounters } from '../system/counters.ts'
import { http } from '../system/http.ts'
import type { Logger } from '../system/logger.ts'
import { serveAt, type OptionalListener } from './listen.ts'

export interface MonitorOptions {
  /** Port 0 selects a free port. */
  readonly listen: { readonly host: string; readonly port: number }
  /**
   * Called for each request. With undefined no token is required; with '' all requests are
   * rejected.
   */
  token(): string | undefined
  metrics(accept: string): Promise<{ readonly type: string; readonly text: string }>
  isAlive(): boolean
  isReady(): boolean
  readonly logger: Logger
}

export interface Monitor extends OptionalListener {
  /** Returns the counters `api_requests`, `api_refused_<reason>` */
  counters(): Readonly<Record<string, number>>
}

interface MonitorResponse {
  readonly status: number
  readonly text: string
  readonly type?: string
}

const connectionsMax = 32
const requestMs = 10_000
const stopMs = 2_000

/** @throws Problem `system` */
export async function startMonitor(options: MonitorOptions): Promise<Monitor> {
  const { listen, logger } = options
  const counters = openCounters()
  const server = http.createServer({
    requestTimeout: requestMs,
    headersTimeout: requestMs,
    keepAliveTimeout: 60_000,
    connectionsCheckingInterval: 1_000,
    maxHeaderSize: 8 * 1024,
  })
  server.maxConnections = connectionsMax
  server.on('request', (request, response) => {
    counters.add('api_requests')
    void handleRequest(options, request)
      .catch((error: unknown): MonitorResponse => {
        logger.error('cannot compute metrics', { error })
        counters.add('api_refused_internal')
        return { status: 500, text: 'failed' }
      })
      .then((result) => {
        if (result.status !== 200 && result.status !== 500) {
          counters.add(`api_refused_${result.status}`)
        }
        send(request, response, result)
      })
  })
  const listener = await serveAt(server, listen, {
    what: 'metrics',
    key: 'metrics.listen',
    stopMs,
    logger,
  })
  return { ...listener, counters: counters.all }
}

async function handleRequest(
  options: MonitorOptions,
  request: IncomingMessage,
): Promise<MonitorResponse> {
  const { method, headers } = request
  if (method !== 'GET' && method !== 'HEAD') return { status: 405, text: 'expected GET or HEAD' }
  const token = options.token()
  if (token !== undefined && !isToken(headers.authorization ?? '', token)) {
    return { status: 401, text: 'expected the bearer token from metrics.token_file' }
  }
  const [path = ''] = (request.url ?? '').split('?', 1)
  switch (path) {
    case '/metrics': {
      const { type, text } = await options.metrics(headers.accept ?? '')
      return { status: 200, type, text }
    }
    case '/healthz':
      return probeResponse(options.isAlive(), 'alive', 'stuck')
    case '/readyz':
      return probeResponse(options.isReady(), 'ready', 'stopping')
    default:
      return { status: 404, text: 'expected /metrics, /healthz or /readyz' }
  }
}

/** Responds with one word and no details, because the endpoint may be public. */
function probeResponse(isPassing: boolean, yes: string, no: string): MonitorResponse {
  return isPassing ? { status: 200, text: yes } : { status: 503, text: no }
}

function isToken(authorization: string, token: string): boolean {
  // Comparing hashes prevents timing attacks.
  return token !== '' && sha256Hex(authorization) === sha256Hex(`Bearer ${token}`)
}

function send(request: IncomingMessage, response: ServerResponse, result: MonitorResponse): void {
  const { status, type = 'text/plain; charset=utf-8', text } = result
  const body = Buffer.from(type.startsWith('text/plain; charset') ? `${text}\n` : text)
  response.on('error', () => {})
  response.writeHead(status, {
    'content-type': type,
    'content-length': body.length,
    'cache-control': 'no-store',
    ...(status === 401 && { 'www-authenticate': 'Bearer' }),
    ...(request.method !== 'GET' && request.method !== 'HEAD' && { connection: 'close' }),
  })
  response.end(request.method === 'HEAD' ? undefined : body)
}
