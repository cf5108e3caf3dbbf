// Selects an outgoing HTTP proxy, and opens tunnels through it with CONNECT.

import type { Socket } from 'node:net'
import { unescape } from 'node:querystring'
import { http } from '../system/http.ts'
import { isInNetwork } from './guard.ts'
import { DataError } from './interface.ts'
import { statusText } from './status.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Parses the URL of a proxy. As in curl, the scheme defaults to http. */
export function parseProxy(text: string): URL {
  const url = URL.parse(text.includes('://') ? text : `http://${text}`)
  if (url?.protocol === 'http:') return url
  // The text may contain a password, so the message does not quote it.
  throw new DataError('unavailable', 'invalid proxy: expected http://[USER:PASSWORD@]HOST:PORT')
}

/** Returns the proxy that https_proxy, http_proxy and no_proxy select for a URL. */
export function environmentProxy(url: URL, environment: Environment): URL | undefined {
  const read = (name: string): string => environment[name] ?? environment[name.toUpperCase()] ?? ''
  const proxy = read(url.protocol === 'https:' ? 'https_proxy' : 'http_proxy')
  const exceptions = read('no_proxy')
    .toLowerCase()
    .split(/[\s,]+/)
  // The loopback interface of the proxy is not that of this machine.
  const isDirect = ['localhost', '127.0.0.0/8', '::1', ...exceptions].some((one) =>
    matches(url, one),
  )
  return proxy === '' || isDirect ? undefined : parseProxy(proxy)
}

function matches(url: URL, exception: string): boolean {
  if (exception === '') return false
  if (exception === '*' || isInNetwork(hostOf(url), exception)) return true
  const suffix = `.${exception.replace(/^\*?\./, '')}`
  return [url.hostname, `${url.hostname}:${portOf(url)}`].some((one) => `.${one}`.endsWith(suffix))
}

export function proxyHeaders({ username, password }: URL): Record<string, string> {
  if (username === '' && password === '') return {}
  const credentials = Buffer.from(`${unescape(username)}:${unescape(password)}`)
  return { 'proxy-authorization': `Basic ${credentials.toString('base64')}` }
}

/** Turns `socket`, a connection to the proxy, into a tunnel to `authority` (HOST:PORT). */
export function openTunnel(socket: Socket, proxy: URL, authority: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const request = http.request({
      method: 'CONNECT',
      path: authority,
      headers: { host: authority, connection: 'keep-alive', ...proxyHeaders(proxy) },
      createConnection: () => socket,
    })
    request.on('error', reject).once('connect', ({ statusCode = 0 }) => {
      if (statusCode >= 200 && statusCode < 300) return resolve()
      socket.destroy()
      reject(proxyError(statusCode))
    })
    request.end()
  })
}

export function proxyError(status: number): DataError {
  return new DataError('unavailable', `the proxy responded with ${statusText(status)}`)
}

/** Returns the host name, or the address without brackets. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, '')
}

export function portOf(url: URL): number {
  return Number(url.port || (url.protocol === 'https:' ? 443 : 80))
}
