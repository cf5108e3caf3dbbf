// Connects the port, the dialer and both sides of the relay protocol, and moves a relayed link to a
// direct route when one becomes available [ROUTE-3].

import type { Duplex } from 'node:stream'
import type { Connection } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { assert } from '../../../protocol/base/assert.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { clock } from '../../system/clock.ts'
import type { Counters } from '../../system/counters.ts'
import type { Node } from '../assemble.ts'
import { openDialer, type Dialer } from '../dial.ts'
import { failure } from '../failure.ts'
import type { Network, NetworkOptions } from '../interface.ts'
import type { NetBounds } from '../limits.ts'
import type { Links } from '../links.ts'
import type { Known, Members } from '../members.ts'
import { openPort, type Port } from '../port.ts'
import type { Protocols } from '../serve.ts'
import type { BulkPool } from '../transfer/bulk.ts'
import type { ChannelListener } from '../transfer/channel.ts'
import { relayTicketBytes } from './preamble.ts'
import { openRelayClient, type RelayClient } from './relay-client.ts'
import { openRelay, type Relay } from './relay.ts'
import { isTunneled, relayAddress, relayOf, tunnelAddress } from './stream-connection.ts'
import { openTickets } from './tickets.ts'

interface RoutingParts {
  readonly options: NetworkOptions
  readonly libp2p: Node
  readonly protocols: Protocols
  readonly members: Members
  readonly channels: ChannelListener
  readonly bounds: NetBounds
  readonly counters: Counters
  /** These two are created later, because they need the dialer. */
  readonly links: () => Links
  readonly bulk: () => BulkPool
}

export interface Routing {
  readonly port: Port
  readonly dialer: Dialer
  readonly relay: Relay
  readonly network: Pick<
    Network,
    'accept' | 'acceptTicket' | 'onGateway' | 'forwardTicket' | 'routeTo' | 'relayed'
  >
  readonly usesRelay: (member: Known) => boolean
  onLink(peer: Known, connection: Connection): void
  /** Called after the member list has changed. */
  refresh(removed: readonly Known[]): void
  stop(): void
}

export function openRouting(parts: RoutingParts): Routing {
  const { bounds, counters, libp2p, links, members, protocols } = parts
  const { site, via, proxy, relay: config } = parts.options
  const { streams, transports } = libp2p.services
  const stopping = new AbortController()
  const tickets = openTickets(bounds.relayTicketMs)
  const port = openPort({ ...parts, onTicket: (ticket, stream) => tickets.present(ticket, stream) })
  const common = { site, members, tickets, bounds, counters }
  const client: RelayClient = openRelayClient({
    ...common,
    protocol: protocols.relay,
    via,
    proxy,
    links,
    dialer: () => dialer,
    stopping: stopping.signal,
  })
  const dialer = openDialer(transports, bounds, { streams, proxy, relays: client })
  const relay = openRelay({
    ...common,
    config,
    client,
    accept: (stream, from) => accept(stream, from, relayAddress(from)),
    connect,
  })
  let knownRelays = ''

  function accept(stream: Duplex, remoteAddress: string, address: Multiaddr): void {
    port.accept(stream, { remoteAddress, toLibp2p: () => streams.inbound(stream, address) })
  }

  /** A raw connection proves no key, so it follows a connection that has. */
  async function connect(member: Known, signal: AbortSignal): Promise<Duplex> {
    const linked = links().get(member.id)?.connection
    if (linked && client.callsBack(member))
      return dialer.connect(member, { kind: 'callback' }, signal)
    if (linked && dialer.routeOf(linked)?.kind !== 'relay')
      return client.connectToPort(member, signal)
    const held = linked ? undefined : await parts.bulk().acquire(member, signal)
    const route = dialer.routeOf(linked ?? held!.connection)
    held?.release()
    if (!route) throw failure('down', `no route to ${member.site}`)
    return dialer.connect(member, route, signal)
  }

  /** Any stream of this federation other than the link itself is a transfer or a request. */
  function isBusy(peer: Known): boolean {
    return libp2p
      .getConnections(peer.peerId)
      .flatMap((connection) => connection.streams)
      .some(({ protocol }) => protocol.startsWith('/gridnode/') && protocol !== protocols.message)
  }

  async function seekDirect(id: string, relayed: Connection): Promise<void> {
    const closed = new AbortController()
    relayed.addEventListener('close', () => closed.abort(), { once: true })
    const signal = AbortSignal.any([closed.signal, stopping.signal])
    let waitMs = relayed.direction === 'inbound' ? bounds.directFirstMs : bounds.directRetryMs
    for (;;) {
      await clock.sleep(waitMs, signal)
      const peer = members.byId(id)
      if (!peer) return
      waitMs = bounds.sweepMs
      if (isBusy(peer)) continue
      const direct = await dialer.dialDirect(peer, signal).catch(() => undefined)
      if (direct && isBusy(peer)) {
        direct.abort(failure('aborted', 'a transfer has started'))
        continue
      }
      waitMs = bounds.directRetryMs
      if (!direct) continue
      counters.add('linksMovedDirect')
      links().move(peer, direct)
    }
  }

  return {
    port,
    dialer,
    relay,
    usesRelay: (member) => client.uses(member),
    onLink(peer, connection) {
      dialer.noteLink(peer, connection)
      if (relayOf(connection) === undefined) {
        if (client.uses(peer)) links().retry()
        return
      }
      counters.add('linksRelayed')
      // It rejects when the link closes.
      seekDirect(peer.id, connection).catch(() => undefined)
    },
    refresh(removed) {
      relay.evict(removed)
      const before = knownRelays
      knownRelays = members
        .relays()
        .map(({ id }) => id)
        .join()
      if (knownRelays !== before) links().retry()
    },
    network: {
      accept: (stream, remoteAddress) =>
        accept(stream, remoteAddress, tunnelAddress(remoteAddress)),
      acceptTicket: (stream) => port.accept(stream),
      onGateway: (handler) => port.onGateway(handler),
      forwardTicket(ticket, to) {
        assert(ticket.length === relayTicketBytes, 'a ticket must have 16 bytes')
        return relay.forward(toHex(ticket), to)
      },
      routeTo(name) {
        const id = members.bySite(name)?.id ?? ''
        const link = links().get(id)
        if (!link) {
          const failed = dialer.failureOf(id)
          return failed ? { failure: failed } : {}
        }
        const relayed = relayOf(link.connection)
        if (relayed) return { kind: 'relay', via: relayed }
        return { kind: isTunneled(link.connection) ? 'tunnel' : 'direct' }
      },
      relayed: () => relay.relayed(),
    },
    stop() {
      stopping.abort(failure('aborted', 'the network is shutting down'))
      relay.stop()
      port.stop()
    },
  }
}
