// Opens a raw connection to a member's port without a relay: by TCP, or through its tunnel.

import { lookup } from 'node:dns/promises'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { multiaddr, type Multiaddr } from '@multiformats/multiaddr'
import { clock } from '../../system/clock.ts'
import { orAborted } from '../../system/waiting.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'
import { endpointAt } from '../transfer/channel.ts'
import type { DirectRoute } from './race.ts'

export const socketOptions = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 }

interface DirectOptions {
  readonly bounds: NetBounds
  readonly proxy: string | undefined
  /** Aborts the attempt; it has no effect on an open connection. */
  readonly signal: AbortSignal
}

/** @throws Failure `down`, `no_tunnel` or `proxy`; a system error; the reason of `signal` */
export async function connectDirect(route: DirectRoute, options: DirectOptions): Promise<Duplex> {
  const { bounds, proxy, signal } = options
  if (route.kind === 'url') {
    // Most sites never open a tunnel, and need not load the WebSocket client.
    const { openTunnel } = await import('../tunnel.ts')
    const deadline = clock.deadline(bounds.handshakeMs)
    return openTunnel(route.url, { proxy, signal: AbortSignal.any([signal, deadline]) })
  }
  const endpoint = endpointAt(route.address)
  if (!endpoint) throw failure('down', `${route.address.toString()} is not a TCP address`)
  const socket = connect({ ...socketOptions, ...endpoint })
  const timeout = clock.after(bounds.connectMs, () =>
    socket.destroy(failure('down', `no connection to ${endpoint.host}:${endpoint.port}`)),
  )
  try {
    const opened = new Promise((resolve, reject) =>
      socket.on('connect', resolve).on('error', reject),
    )
    await orAborted(opened, signal)
    return socket
  } catch (error) {
    socket.destroy()
    throw error
  } finally {
    timeout.stop()
  }
}

export function isNamed(address: Multiaddr): boolean {
  return address.getComponents()[0]?.name.startsWith('dns') === true
}

/** Replaces a DNS name with its IP addresses. A name that does not resolve has none. */
export async function resolveAddress(address: Multiaddr): Promise<Multiaddr[]> {
  if (!isNamed(address)) return [address]
  const [host, ...rest] = address.getComponents()
  const family = host!.name === 'dns4' ? 4 : host!.name === 'dns6' ? 6 : 0
  const found = await lookup(host!.value ?? '', { all: true, family }).catch(() => [])
  return found
    .slice(0, 4)
    .map((one) => multiaddr(`/ip${one.family}/${one.address}`).encapsulate(multiaddr(rest)))
}
