// Serves the console without a daemon, to verify exported ledgers. The result depends only on this
// copy of the program.

import { join } from 'node:path'
import type { LoginInfoResponse } from '../../protocol/api/console.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { endpointsFor } from '../http/endpoint.ts'
import { noParams } from '../http/params.ts'
import type { Reply } from '../http/refusal.ts'
import { startServer } from '../http/server.ts'
import { clock } from '../system/clock.ts'
import { createLogger } from '../system/logger.ts'
import { consoleSocketName, gateOf } from './listener.ts'
import { openPages } from './pages.ts'

const siteInfoEndpoint = endpointsFor<object>()(
  'GET /v1/view/door',
  { socket: 'none', browser: 'public', remote: 'none' },
  noParams,
  async (): Reply<LoginInfoResponse> =>
    ok({
      site: '',
      federationName: '',
      nowEpochMs: clock.now(),
      isOffline: true,
    }),
)

interface OfflinePage {
  readonly socketPath: string
  stop(): Promise<void>
}

/** Serves the offline page on a socket in `directory` that only its owner may open. */
export async function openOffline(directory: string): Promise<OfflinePage> {
  const socketPath = join(directory, consoleSocketName)
  const noLogins = { viewerOf: () => undefined, useTicket: () => undefined }
  const server = await startServer({
    socketPath,
    socketMode: 0o600,
    endpoints: [siteInfoEndpoint],
    node: {},
    logger: createLogger({
      sink: process.stderr,
      level: 'error',
      readable: true,
      linesPerSecondMax: 10,
    }),
    gate: gateOf(noLogins, () => undefined, openPages([]), ''),
  })
  return { socketPath, stop: () => server.stop() }
}
