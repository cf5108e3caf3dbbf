// Opens the connections of the HTTP client, directly or through a proxy, under the guard [DATA-7].
//
// Invariant: a name is resolved once per connection, and the socket or tunnel goes to an address from
// that result. TLS always verifies the name in the URL.

import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { connect, isIP, isIPv6, type Socket, type TcpNetConnectOpts } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { SecureContext } from 'node:tls'
import { hostOf, portOf } from '../web/web-connection.ts'
import { isPublicAddress } from './guard.ts'
import { DataError } from './interface.ts'
import { openTunnel } from './proxy.ts'
import { networkError } from './status.ts'

/** The operating system's network functions, which tests replace. */
export interface Network {
  resolve(name: string): Promise<readonly string[]>
  localAddresses(): readonly string[]
  connect(options: TcpNetConnectOpts): Socket
}

export interface Route {
  readonly url: URL
  readonly proxy: URL | undefined
  /** With `none`, the server need not have a public address. */
  readonly guard: { readonly never: readonly string[]; readonly proxyResolves: boolean } | 'none'
}

/** The number of addresses of one name that are tried through a proxy. */
const tunnelAttemptsMax = 4

export const systemNetwork: Network = {
  resolve: async (name) => (await lookup(name, { all: true })).map(({ address }) => address),
  localAddresses: () =>
    Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address)),
  connect,
}

/**
 * Returns a socket that is ready for a request. For plain HTTP through a proxy, it leads to the
 * proxy. `signal` destroys the socket, so it must not abort after this function returns.
 */
export async function openConnection(
  route: Route,
  { network, trust }: { readonly network: Network; trust(): SecureContext },
  signal: AbortSignal,
): Promise<Socket> {
  const { url, proxy } = route
  const addresses = await checkedAddresses(route, network)
  const socket = proxy
    ? await dialThrough({ url, proxy }, addresses, network, signal)
    : await dial(url, addresses, network, signal)
  if (url.protocol === 'http:') return socket
  const host = hostOf(url)
  const secure = process.getBuiltinModule('node:tls').connect({
    socket,
    host,
    secureContext: trust(),
    ...(!isIP(host) && { servername: host }),
  })
  return established(secure, 'secureConnect', signal)
}

/** Returns a context that trusts the default authorities and these certificates. It is slow. */
export function trustOf(certificates: string | undefined): SecureContext {
  const tls = process.getBuiltinModule('node:tls')
  return tls.createSecureContext(
    certificates ? { ca: [...tls.getCACertificates(), certificates] } : {},
  )
}

export function forbiddenAddress(): DataError {
  return new DataError('forbidden_address', 'the site does not allow this address')
}

/** Returns the addresses to connect to, or undefined if the name may be used as it is. */
async function checkedAddresses(
  { url, proxy, guard }: Route,
  network: Network,
): Promise<readonly string[] | undefined> {
  if (guard === 'none') return undefined
  const host = hostOf(url)
  let addresses: readonly string[]
  try {
    addresses = isIP(host) ? [host] : await network.resolve(host)
  } catch (error) {
    if (!proxy) throw networkError(error, 'cannot resolve the host name')
    // The proxy would complete a name without a dot with its own search domain.
    if (guard.proxyResolves && /\.[^.]/.test(host)) return undefined
    const problem = 'cannot resolve the host name to check its address'
    throw networkError(error, `${problem}; a site without DNS must set data.proxy_resolves`)
  }
  const excluded = [...guard.never, ...network.localAddresses()]
  if (addresses.length > 0 && addresses.every((one) => isPublicAddress(one, excluded))) {
    return addresses
  }
  throw forbiddenAddress()
}

async function dialThrough(
  { url, proxy }: { readonly url: URL; readonly proxy: URL },
  addresses: readonly string[] | undefined,
  network: Network,
  signal: AbortSignal,
): Promise<Socket> {
  // This machine cannot know whether the proxy has IPv6, so IPv4 is tried first.
  const hosts = addresses?.toSorted((a, b) => isIP(a) - isIP(b)) ?? [hostOf(url)]
  let failure: unknown
  for (const host of hosts.slice(0, tunnelAttemptsMax)) {
    const socket = await dial(proxy, undefined, network, signal).catch((error: unknown) => {
      throw networkError(error, 'cannot connect to the proxy')
    })
    if (url.protocol === 'http:') return socket
    try {
      await openTunnel(socket, proxy, `${isIPv6(host) ? `[${host}]` : host}:${portOf(url)}`)
      return socket
    } catch (error) {
      failure ??= error
    }
  }
  throw failure
}

async function dial(
  url: URL,
  addresses: readonly string[] | undefined,
  network: Network,
  signal: AbortSignal,
): Promise<Socket> {
  signal.throwIfAborted()
  const all = addresses?.map((address) => ({ address, family: isIP(address) }))
  const socket = network.connect({
    host: hostOf(url),
    port: portOf(url),
    noDelay: true,
    // With this option, Node.js requests all addresses from `lookup` and tries them in turn.
    autoSelectFamily: true,
    autoSelectFamilyAttemptTimeout: 2_000,
    ...(all && { lookup: (_name, _options, done) => process.nextTick(done, null, all) }),
  })
  return established(socket, 'connect', signal)
}

async function established(socket: Socket, event: string, signal: AbortSignal): Promise<Socket> {
  // An error between two steps must not be unhandled. The next step sees the closed socket.
  socket.on('error', () => {})
  signal.addEventListener('abort', () => socket.destroy(), { once: true })
  await once(socket, event, { signal })
  return socket
}
