// The page of the console without a node: it checks ledgers that somebody drops in, and depends on
// this copy of the program alone.

import { join } from 'node:path'
import { ok } from '../../protocol/base/outcome.ts'
import type { DoorResponse } from '../http/api/console.ts'
import { endpointsFor } from '../http/endpoint.ts'
import { noParams } from '../http/params.ts'
import type { Reply } from '../http/refusal.ts'
import { startServer } from '../http/server.ts'
import { clock } from '../system/clock.ts'
import { createLogger } from '../system/logger.ts'
import { consoleSocketName, gateOf } from './listener.ts'
import { openPages } from './pages.ts'

const door = endpointsFor<object>()(
  'GET /v1/view/door',
  { socket: 'none', browser: 'public' },
  noParams,
  async (): Reply<DoorResponse> =>
    ok({
      site: '',
      federationName: '',
      nowEpochMs: clock.now(),
      isOffline: true,
    }),
)

export interface OfflinePage {
  readonly socketPath: string
  stop(): Promise<void>
}

/** Serves it on a socket in that directory, which only its owner may open. */
export async function openOffline(directory: string): Promise<OfflinePage> {
  const socketPath = join(directory, consoleSocketName)
  const nobody = { viewerOf: () => undefined, useTicket: () => undefined }
  const server = await startServer({
    socketPath,
    socketMode: 0o600,
    endpoints: [door],
    node: {},
    logger: createLogger({
      sink: process.stderr,
      level: 'error',
      readable: true,
      linesPerSecondMax: 10,
    }),
    gate: gateOf(nobody, openPages([]), ''),
  })
  return { socketPath, stop: () => server.stop() }
}
