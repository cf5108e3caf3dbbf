// Sends signed requests to a remote site, and finds its daemon again after a restart or a takeover
// [GATE-4].

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Route } from '../../../protocol/api/route-request.ts'
import { signCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import type { RemoteSite } from '../../../protocol/rules/jobs/users/remote-site.ts'
import type { Call, Exchange, Transport } from '../exchange.ts'
import { CommandFailure, failure, hasCode, isUnreachable, unreachable } from '../failure.ts'
import type { Progress, Reconnection } from '../reconnect.ts'
import { siteFileIn, type SelectedSite } from '../site-selection.ts'
import { connectSocket } from '../socket-transport.ts'
import type { Terminal } from '../terminal.ts'
import { openUser, type User } from '../user-key.ts'
import { causeOf, connectToAny } from './connection.ts'
import { openPool, type Pool } from './pool.ts'
import { readRemoteSite } from './site-files.ts'

interface RemoteOptions {
  readonly reconnection: Reconnection
  /** The directory's own socket, which is preferred while it accepts connections. */
  readonly local?: Transport | undefined
  /** Proves the user's account in the site's shared directory. */
  readonly prove: (send: Transport) => Promise<void>
}

/** These name a path on the daemon's machine. node.sock cannot tell that the client is remote. */
const localCommands: Readonly<Partial<Record<Route, string>>> = {
  'POST /v1/backup': 'backup',
  'POST /v1/repair': 'repair',
  'POST /v1/ledger/export': 'ledger export',
}

export function remoteTransport(
  { directory, terminal, remote }: SelectedSite & { readonly remote: RemoteSite },
  { reconnection, local, prove }: RemoteOptions,
): Transport {
  const pools = poolFinder(remote, terminal, directory)
  let user: User | undefined
  let hasConnected = false

  const attempt = async <Result>(
    call: Call,
    exchange: Exchange<Result>,
    progress: Progress,
  ): Promise<Result> => {
    const onSent = (): void => void (progress.isSent = true)
    progress.hasConnected = hasConnected
    if (local && (await acceptsConnections(directory))) {
      onSent()
      return local(call, exchange)
    }
    const pool = await pools.find(call.signal)
    progress.hasConnected = hasConnected = true
    const command = call.route && localCommands[call.route]
    if (command)
      throw failure('local_only', `${command} works only on the machine of ${remote.site}`)
    const { name, signer } = (user ??= openUser(terminal))
    const target = `${pool.isSocket ? '' : `${remote.key} `}${call.method} ${call.path}`
    const caller = signCaller(name, signer.key, { target, nowMs: terminal.nowEpochMs() })
    const carrier = pool.carrier(call, onSent)
    try {
      const headers = { ...carrier.headers, 'x-gridnode-caller': caller }
      return await exchange({ ...carrier, headers }, call)
    } catch (error) {
      if (error instanceof CommandFailure && !isUnreachable(error)) throw error
      pools.forget(pool)
      // Errors of the network have a code; others are bugs or oversized responses.
      throw (error as NodeJS.ErrnoException).code === undefined
        ? error
        : unreachable(causeOf(error))
    }
  }

  const send: Transport = (call, exchange) =>
    reconnection.repeat(call, (progress) => attempt(call, exchange, progress))

  let proven: Promise<void> | undefined
  return (call, exchange) =>
    send(call, exchange).catch(async (error: unknown) => {
      if (!hasCode(error, 'no_login') && !hasCode(error, 'unproven')) throw error
      if (terminal.credentials?.key instanceof Uint8Array) throw error
      // The gateway reads proofs only in api.shared, and not in the data directory.
      if (terminal.credentials || local || !existsSync(join(directory, 'people'))) {
        const login = `gridnode login ${remote.addresses.join(' ')}`
        throw failure('no_login', `${error.message.replace(/\.$/, '')}. To log in, run '${login}'.`)
      }
      await (proven ??= prove(send))
      return send(call, exchange)
    })
}

/** Concurrent requests share one search, which ends when none of them waits for it. */
function poolFinder(remote: RemoteSite, terminal: Terminal, directory: string) {
  const { key } = remote
  let searches = 0
  let current: Pool | undefined
  let search: { pool: Promise<Pool>; stop: AbortController; waiting: number } | undefined
  const start = (): NonNullable<typeof search> => {
    const stop = new AbortController()
    const addresses = searches++ === 0 ? remote.addresses : currentAddresses(remote, directory)
    const pool = connectToAny(addresses, { terminal, key, signal: stop.signal }).then(
      (first) => (current = openPool(first, { terminal, key })),
    )
    return { pool, stop, waiting: 0 }
  }
  return {
    async find(signal: AbortSignal | undefined): Promise<Pool> {
      signal?.throwIfAborted()
      if (current) return current
      const own = (search ??= start())
      const aborted = Promise.withResolvers<never>()
      const onAbort = (): void => aborted.reject(signal?.reason)
      signal?.addEventListener('abort', onAbort)
      own.waiting++
      try {
        return await Promise.race([own.pool, aborted.promise])
      } finally {
        signal?.removeEventListener('abort', onAbort)
        if (--own.waiting === 0) {
          own.stop.abort()
          search = undefined
        }
      }
    },
    forget(pool: Pool): void {
      if (current === pool) current = undefined
    },
  }
}

/** A new leader writes the addresses of its own machine to remote.toml. The key stays pinned. */
function currentAddresses(remote: RemoteSite, directory: string): readonly string[] {
  try {
    const { key, addresses } = readRemoteSite(siteFileIn(directory))
    return key === remote.key ? addresses : remote.addresses
  } catch {
    // A token has no such file.
    return remote.addresses
  }
}

function acceptsConnections(directory: string): Promise<boolean> {
  return connectSocket(directory, 'node.sock').then(
    (socket) => Boolean(socket.destroy()),
    () => false,
  )
}
