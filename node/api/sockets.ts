// Opens the sockets of the local API: one for all users of the daemon and, if that socket is shared
// with other accounts, a separate one for site administration.

import { statSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../config/config.ts'
import { socketGate } from '../http/authentication.ts'
import { adminSocketName, socketName, startServer } from '../http/server.ts'
import { grantAccess } from '../site/directory-access.ts'
import type { Logger } from '../system/logger.ts'
import type { Opened } from '../system/opened.ts'
import { createProofDirectory } from '../users/users.ts'
import { adminLogger } from './admin-log.ts'
import { callerWatch } from './caller-watch.ts'
import { endpoints } from './endpoints/table.ts'
import type { Services } from './services.ts'

export interface ListenerParts {
  readonly directory: string
  readonly config: Config
  readonly opened: Opened
  readonly logger: Logger
}

/** Returns the path of the user socket. */
export async function openSockets(
  { directory, config, opened, logger }: ListenerParts,
  node: Services,
): Promise<string> {
  const socketPath = join(directory, socketName)
  const { socketMode } = config.api
  const listen = async (path: string, mode: number, isAdmin: boolean): Promise<void> => {
    const server = opened.add(
      await startServer({
        socketPath: path,
        socketMode: mode,
        gate: socketGate({ isAdmin, watch: callerWatch(node) }),
        endpoints,
        node,
        logger,
        bounds: { connectionsMax: config.limits.apiConnectionsMax },
        logAction: adminLogger(node),
      }),
      (one) => one.stop(),
    )
    node.metrics.addListener(path === socketPath ? 'socket' : 'admin', () => server.counters())
  }
  const isShared = (socketMode & 0o077) !== 0
  if (isShared) await listen(join(directory, adminSocketName), 0o600, true)
  await listen(socketPath, socketMode, !isShared)
  if (isShared) createProofDirectory(directory, socketPath)
  const access = { mode: socketMode | config.console.socketMode, gid: statSync(socketPath).gid }
  for (const fix of grantAccess(directory, access)) {
    logger.warn('users lack a permission that they need to use the site', { fix })
  }
  return socketPath
}
