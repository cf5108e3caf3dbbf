// Opens a connection to a site's port through its web server: the WebSocket at /v1/tunnel
// [ROUTE-2]. The site is authenticated by the protocol inside, as on a direct connection.

import type { Duplex } from 'node:stream'
import { codeOf, Failure, messageOf } from '../system/failure.ts'
import { connectToWebServer } from '../web/web-connection.ts'
import { openWebSocket, UpgradeRefused } from '../web/websocket.ts'

interface TunnelOptions {
  /** The value of `network.proxy`, which may contain a password. */
  readonly proxy?: string | undefined
  /** Aborts the attempt; it has no effect on an open tunnel. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Opens the tunnel of the site whose `network.url` is `url`. No message contains a password.
 * @throws Failure `proxy` or `no_tunnel`; the reason of `signal`
 */
export async function openTunnel(url: string, { proxy, signal }: TunnelOptions): Promise<Duplex> {
  const base = URL.parse(url.endsWith('/') ? url : `${url}/`)
  if (!base || !/^https?:$/.test(base.protocol) || base.username !== '' || base.password !== '') {
    throw new Failure('no_tunnel', 'invalid tunnel URL: expected https://HOST[:PORT]/[PATH/]')
  }
  const endpoint = new URL('v1/tunnel', base)
  try {
    const route = { proxy: proxy ? new URL(proxy) : undefined, signal }
    return await openWebSocket(await connectToWebServer(endpoint, route), { url: endpoint, signal })
  } catch (cause) {
    signal?.throwIfAborted()
    if (codeOf(cause) === 'proxy') throw cause
    const problem =
      cause instanceof UpgradeRefused
        ? ` responded to a WebSocket request with ${cause.status}: ${adviceFor(cause.status)}`
        : `: ${messageOf(cause)}`
    throw new Failure('no_tunnel', `${base.href}${problem}`, cause)
  }
}

function adviceFor(status: number): string {
  if (status === 400 || status === 426) return 'its web server must pass on the Upgrade header'
  if (status === 429 || status === 503) return 'the site is busy or stopping'
  if (status >= 500) {
    return 'its web server cannot reach the daemon, which is down or has a private console.sock'
  }
  if (status >= 300 && status < 400) return 'redirects are not followed; use the final URL'
  if (status === 401 || status === 403) return 'its web server must allow v1/tunnel without a login'
  return 'check the URL, and that the site has set network.url'
}
