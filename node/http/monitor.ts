// Serves monitoring programs on a port of their own: /metrics, /healthz and /readyz.
//
// Invariants: only GET and HEAD are answered. The number of connections and the time of a request
// are bounded. If there is a token, it is required. No request causes a question to the scheduler.

import { once } from 'node:events'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { clock } from '../system/clock.ts'
import { openCounters } from '../system/counters.ts'
import { messageOf, Problem } from '../system/failure.ts'
import { http } from '../system/http.ts'
import type { Logger } from '../system/logger.ts'

export interface MonitorOptions {
  /** Port 0 takes a free one. */
  readonly listen: { readonly host: string; readonly port: number }
  /** Called for each request. Undefined: no token is required; '': all requests are refused. */
  token(): string | undefined
  metrics(accept: string): Promise<{ readonly type: string; readonly text: string }>
  isAlive(): boolean
  isReady(): boolean
  readonly logger: Logger
}

export interface Monitor {
  readonly port: number
  /** `api_requests`, `api_refused_<reason>` */
  counters(): Readonly<Record<string, number>>
  /** Idempotent. */
  stop(): Promise<void>
}

interface Answer {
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
    void answerTo(options, request)
      .catch((error: unknown): Answer => {
        logger.error('the metrics cannot be made', { error })
        counters.add('api_refused_internal')
        return { status: 500, text: 'failed' }
      })
      .then((answer) => {
        if (answer.status !== 200 && answer.status !== 500) {
          counters.add(`api_refused_${answer.status}`)
        }
        send(request, response, answer)
      })
  })
  try {
    server.listen(listen.port, listen.host)
    await once(server, 'listening')
  } catch (cause) {
    throw new Problem(
      'system',
      `cannot serve metrics on ${listen.host} port ${listen.port}: ` +
        `${messageOf(cause)}; choose another address for metrics.listen, or leave it out`,
      cause,
    )
  }
  server.on('error', (error) => logger.error('the metrics cannot be served', { error }))
  let stopped: Promise<void> | undefined
  return {
    port: (server.address() as AddressInfo).port,
    counters: counters.all,
    stop: () => (stopped ??= stop(server)),
  }
}

async function answerTo(options: MonitorOptions, request: IncomingMessage): Promise<Answer> {
  const { method, headers } = request
  if (method !== 'GET' && method !== 'HEAD') return { status: 405, text: 'expected GET or HEAD' }
  const token = options.token()
  if (token !== undefined && !isToken(headers.authorization ?? '', token)) {
    return { status: 401, text: 'expected the token of metrics.token_file' }
  }
  const [path = ''] = (request.url ?? '').split('?', 1)
  switch (path) {
    case '/metrics': {
      const { type, text } = await options.metrics(headers.accept ?? '')
      return { status: 200, type, text }
    }
    case '/healthz':
      return yesOrNo(options.isAlive(), 'alive', 'stuck')
    case '/readyz':
      return yesOrNo(options.isReady(), 'ready', 'stopping')
    default:
      return { status: 404, text: 'expected /metrics, /healthz or /readyz' }
  }
}

/** One word without details, because anybody may read it. */
function yesOrNo(isSo: boolean, yes: string, no: string): Answer {
  return isSo ? { status: 200, text: yes } : { status: 503, text: no }
}

function isToken(authorization: string, token: string): boolean {
  // Hashes are compared, so that the time of the comparison reveals nothing.
  return token !== '' && sha256Hex(authorization) === sha256Hex(`Bearer ${token}`)
}

function send(request: IncomingMessage, response: ServerResponse, answer: Answer): void {
  const { status, type = 'text/plain; charset=utf-8', text } = answer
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

async function stop(server: Server): Promise<void> {
  const closed = once(server, 'close')
  server.close()
  server.closeIdleConnections()
  const timer = clock.after(stopMs, () => server.closeAllConnections())
  await closed
  timer.stop()
}
