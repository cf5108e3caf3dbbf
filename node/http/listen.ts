// Binds an HTTP server to a Unix socket or a TCP address, and stops it.
//
// Invariant: a socket appears atomically with its mode set, and never replaces that of a running
// daemon. A leader replaces it regardless, because its predecessor may be frozen [FAILOVER-11].

import { once } from 'node:events'
import { chmodSync, renameSync, rmSync, statSync } from 'node:fs'
import type { Server } from 'node:http'
import { connect, type AddressInfo, type Server as NetServer } from 'node:net'
import { clock } from '../system/clock.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { hasGeneration, temporaryName } from '../system/generation.ts'
import type { Logger } from '../system/logger.ts'

/** Binds to a temporary name, sets the mode, and renames the socket. */
export async function listen(server: NetServer, path: string, mode: number): Promise<void> {
  const draft = temporaryName(path)
  const bytesMax = 107
  if (Buffer.byteLength(draft) > bytesMax) {
    const pathBytesMax = bytesMax - (draft.length - path.length)
    throw new Problem(
      'socket',
      `the socket path is too long: expected at most ${pathBytesMax} bytes, got ` +
        `${Buffer.byteLength(path)} (${path}); use a data directory with a shorter path`,
    )
  }
  if (!hasGeneration() && (await isListening(path))) {
    throw new Problem(
      'socket',
      `another process is listening on ${path}; stop it, or use another directory`,
    )
  }
  try {
    rmSync(draft, { force: true })
    server.listen(draft)
    // Rejects if the server emits `error` instead.
    await once(server, 'listening')
    chmodSync(draft, mode)
    renameSync(draft, path)
  } catch (cause) {
    server.close()
    throw new Problem('socket', `cannot listen on ${path}: ${messageOf(cause)}`, cause)
  }
}

/** A leader leaves its socket in place, because the path may already be its successor's. */
export function removeSocket(path: string): void {
  if (hasGeneration() || !statSync(path, { throwIfNoEntry: false })?.isSocket()) return
  rmSync(path, { force: true })
}

export async function listenAt(
  server: Server,
  { host, port }: { readonly host: string; readonly port: number },
): Promise<void> {
  try {
    server.listen(port, host)
    await once(server, 'listening')
  } catch (cause) {
    server.close()
    throw new Problem('socket', `cannot listen on ${host} port ${port}: ${messageOf(cause)}`, cause)
  }
}

export interface OptionalListener {
  readonly port: number
  /** Gives requests `stopMs` to finish, then closes their connections. Idempotent. */
  stop(): Promise<void>
}

/**
 * Starts a server that the config key `key` enables, to serve `what`.
 *
 * @throws Problem `system`
 */
export async function serveAt(
  server: Server,
  { host, port }: { readonly host: string; readonly port: number },
  { what, key, stopMs, logger }: { what: string; key: string; stopMs: number; logger: Logger },
): Promise<OptionalListener> {
  try {
    server.listen(port, host)
    await once(server, 'listening')
  } catch (cause) {
    throw new Problem(
      'system',
      `cannot serve ${what} on ${host} port ${port}: ${messageOf(cause)}; set ${key} to another ` +
        'address, or remove it',
      cause,
    )
  }
  server.on('error', (error) => logger.error(`cannot serve ${what}`, { error }))
  const stop = async (): Promise<void> => {
    const closed = once(server, 'close')
    server.close()
    server.closeIdleConnections()
    const timer = clock.after(stopMs, () => server.closeAllConnections())
    await closed
    timer.stop()
  }
  let stopped: Promise<void> | undefined
  return { port: (server.address() as AddressInfo).port, stop: () => (stopped ??= stop()) }
}

/**
 * Returns whether a process is listening on the socket. After a crash the file exists without one.
 */
async function isListening(path: string): Promise<boolean> {
  const socket = connect(path)
  try {
    await once(socket, 'connect', { signal: clock.deadline(2_000) })
    return true
  } catch (error) {
    // Any other error means that a process exists, although it may be busy.
    return !['ENOENT', 'ECONNREFUSED', 'ENOTSOCK'].includes(codeOf(error))
  } finally {
    socket.destroy()
  }
}
