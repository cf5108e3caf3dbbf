// [CHILD-3] Lets a guest in a network namespace present its relay ticket, at a Unix socket.

import { chmodSync, mkdirSync, realpathSync } from 'node:fs'
import { createServer } from 'node:net'
import { dirname, join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { Config } from '../../config/config.ts'
import { listen, removeSocket } from '../../http/listen.ts'

export interface RelaySocket {
  /** A sandbox shows its directory, so that the socket of a restarted daemon appears there too. */
  readonly path: string
  /** Idempotent. @throws Problem `socket` */
  open(): Promise<void>
  stop(): void
}

/** Returns undefined if tasks have the network of their node. */
export function relaySocket(
  { scheduler }: Config,
  directory: string,
  accept: (stream: Duplex) => void,
): RelaySocket | undefined {
  if (!('sandbox' in scheduler) || scheduler.sandbox === 'none') return undefined
  const path = join(realpathSync(directory), 'relay', 'sock')
  const server = createServer(accept)
  let opening: Promise<void> | undefined
  async function open(): Promise<void> {
    // Job accounts connect too. The ticket is the authorization.
    mkdirSync(dirname(path), { recursive: true })
    chmodSync(dirname(path), 0o755)
    await listen(server, path, 0o666)
  }
  return {
    path,
    open: () =>
      (opening ??= open().catch((error: unknown) => {
        opening = undefined
        throw error
      })),
    stop() {
      if (server.listening) removeSocket(path)
      server.close()
    },
  }
}
