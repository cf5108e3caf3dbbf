// The HTTP client for all data requests. A daemon uses it with the guard [DATA-7], and the command
// line without, because a command acts with its user's own rights.
//
// Invariant: an error message contains no URL, address or header. Callers add what they may reveal.

import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import type { SecureContext } from 'node:tls'
import { callbackify } from 'node:util'
import type { Agent, Dispatcher } from 'undici'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { orAborted } from '../system/waiting.ts'
import { proxyHeaders } from '../web/web-connection.ts'
import {
  forbiddenAddress,
  openConnection,
  systemNetwork,
  trustOf,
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

const redirectsMax = 5

export function openHttpClient(options: HttpClientOptions): HttpClient {
  const { network = systemNetwork, connectTimeoutMs = 30_000, idleTimeoutMs = 60_000 } = options
  /** One for each policy and each set of certificates that the user or the site has configured. */
  const agents = new Map<string, Agent>()
  const closed = new AbortController()

  /** A changed policy selects another agent, so connections from the old policy are not reused. */
  async function agentOf({ proxy, guard }: Route, { certificates }: HttpRequest): Promise<Agent> {
    // Loading takes 0.1 s, and most processes never send a request.
    const { default: undici } = await import('undici')
    // The connection of the previous response is free only in the next turn of the event loop.
    await clock.sleep(0)
    closed.signal.throwIfAborted()
    return agents.getOrInsertComputed(JSON.stringify([proxy, guard, certificates]), () => {
      let context: SecureContext | undefined
      const trust = (): SecureContext => (context ??= trustOf(certificates))
      return new undici.Agent({
        allowH2: false,
        headersTimeout: idleTimeoutMs,
        bodyTimeout: idleTimeoutMs,
        connect({ protocol, host }, done) {
          const route = { url: new URL(`${protocol}//${host}`), proxy, guard }
          callbackify(connectWithin)(
            (signal) => openConnection(route, { network, trust }, signal),
            (error, socket) => (error ? done(error, null) : done(null, socket)),
          )
        },
      })
    })
  }

  async function connectWithin(connect: (signal: AbortSignal) => Promise<Socket>): Promise<Socket> {
    const attempt = new AbortController()
    const timer = clock.after(connectTimeoutMs, () => {
      const message = `cannot connect within ${connectTimeoutMs / 1000} s`
      attempt.abort(new DataError('unavailable', message))
    })
    const abort = (): void => attempt.abort(closed.signal.reason)
    closed.signal.addEventListener('abort', abort)
    try {
      // Name resolution cannot be aborted, so the result does not wait for it.
      return await orAborted(connect(attempt.signal), attempt.signal)
    } catch (error) {
      throw networkError(error)
    } finally {
      timer.stop()
      closed.signal.removeEventListener('abort', abort)
    }
  }

  async function send(route: Route, request: HttpRequest, isFirst = true): Promise<HttpResponse> {
    const agent = await agentOf(route, request)
    try {
      return responseOf(await agent.request(optionsOf(route, request)))
    } catch (error) {
      request.signal.throwIfAborted()
      if (error instanceof BodyError) throw error.cause
      const code = codeOf(error)
      if (code === 'UND_ERR_INVALID_ARG')
        throw new DataError('denied', 'the request has an invalid header')
      // The server may have closed an idle connection just as it was reused.
      const mayBeStale = ['UND_ERR_SOCKET', 'ECONNRESET', 'EPIPE'].includes(code)
      if (mayBeStale && isFirst && isRead(request)) return send(route, request, false)
      throw networkError(error)
    }
  }

  return {
    async request(first) {
      let [request, url] = [first, URL.parse(first.url)]
      const redirectOrigins: string[] = []
      while (redirectOrigins.length <= redirectsMax) {
        if (!url) throw new DataError('denied', 'the URL or the target of its redirect is invalid')
        const route = routeOf(url, options)
        const response = await send(route, request)
        const { status, headers, body } = response
        if (status === 407 && route.proxy) {
          body.destroy()
          throw proxyError(status)
        }
        if (!isRedirect(status, request) || !headers['location'])
          return { ...response, redirectOrigins }
        body.destroy()
        url = URL.parse(headers['location'], url.href)
        redirectOrigins.push(url?.origin ?? '')
        if (url?.origin === route.url.origin) continue
        if (request.body?.isSecret) throw new DataError('denied', 'redirected to another server')
        request = { ...request, secretHeaders: {} }
      }
      throw new DataError('denied', `more than ${redirectsMax} redirects`)
    },
    close() {
      closed.abort(new DataError('unavailable', 'the HTTP client is closed'))
      for (const agent of agents.values()) void agent.destroy(closed.signal.reason as Error)
      agents.clear()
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

function optionsOf({ url, proxy }: Route, request: HttpRequest): Dispatcher.RequestOptions {
  const { method = 'GET', headers, secretHeaders, body, signal } = request
  const isForwarded = proxy !== undefined && url.protocol === 'http:'
  return {
    method,
    signal,
    origin: url.origin,
    path: `${isForwarded ? url.origin : ''}${url.pathname}${url.search}`,
    headers: {
      'user-agent': 'gridnode',
      'accept-encoding': 'identity',
      ...withoutFraming({ ...headers, ...secretHeaders }),
      ...(isForwarded && proxyHeaders(proxy)),
      ...(body && { 'content-length': String(body.sizeBytes) }),
    },
    body: body ? Readable.from(chunksOf(body), { objectMode: false }) : null,
  }
}

/** A ticket comes from another site, and must not select another virtual host or split a request. */
function withoutFraming(headers: Readonly<Record<string, string>>): Record<string, string> {
  const framing = /^(host|content-length|transfer-encoding|connection|upgrade|expect|proxy-.*)$/
  const all = Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value] as const)
  return Object.fromEntries(all.filter(([name]) => !framing.test(name)))
}

/** Marks a failure to read the request body, which is not a network error. */
class BodyError extends Error {}

async function* chunksOf(body: NonNullable<HttpRequest['body']>): AsyncIterable<unknown> {
  try {
    yield* body.open()
  } catch (cause) {
    throw new BodyError('', { cause })
  }
}

/** 303 reports the result of a completed upload, which must not be repeated. */
function isRedirect(status: number, request: HttpRequest): boolean {
  return [301, 302, 307, 308].includes(status) || (status === 303 && isRead(request))
}

function isRead({ method = 'GET' }: HttpRequest): boolean {
  return method === 'GET' || method === 'HEAD'
}

/** Of a repeated header, the first counts. Only a server's challenges form a list. */
function responseOf({ statusCode, headers, body }: Dispatcher.ResponseData): HttpResponse {
  const single = Object.entries(headers).map(([name, value]) => {
    const all = [value].flat()
    return [name, name === 'www-authenticate' ? all.join(', ') : all[0]] as const
  })
  return { status: statusCode, headers: Object.fromEntries(single), body }
}
