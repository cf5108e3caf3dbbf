// Opens a connection to a remote site by TLS with a pinned key, through a web server, or by ssh,
// and verifies the site's key before any request is sent [GATE-1].
//
// A connection counts only once the daemon itself has responded, because the kernel and a web
// server also accept connections for a daemon that is frozen.

import type { Socket } from 'node:net'
import {
  connectMs,
  connectToSite,
  httpTarget,
  requireKey,
  type ApiAddress,
  type SiteConnection,
} from '../../../node/web/site-connection.ts'
import { routeRequest } from '../../../protocol/api/route-request.ts'
import { parseRemoteAddress } from '../../../protocol/rules/jobs/users/remote-site.ts'
import { ConnectionLost, jsonOf, requestBody } from '../exchange.ts'
import {
  CommandFailure,
  failure,
  hasCode,
  isUnreachable,
  messageOf,
  unreachable,
} from '../failure.ts'
import type { Terminal } from '../terminal.ts'
import type { Greeting } from './greeting.ts'

/** Describes the HTTP server at the other end of a connection. */
export interface Peer extends Omit<Greeting, 'site'> {
  /** The site's name, if opening the connection has revealed it. */
  readonly site?: string
}

export interface Connection extends Peer {
  readonly address: string
  readonly socket: Socket
}

export interface Dial {
  readonly terminal: Terminal
  /** The expected network key. Only a first login has none. */
  readonly key: string | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * Tries all addresses concurrently and returns the first connection that shows the expected key.
 *
 * @throws `unreachable` if any address may work later; otherwise the error of the first address
 */
export async function connectToAny(addresses: readonly string[], dial: Dial): Promise<Connection> {
  if (addresses.length === 0) throw failure('no_remote', 'the site has no address to connect to')
  const settled = new AbortController()
  const signal = dial.signal ? AbortSignal.any([dial.signal, settled.signal]) : settled.signal
  const attempts = addresses.map((address) => connectTo(address, { ...dial, signal }))
  try {
    const first = await Promise.any(attempts)
    settled.abort()
    const close = (other: Connection): unknown => other === first || other.socket.destroy()
    for (const attempt of attempts) attempt.then(close, () => undefined)
    return first
  } catch (error) {
    dial.signal?.throwIfAborted()
    const { errors } = error as { errors: unknown[] }
    throw errors.some(isUnreachable) ? unreachable(errors.map(messageOf).join('; ')) : errors[0]
  }
}

export async function connectTo(address: string, dial: Dial): Promise<Connection> {
  const parsed = parseRemoteAddress(address)
  if (!parsed) throw failure('bad_site', `unsupported address '${address}'`)
  // A ticket is a secret.
  const shown = parsed.kind === 'tls' ? address.split('/')[0]! : address
  const timeout = AbortSignal.timeout(connectMs)
  const signal = dial.signal ? AbortSignal.any([dial.signal, timeout]) : timeout
  try {
    const opened =
      parsed.kind === 'ssh'
        ? await (await import('./ssh.ts')).connectBySsh(parsed, dial)
        : await connectByTls(parsed, shown, { ...dial, signal })
    requireKey(opened, dial.key)
    return { ...opened, address }
  } catch (error) {
    dial.signal?.throwIfAborted()
    if (error instanceof CommandFailure && !isUnreachable(error)) throw error
    if ((error as NodeJS.ErrnoException).code === 'other_site') {
      throw failure(
        'other_site',
        `${shown} presents a different key than expected; nothing was sent. If the administrator ` +
          'confirms that the key has changed, log out and in again, or create a new token.',
      )
    }
    const isLate = timeout.aborted && parsed.kind !== 'ssh'
    throw unreachable(
      `${shown}: ${isLate ? `no response in ${connectMs / 1000} s` : causeOf(error)}`,
    )
  }
}

/** Describes a network error. */
export function causeOf(error: unknown): string {
  if (error instanceof ConnectionLost) return 'connection closed'
  const code = String((error as NodeJS.ErrnoException | undefined)?.code)
  if (code === 'down') return causeOf((error as Error).cause)
  if (code.startsWith('ERR_SSL')) return 'the TLS handshake failed'
  const known: Readonly<Record<string, string>> = {
    ECONNREFUSED: 'connection refused',
    ECONNRESET: 'connection closed',
    EPIPE: 'connection closed',
    ETIMEDOUT: 'connection timed out',
    ENOTFOUND: 'unknown host',
    EAI_AGAIN: 'the name server does not respond',
    EHOSTUNREACH: 'no route to host',
    ENETUNREACH: 'the network is unreachable',
  }
  return known[code] ?? messageOf(error)
}

async function connectByTls(
  address: ApiAddress,
  shown: string,
  { terminal: { env }, key, signal }: Dial & { readonly signal: AbortSignal },
): Promise<Peer & { readonly socket: Socket }> {
  const target = httpTarget(address)
  let opened: SiteConnection
  try {
    const hasProxy = address.kind === 'https' && (env['https_proxy'] || env['HTTPS_PROXY'])
    const proxy = hasProxy
      ? (await import('../../../node/data/proxy.ts')).environmentProxy(new URL(shown), env)
      : undefined
    const relaySocket = env['GRIDNODE_RELAY_SOCKET']
    opened = await connectToSite(address, { key, proxy, relaySocket, signal })
  } catch (error) {
    const { code = 'down', cause, message } = error as NodeJS.ErrnoException
    // A proxy that responded with a refusal has no cause; waiting does not help unless it is 5xx.
    const isRefused = code === 'proxy' && cause === undefined && !isGatewayError(error)
    if (code === 'unavailable') throw failure('proxy', `HTTPS_PROXY: ${message}`)
    throw code === 'certificate' || isRefused ? failure(code, message) : error
  }
  const peer = { ...target, socket: opened.socket, isSocket: false }
  if (opened.key !== undefined) return { ...peer, key: opened.key }
  try {
    return { ...peer, ...(await describeGateway(peer, signal)) }
  } catch (error) {
    peer.socket.destroy()
    if (!hasCode(error, 'malformed') && !hasCode(error, 'not_found')) throw error
    throw failure('no_remote', `${shown} is not the address of a site that accepts commands`)
  }
}

function isGatewayError(error: unknown): boolean {
  return ((error as { status?: number }).status ?? 0) >= 500
}

/** Asks the gateway for its site and key, and leaves the connection open for further requests. */
export async function describeGateway(
  { socket, host, prefix }: Pick<Connection, 'socket' | 'host' | 'prefix'>,
  signal: AbortSignal,
): Promise<{ readonly site: string; readonly key: string }> {
  const { method, path } = routeRequest('GET /v1/gateway')
  const body = await requestBody(
    {
      prefix,
      headers: { host, connection: 'keep-alive' },
      options: { createConnection: () => socket },
      connect: () => Promise.resolve(socket),
      watch: () => undefined,
    },
    { method, path, signal },
  )
  // The request releases the socket on a later tick.
  await new Promise(setImmediate)
  try {
    const { site, key } = jsonOf<{ site: unknown; key: unknown }>(body)
    if (typeof site === 'string' && typeof key === 'string') return { site, key }
  } catch {
    // Reported below.
  }
  throw failure('malformed', `${host} does not respond like a gridnode site`)
}
