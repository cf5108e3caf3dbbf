// The web console's listener: a Unix socket that serves the page and, after login, the endpoints
// available to browsers. With `api.remote` it also serves commands and tokens.
//
// Invariants: only the page itself is served without a login. The page loads nothing from another
// origin and runs only its own scripts. Requests with an unknown Host header are rejected, which
// prevents DNS rebinding.

import type { IncomingMessage } from 'node:http'
import { isIPv4, isIPv6 } from 'node:net'
import { join } from 'node:path'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { adminLogger } from '../api/admin-log.ts'
import { callerWatch } from '../api/caller-watch.ts'
import { endpoints } from '../api/endpoints/table.ts'
import type { Services } from '../api/services.ts'
import type { SignOn } from '../api/sign-on.ts'
import type { ListenerParts } from '../api/sockets.ts'
import type { Gate } from '../http/authentication.ts'
import { clientAddress } from '../http/client-address.ts'
import { startServer, type ApiServer } from '../http/server.ts'
import { proxiedAuthenticator, type ProxiedAuthenticator } from '../remote-api/credentials.ts'
import { credentialPartsOf } from '../remote-api/open-remote-api.ts'
import { messageOf } from '../system/failure.ts'
import { openPages, type Pages } from './pages.ts'

export const consoleSocketName = 'console.sock'
/** Upload timeout. It is long because several 4 MiB chunks may share a slow connection. */
const uploadMs = 600_000

/** Disables MIME type sniffing and cross-origin use of responses. */
const headers = {
  'x-content-type-options': 'nosniff',
  'cross-origin-resource-policy': 'same-origin',
}

/**
 * Starts the console's listeners. A failure, such as a socket path that is too long, is logged and
 * does not stop the daemon.
 */
export async function openConsole(
  { directory, config, opened, logger }: ListenerParts,
  node: Services,
): Promise<void> {
  const { url, frames, listen, socketMode } = config.console
  const remote = proxiedAuthenticator(credentialPartsOf(node), config.api.remote)
  const shared = {
    endpoints,
    node,
    logger,
    gate: gateOf(node.logins, callerWatch(node), openPages(frames), url, remote, node.signOn),
    bounds: { connectionsMax: config.limits.consoleConnectionsMax, requestMs: uploadMs },
    logAction: adminLogger(node),
  }
  const open = async (name: string, starting: Promise<ApiServer>): Promise<void> => {
    const server = await starting.catch((error: unknown) => {
      logger.warn('cannot start the web console', { error: messageOf(error) })
    })
    if (!server) return
    opened.add(server, (one) => one.stop())
    node.metrics.addListener(name, () => server.counters())
    if (server.port > 0) logger.info('web console is listening', { port: server.port })
  }
  const socketPath = join(directory, consoleSocketName)
  await open('console', startServer({ ...shared, socketPath, socketMode }))
  if (listen !== 'off') await open('console_port', startServer({ ...shared, listen }))
}

/** Creates the access check that authenticates browser requests and serves static files. */
export function gateOf(
  logins: Pick<Services['logins'], 'viewerOf' | 'useTicket'>,
  watch: Gate['watch'],
  pages: Pages,
  url: string,
  authenticateRemote?: ProxiedAuthenticator,
  signOn?: Pick<SignOn, 'fromProxy'>,
): Gate {
  return {
    headers,
    isPublic: true,
    watch,
    admit(request) {
      const host = request.headers.host ?? ''
      const path = (request.url ?? '/').replace(/^\/+/, '')
      const address = clientAddress(request)
      const remote = path.startsWith('v1/') ? authenticateRemote?.(request, `/${path}`) : undefined
      // A page that rebinds its host name has no key, so the Host header does not matter.
      if (remote?.caller.via === 'remote') return ok({ ...remote, address })
      // The tunnel has its own URL, and is as public as the site's port.
      if (path !== 'v1/tunnel' && !isAllowedHost(host, url)) {
        return refuse({
          reason: 'wrong_host',
          detail:
            `unknown host name ${host.slice(0, 100)}; the administrator must set the console's ` +
            'address with url in [console]',
        })
      }
      const isRead = request.method === 'GET' || request.method === 'HEAD'
      if (isRead && !path.startsWith('v1/')) {
        const [, ticket] = /^d\/([0-9a-f]{32})\/[^/]*$/.exec(path) ?? []
        if (ticket !== undefined) {
          // Proxies log URLs, so the URL alone must not allow a second download. A resumed download
          // must present the ETag of the first response, and fails with any other.
          const etag = /^"[0-9a-f]{64}"$/.exec(String(request.headers['if-range']))?.[0]
          if (etag !== undefined) request.headers['if-match'] = etag
          const found = logins.useTicket(ticket, etag !== undefined)
          return found
            ? ok({ url: found.path, caller: { via: 'browser', viewer: found.viewer } })
            : refuse({
                reason: 'no_login',
                detail: 'download link expired; it is valid once, for one minute',
              })
        }
        const name = path.split('?')[0]!
        if (signOn && name === 'sign-on') return signOn.fromProxy(request)
        const file = pages.file(name, acceptsGzip(request))
        return file
          ? ok(file)
          : refuse({ reason: 'not_found', detail: 'page not found; the console is at /' })
      }
      if (remote) return ok({ ...remote, address })
      const session = request.headers['x-gridnode-session']
      const idle = /^\d{1,9}$/.exec(String(request.headers['x-gridnode-idle']))?.[0]
      const viewer =
        typeof session === 'string'
          ? logins.viewerOf(session, idle === undefined ? undefined : Number(idle))
          : undefined
      return ok({
        url: `/${path}`,
        caller: viewer ? { via: 'browser', viewer } : { via: 'anonymous' },
        address,
      })
    },
  }
}

/**
 * Returns whether the Host header is localhost, an IP address or the configured URL's host. IP
 * addresses are safe because they cannot be used for DNS rebinding.
 */
function isAllowedHost(host: string, url: string): boolean {
  const [, six, other = ''] = /^(?:\[([^\]]+)\]|([^:]+))(?::\d{1,5})?$/.exec(host) ?? []
  if (six === undefined ? other === 'localhost' || isIPv4(other) : isIPv6(six)) return true
  return url !== '' && new URL(url).host === host
}

function acceptsGzip(request: IncomingMessage): boolean {
  return /\bgzip\b/.test(String(request.headers['accept-encoding'] ?? ''))
}
