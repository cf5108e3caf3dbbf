// The HTTP client for all data requests. A daemon uses it with the guard [DATA-7], and the command
// line without, because a command acts with its user's own rights.
//
// Invariant: an error message contains no URL, address or header. Callers add what they may reveal.

import type { Agent, ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import type { Socket } from 'node:net'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { http } from '../system/http.ts'
import { proxyHeaders } from '../web/web-connection.ts'
import {
  forbiddenAddress,
  openConnection,
  systemNetwork,
  type Network,
  type Route,
} from './connection.ts'
import { listsOrigin, originAccess } from './guard.ts'
import {
  DataError,
  type AddressPolicy,
  type HttpClient,
  type HttpRequest,
  type HttpResponse,
} from './interface.ts'
import { environmentProxy, parseProxy, proxyError, type Environment } from './proxy.ts'
import { networkError } from './status.ts'

export type HttpClientOptions = (
  | { readonly policy: () => AddressPolicy }
  | { readonly environment: Environment }
) & {
  readonly network?: Network
  /** Covers name resolution, the proxy and the TLS handshake. */
  readonly connectTimeoutMs?: number
  readonly idleTimeoutMs?: number
}

/** The connections to one origin. */
interface Pool {
  readonly agent: Agent
  requests: number
}

const redirectsMax = 5
const idlePoolsMax = 64
const keepAliveMs = 4_000

export function openHttpClient(options: HttpClientOptions): HttpClient {
  const { network = systemNetwork, connectTimeoutMs = 30_000, idleTimeoutMs = 60_000 } = options
  const pools = new Map<string, Pool>()
  const active = new Set<AbortController>()
  let isClosed = false

  /** A changed policy yields another key, so connections from the old policy are not reused. */
  function poolOf(route: Route): Pool {
    const trust = route.certificates && sha256Hex(route.certificates)
    const key = JSON.stringify([route.url.origin, route.proxy?.href, route.guard, trust])
    const known = pools.get(key)
    if (known) return known
    for (const [other, { agent, requests }] of pools) {
      if (pools.size < idlePoolsMax) break
      if (requests === 0 && pools.delete(other)) agent.destroy()
    }
    const agent = new http.Agent({ keepAlive: true, maxFreeSockets: 16, timeout: keepAliveMs })
    agent.createConnection = (connectOptions, deliver) => {
      const { attempt } = connectOptions as { attempt: AbortSignal }
      connectWithin(route, network, connectTimeoutMs, attempt).then(
        (socket) => deliver?.(null, socket),
        (error: unknown) => (deliver as (error: Error) => void)(networkError(error)),
      )
      return undefined
    }
    const pool = { agent, requests: 0 }
    pools.set(key, pool)
    return pool
  }

  function send(route: Route, request: HttpRequest): Promise<IncomingMessage> {
    request.signal.throwIfAborted()
    if (isClosed) throw new DataError('unavailable', 'the HTTP client is closed')
    const [pool, attempt] = [poolOf(route), new AbortController()]
    const outgoing = createRequest(route, request, { agent: pool.agent, attempt: attempt.signal })
    const abort = (): void => attempt.abort()
    request.signal.addEventListener('abort', abort)
    active.add(attempt)
    pool.requests += 1
    const finish = (): void => {
      request.signal.removeEventListener('abort', abort)
      if (active.delete(attempt)) pool.requests -= 1
    }
    outgoing.once('close', finish).once('error', finish)
    attempt.signal.addEventListener('abort', () => outgoing.destroy())
    return exchange(outgoing, request, idleTimeoutMs).catch((error: unknown) => {
      request.signal.throwIfAborted()
      // The server may have closed an idle connection just as it was reused. Each retry uses one up.
      const isStale = outgoing.reusedSocket && ['ECONNRESET', 'EPIPE'].includes(codeOf(error))
      if (isStale && request.method !== 'POST') return send(route, request)
      throw error instanceof BodyError ? error.cause : networkError(error)
    })
  }

  return {
    async request(first) {
      let [request, url] = [first, URL.parse(first.url)]
      const redirectOrigins: string[] = []
      while (redirectOrigins.length <= redirectsMax) {
        if (!url) throw new DataError('denied', 'the URL or the target of its redirect is invalid')
        const route = { ...routeOf(url, options), certificates: request.certificates }
        const response = await send(route, request)
        const { statusCode: status = 0, headers } = response
        if (status === 407 && route.proxy) {
          response.destroy()
          throw proxyError(status)
        }
        if (!isRedirect(status, request) || !headers.location)
          return { ...responseOf(response), redirectOrigins }
        response.destroy()
        url = URL.parse(headers.location, url.href)
        redirectOrigins.push(url?.origin ?? '')
        if (url?.origin === route.url.origin) continue
        if (request.body?.isSecret) throw new DataError('denied', 'redirected to another server')
        request = { ...request, secretHeaders: {} }
      }
      throw new DataError('denied', `more than ${redirectsMax} redirects`)
    },
    close() {
      isClosed = true
      for (const attempt of active) attempt.abort()
      for (const { agent } of pools.values()) agent.destroy()
      pools.clear()
    },
  }
}

function routeOf(url: URL, options: HttpClientOptions): Route {
  if (!('policy' in options)) {
    if (url.protocol !== 'https:' && url.protocol !== 'http:') {
      throw new DataError('forbidden_address', 'only HTTP and HTTPS are supported')
    }
    return { url, proxy: environmentProxy(url, options.environment), guard: 'none' }
  }
  const policy = options.policy()
  const { never, noProxy = [], proxyResolves = false } = policy
  const access = originAccess(url, policy)
  if (access === 'denied') throw forbiddenAddress()
  const proxy = policy.proxy ? parseProxy(policy.proxy) : undefined
  if (access === 'public') return { url, proxy, guard: { never, proxyResolves } }
  return { url, proxy: listsOrigin(noProxy, url) ? undefined : proxy, guard: 'none' }
}

function connectWithin(
  route: Route,
  network: Network,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<Socket> {
  const connecting = new AbortController()
  const abort = (): void => connecting.abort()
  const timer = clock.after(timeoutMs, () =>
    connecting.abort(new DataError('unavailable', `cannot connect within ${timeoutMs / 1000} s`)),
  )
  signal.addEventListener('abort', abort)
  return new Promise<Socket>((resolve, reject) => {
    // Name resolution cannot be aborted, so the result does not wait for it.
    connecting.signal.addEventListener('abort', () => reject(connecting.signal.reason as Error))
    openConnection(route, network, connecting.signal).then(resolve, reject)
  }).finally(() => {
    timer.stop()
    signal.removeEventListener('abort', abort)
  })
}

function createRequest(
  { url, proxy }: Route,
  { method = 'GET', headers, secretHeaders, body }: HttpRequest,
  connection: RequestOptions & { readonly attempt: AbortSignal },
): ClientRequest {
  const isForwarded = proxy !== undefined && url.protocol === 'http:'
  try {
    return http.request({
      ...connection,
      method,
      path: `${isForwarded ? url.origin : ''}${url.pathname}${url.search}`,
      headers: {
        'user-agent': 'gridnode',
        'accept-encoding': 'identity',
        ...withoutFraming({ ...headers, ...secretHeaders }),
        ...(isForwarded && proxyHeaders(proxy)),
        ...(!isRead(method) && { 'content-length': String(body?.sizeBytes ?? 0) }),
        host: url.host,
      },
    })
  } catch (error) {
    throw new DataError('denied', `the request has an invalid header (${codeOf(error)})`)
  }
}

/** A ticket comes from another site, and must not select another virtual host or split a request. */
function withoutFraming(headers: Readonly<Record<string, string>>): Record<string, string> {
  const framing = /^(host|content-length|transfer-encoding|connection|upgrade|expect|proxy-.*)$/i
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !framing.test(name)))
}

/** Marks a failure to read the request body, which is not a network error. */
class BodyError extends Error {}

function exchange(
  outgoing: ClientRequest,
  { body }: HttpRequest,
  idleTimeoutMs: number,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    let response: IncomingMessage | undefined
    outgoing.on('error', reject).once('response', (incoming) => resolve((response = incoming)))
    outgoing.once('close', () => reject(new Error('closed without a response')))
    outgoing.setTimeout(idleTimeoutMs, () => {
      const stream = response ?? outgoing
      stream.destroy(new DataError('unavailable', `no data for ${idleTimeoutMs / 1000} s`))
    })
    if (!body) return void outgoing.end()
    const fail = (cause: unknown): void => void outgoing.destroy(new BodyError('', { cause }))
    outgoing.once('socket', () => {
      try {
        const source = body.open()
        outgoing.once('close', () => source.destroy())
        source.on('error', fail).pipe(outgoing)
      } catch (error) {
        fail(error)
      }
    })
  })
}

/** 303 reports the result of a completed upload, which must not be repeated. */
function isRedirect(status: number, { method = 'GET' }: HttpRequest): boolean {
  return [301, 302, 307, 308].includes(status) || (status === 303 && isRead(method))
}

function isRead(method: string): boolean {
  return method === 'GET' || method === 'HEAD'
}

function responseOf(body: IncomingMessage): HttpResponse {
  const headers = Object.entries(body.headers).map(
    ([name, value]) => [name, String(value)] as const,
  )
  return { status: body.statusCode ?? 0, headers: Object.fromEntries(headers), body }
}
