// The door of the web console: a unix socket that gives a browser the page and, once it is logged
// in, the endpoints that are for browsers.
//
// Invariants: without a login there is nothing to see but the page itself. Nothing of another
// origin is loaded or run, and no script but the page's own. A name that is not the site's is
// refused, so a page elsewhere cannot reach this one through the DNS.

import type { IncomingMessage } from 'node:http'
import { isIPv4, isIPv6 } from 'node:net'
import { join } from 'node:path'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { actNoter } from '../api/admin-log.ts'
import { endpoints } from '../api/endpoints/table.ts'
import type { Services } from '../api/services.ts'
import type { Config } from '../config/config.ts'
import type { Gate } from '../http/browser-gateway.ts'
import { startServer, type ApiServer } from '../http/server.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import type { Opened } from '../system/opened.ts'
import { openPages, type Pages } from './pages.ts'

export const consoleSocketName = 'console.sock'
/** Several chunks of 4 MiB share a slow line. */
const uploadMs = 600_000

/** Nothing that is sent is taken for anything else than it says, or used by another origin. */
const headers = {
  'x-content-type-options': 'nosniff',
  'cross-origin-resource-policy': 'same-origin',
}

/** A site works without it, such as where the path of its directory leaves no room for the name. */
export async function openConsole(
  {
    directory,
    config,
    opened,
    logger,
  }: {
    readonly directory: string
    readonly config: Config
    readonly opened: Opened
    readonly logger: Logger
  },
  node: Services,
): Promise<void> {
  const { url, frames, listen, socketMode } = config.console
  const shared = {
    endpoints,
    node,
    logger,
    gate: gateOf(node.logins, openPages(frames), url),
    bounds: { connectionsMax: config.limits.consoleConnectionsMax, requestMs: uploadMs },
    logAction: actNoter(node),
  }
  const open = async (name: string, starting: Promise<ApiServer>): Promise<void> => {
    const server = await starting.catch((error: unknown) => {
      logger.warn('there is no web console', { error: messageOf(error) })
    })
    if (!server) return
    opened.add(server, (one) => one.stop())
    node.metrics.addDoor(name, () => server.counters())
    if (server.port > 0) logger.info('the web console is served', { port: server.port })
  }
  const socketPath = join(directory, consoleSocketName)
  await open('console', startServer({ ...shared, socketPath, socketMode }))
  if (listen !== 'off') await open('console_port', startServer({ ...shared, listen }))
}

export function gateOf(
  logins: Pick<Services['logins'], 'viewerOf' | 'useTicket'>,
  pages: Pages,
  url: string,
): Gate {
  return {
    headers,
    isPublic: true,
    admit(request) {
      const host = request.headers.host ?? ''
      if (!isOurs(host, url)) {
        return refuse({
          reason: 'wrong_host',
          detail:
            `this site is not ${host.slice(0, 100)}; its administrator names its address ` +
            'with the key url of [console]',
        })
      }
      const path = (request.url ?? '/').replace(/^\/+/, '')
      const isAsked = request.method === 'GET' || request.method === 'HEAD'
      if (isAsked && !path.startsWith('v1/')) {
        const [, ticket] = /^d\/([0-9a-f]{32})\/[^/]*$/.exec(path) ?? []
        if (ticket !== undefined) {
          // The address alone, which proxies log, must not give the file again. So a resumed
          // download has to present the ETag of the first response, and fails with any other.
          const etag = /^"[0-9a-f]{64}"$/.exec(String(request.headers['if-range']))?.[0]
          if (etag !== undefined) request.headers['if-match'] = etag
          const found = logins.useTicket(ticket, etag !== undefined)
          return found
            ? ok({ url: found.path, caller: { via: 'browser', viewer: found.viewer } })
            : refuse({ reason: 'no_login', detail: 'this address was good once, for a minute' })
        }
        const file = pages.file(path.split('?')[0]!, takesGzip(request))
        return file
          ? ok(file)
          : refuse({ reason: 'not_found', detail: 'there is no such page; the first one is /' })
      }
      const session = request.headers['x-gridnode-session']
      const idle = /^\d{1,9}$/.exec(String(request.headers['x-gridnode-idle']))?.[0]
      const viewer =
        typeof session === 'string'
          ? logins.viewerOf(session, idle === undefined ? undefined : Number(idle))
          : undefined
      return ok({
        url: `/${path}`,
        caller: viewer ? { via: 'browser', viewer } : { via: 'anonymous' },
      })
    },
  }
}

/**
 * Whether the page was asked for under a name that only this machine or this site has. An address
 * is no name: whoever asks by it has asked here, and not been led here by the DNS.
 */
function isOurs(host: string, url: string): boolean {
  const [, six, other = ''] = /^(?:\[([^\]]+)\]|([^:]+))(?::\d{1,5})?$/.exec(host) ?? []
  if (six === undefined ? other === 'localhost' || isIPv4(other) : isIPv6(six)) return true
  return url !== '' && new URL(url).host === host
}

function takesGzip(request: IncomingMessage): boolean {
  return /\bgzip\b/.test(String(request.headers['accept-encoding'] ?? ''))
}
