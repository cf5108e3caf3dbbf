// Connects to a web server, directly or through an HTTP proxy with CONNECT [ROUTE-2].
//
// Invariant: no message contains the user name or password of a proxy.

import { once } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { unescape } from 'node:querystring'
import { clock } from '../system/clock.ts'
import { codeOf, Failure, messageOf } from '../system/failure.ts'
import { http } from '../system/http.ts'

const connectMs = 10_000

interface WebRoute {
  readonly proxy?: URL | undefined
  /** Aborts the attempt; it has no effect on an established connection. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Returns a connection that is ready for a request to `url`. For https, the certificate is verified
 * against the usual authorities and NODE_EXTRA_CA_CERTS.
 * @throws Failure `proxy`, `down` or `certificate`; the reason of `signal`
 */
export async function connectToWebServer(url: URL, { proxy, signal }: WebRoute): Promise<Socket> {
  signal?.throwIfAborted()
  const target = authorityOf(url)
  const first = proxy ?? url
  const attempt = new AbortController()
  const timeout = clock.after(connectMs, () => attempt.abort())
  const onAbort = (): void => attempt.abort()
  signal?.addEventListener('abort', onAbort)
  let socket = connect({ host: hostOf(first), port: portOf(first), noDelay: true })
  // Errors reach the caller through the step that is waiting, or through its own listener later.
  socket.on('error', () => undefined)
  attempt.signal.addEventListener('abort', () => socket.destroy(new Error('timed out')))
  const step = async <T>(work: Promise<T>, code: string, problem: string): Promise<T> => {
    try {
      return await work
    } catch (cause) {
      socket.destroy()
      signal?.throwIfAborted()
      const isUntrusted = 'authorizationError' in socket && Boolean(socket.authorizationError)
      if (isUntrusted) throw certificateFailure(target, cause)
      throw new Failure(code, `${problem}: ${codeOf(cause) || messageOf(cause)}`, cause)
    }
  }
  try {
    if (proxy) {
      const name = authorityOf(proxy)
      await step(once(socket, 'connect'), 'proxy', `cannot connect to the proxy ${name}`)
      const response = requestConnect(socket, proxy, target)
      const status = await step(response, 'proxy', `the proxy ${name} did not connect to ${target}`)
      if (socket.destroyed) throw proxyRefusal(proxy, target, status)
    } else await step(once(socket, 'connect'), 'down', `cannot connect to ${target}`)
    if (url.protocol !== 'https:') return socket
    const host = hostOf(url)
    socket = process.getBuiltinModule('node:tls').connect({
      socket,
      host,
      ...(isIP(host) === 0 && { servername: host }),
      ALPNProtocols: ['http/1.1'],
    })
    socket.on('error', () => undefined)
    await step(once(socket, 'secureConnect'), 'down', `the TLS handshake with ${target} failed`)
    return socket
  } finally {
    timeout.stop()
    signal?.removeEventListener('abort', onAbort)
  }
}

/**
 * Asks the proxy at the other end of `socket` to connect to `authority` (HOST:PORT), and returns
 * the status. The socket is destroyed unless the status is 2xx.
 */
export function requestConnect(socket: Socket, proxy: URL, authority: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const request = http.request({
      method: 'CONNECT',
      path: authority,
      headers: { host: authority, connection: 'keep-alive', ...proxyHeaders(proxy) },
      createConnection: () => socket,
    })
    request.on('error', reject).once('connect', ({ statusCode = 0 }) => {
      if (statusCode < 200 || statusCode >= 300) socket.destroy()
      resolve(statusCode)
    })
    request.end()
  })
}

export function proxyHeaders({ username, password }: URL): Record<string, string> {
  if (username === '' && password === '') return {}
  const credentials = Buffer.from(`${unescape(username)}:${unescape(password)}`)
  return { 'proxy-authorization': `Basic ${credentials.toString('base64')}` }
}

function proxyRefusal(proxy: URL, target: string, status: number): Failure {
  const hasPassword = proxy.username !== '' || proxy.password !== ''
  let reason = status >= 500 ? 'it cannot reach that server' : 'it does not allow that host or port'
  if (status === 401 || status === 407) {
    reason = hasPassword
      ? 'it rejected the user name or password'
      : 'it requires a password, as in http://USER:PASSWORD@HOST:PORT'
  }
  const message = `${authorityOf(proxy)} refused ${target} with ${status}: ${reason}`
  return Object.assign(new Failure('proxy', message), { status })
}

function certificateFailure(target: string, cause: unknown): Failure {
  const code = codeOf(cause)
  const hint = /ISSUER|SELF_SIGNED|LEAF_SIGNATURE/.test(code)
    ? '; NODE_EXTRA_CA_CERTS adds a certificate authority'
    : ''
  return new Failure(
    'certificate',
    `the certificate of ${target} is invalid (${code})${hint}`,
    cause,
  )
}

/** Returns the host name, or the address without brackets. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, '')
}

export function portOf(url: URL): number {
  return Number(url.port || (url.protocol === 'https:' ? 443 : 80))
}

function authorityOf(url: URL): string {
  return `${url.hostname}:${portOf(url)}`
}
