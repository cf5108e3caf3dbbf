// Connects to the API of a remote site, for commands and for gateway sites: at the site's own port
// by TLS with a pinned key [GATE-1], or at its web server, directly or through a proxy.
//
// Invariant: the caller gets a connection only after its key or certificate has been verified.
// The network modules are loaded on demand, because they would slow the start of a command.

import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { RemoteAddress } from '../../protocol/rules/jobs/users/remote-site.ts'
import { Failure } from '../system/failure.ts'

export type ApiAddress = Exclude<RemoteAddress, { kind: 'ssh' }>

export interface SiteDial {
  /** The expected network key, in hexadecimal. Only a first login has none. */
  readonly key: string | undefined
  /** The HTTP proxy for a web server. The site's own port is always reached directly. */
  readonly proxy: URL | undefined
  /** [CHILD-3] The Unix socket that replaces the port of an address with a ticket. */
  readonly relaySocket?: string | undefined
  /** Aborts the attempt. It should include a deadline of `connectMs`. */
  readonly signal: AbortSignal
}

export interface SiteConnection {
  readonly socket: Socket
  /** The network key that the site's own port has proven. A web server has none. */
  readonly key?: string
}

export const connectMs = 10_000
/** Lets the kernel detect a peer that has disappeared, and keeps NAT mappings alive. */
const keepAliveMs = 20_000
/** The DER encoding of an Ed25519 public key, up to the key itself (RFC 8410). */
const ed25519Prefix = '302a300506032b6570032100'

/** @throws Failure `other_site`, or one of `connectToWebServer`; a system error; on abort */
export async function connectToSite(address: ApiAddress, dial: SiteDial): Promise<SiteConnection> {
  if (address.kind === 'tls') return connectToPort(address, dial)
  const { connectToWebServer } = await import('./web-connection.ts')
  const socket = await connectToWebServer(new URL(`https://${httpTarget(address).host}`), dial)
  return { socket: socket.setKeepAlive(true, keepAliveMs) }
}

/** Returns the Host header and the path prefix of requests to an address. Neither has a ticket. */
export function httpTarget(address: ApiAddress): { host: string; prefix: string } {
  const host = `${address.host.includes(':') ? `[${address.host}]` : address.host}:${address.port}`
  if (address.kind === 'tls') return { host, prefix: '' }
  return { host: host.toLowerCase().replace(/:443$/, ''), prefix: address.path }
}

/** Closes the connection and throws Failure `other_site` unless it has the expected key. */
export function requireKey({ socket, key }: Required<SiteConnection>, expected?: string): void {
  if (expected === undefined || key === expected) return
  socket.destroy()
  throw new Failure('other_site', 'it presents a different key than expected')
}

async function connectToPort(
  { host, port, ticket }: Extract<ApiAddress, { kind: 'tls' }>,
  { key: expected, relaySocket, signal }: SiteDial,
): Promise<SiteConnection> {
  const target = ticket && relaySocket ? { path: relaySocket } : { host, port, noDelay: true }
  let socket = process.getBuiltinModule('node:net').connect(target)
  try {
    socket.on('error', () => undefined)
    await once(socket, 'connect', { signal })
    socket.setKeepAlive(true, keepAliveMs)
    if (ticket !== undefined) socket.write(Buffer.from(`52${ticket}`, 'hex'))
    const secure = process.getBuiltinModule('node:tls').connect({
      socket,
      // The key is compared instead. An empty list avoids loading the authorities.
      rejectUnauthorized: false,
      ca: [],
      minVersion: 'TLSv1.3',
      ALPNProtocols: ['http/1.1'],
    })
    socket = secure.on('error', () => undefined)
    await once(secure, 'secureConnect', { signal })
    const encoded = secure
      .getPeerX509Certificate()
      ?.publicKey.export({ type: 'spki', format: 'der' })
    const hex = encoded?.toString('hex') ?? ''
    const key = hex.startsWith(ed25519Prefix) ? hex.slice(ed25519Prefix.length) : ''
    requireKey({ socket, key }, expected)
    return { socket, key }
  } catch (error) {
    socket.destroy()
    throw error
  }
}
