// Selects an outgoing HTTP proxy, and opens tunnels through it with CONNECT.

import type { Socket } from 'node:net'
import { hostOf, portOf, requestConnect } from '../web/web-connection.ts'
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

/** Turns `socket`, a connection to the proxy, into a tunnel to `authority` (HOST:PORT). */
export async function openTunnel(socket: Socket, proxy: URL, authority: string): Promise<void> {
  const status = await requestConnect(socket, proxy, authority)
  if (status < 200 || status >= 300) throw proxyError(status)
}

export function proxyError(status: number): DataError {
  return new DataError('unavailable', `the proxy responded with ${statusText(status)}`)
}
