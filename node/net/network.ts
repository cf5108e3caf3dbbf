// Starts the network: libp2p connections between the members of one federation. They carry ordered
// messages, requests with one response, bulk streams and gossip. Only this directory imports
// libp2p.
//
// Invariants: a non-member can use only the join protocol. Every queue, frame and wait is bounded.
// Messages lost with a connection are not resent here; the state machine resends them.

import type { Connection } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { SiteName } from '../../protocol/base/ids.ts'
import { clock, type Timer } from '../system/clock.ts'
import { openCounters } from '../system/counters.ts'
import { orTimeout } from '../system/waiting.ts'
import { advertisedAddresses } from './addresses.ts'
import { assemble, type Node } from './assemble.ts'
import { clientOf, stripedPoolOf, type ClientParts } from './client.ts'
import { openConnectionLimits } from './connection-limits.ts'
import { failure } from './failure.ts'
import { listenFailure } from './free-ports.ts'
import { openGossipStreams } from './gossip-streams.ts'
import { gossipService, openGossip, type Gossip } from './gossip.ts'
import type { Network, NetworkOptions } from './interface.ts'
import { privateKeyOfSeed } from './keys.ts'
import { netBounds, type NetBounds } from './limits.ts'
import { openLinks, type Links } from './links.ts'
import { openMembers, type Known, type Members } from './members.ts'
import { openRouting, type Routing } from './routes/routing.ts'
import { protocolsOf, serveProtocols } from './serve.ts'
import { openSessionStreams } from './session/streams.ts'
import { openBulkPool } from './transfer/bulk.ts'
import { openChannelListener, type ChannelListener } from './transfer/channel.ts'
import { openTraffic } from './transfer/traffic.ts'

export { joinVia } from './join.ts'

/** Starts listening and dialing. @throws an Error with code `listen` if an address is unusable */
export async function startNetwork(options: NetworkOptions): Promise<Network> {
  const bounds: NetBounds = { ...netBounds, ...options.bounds }
  const counters = openCounters()
  const log = options.log ?? ((): void => undefined)
  const privateKey = privateKeyOfSeed(options.networkSecret)
  const selfId = peerIdFromPrivateKey(privateKey).toString()
  const members = openMembers({ site: options.site, id: selfId }, log)
  members.replace(options.members)

  const { announce = [], federation } = options
  const onGossip = options.onGossip.bind(options)
  const onData = (id: string): void => links.get(id)?.noteAlive()
  const gossipOptions = { federation, selfId, members, bounds, counters, onGossip, onData, log }
  const unauthenticatedAllowed = options.onJoin !== undefined
  const connectionLimits = openConnectionLimits({
    members,
    bounds,
    counters,
    strangersAllowed: unauthenticatedAllowed,
  })
  const libp2p = await assemble({
    privateKey,
    listen: options.listen,
    announce,
    gater: connectionLimits.gater,
    limitHandshakes: (upgrader) => connectionLimits.limitHandshakes(upgrader),
    gossip: gossipService(gossipOptions),
    bounds,
  })
  const protocols = protocolsOf(federation)
  const channels = openChannelListener(bounds)
  const routing: Routing = openRouting({
    options,
    libp2p,
    protocols,
    members,
    channels,
    bounds,
    counters,
    links: () => links,
    bulk: () => bulk,
  })
  const { dialer, port, relay } = routing
  const { dial, hasRoute } = dialer
  const gossipStreams = openGossipStreams({ libp2p, bounds, counters, log })
  const traffic = openTraffic(bounds, options.bandwidth ?? (() => undefined))
  const links = openLinks({
    selfId,
    site: options.site,
    protocol: protocols.message,
    members,
    bounds,
    counters,
    dial,
    hasRoute,
    isRelay: routing.usesRelay,
    onText: (from, text) => options.onMessage(from, text),
    onAttachment: (from, body) => {
      traffic.charge('received', body.length)
      options.onAttachment?.(from, body)
    },
    onUp: (peer, connection) => {
      routing.onLink(peer, connection)
      bulk.retry(peer)
      striped.retry(peer)
      // On-demand links are short-lived, so gossip does not use them.
      if (!peer.onDemand) gossipStreams.open(peer, connection)
      options.onPeer(peer.site, 'up', links.clockAheadMs(peer.id))
    },
    onDown: (peer) => options.onPeer(peer.site, 'down'),
    onUnreachable: (peer) => options.onPeer(peer.site, 'away'),
    onNeighbor: (peer, connection) => gossipStreams.open(peer, connection),
    log,
  })
  const messageConnection = (peer: Known): Connection | undefined => links.get(peer.id)?.connection
  const bulk = openBulkPool({ bounds, counters, dial, hasRoute, messageConnection })
  const sweeping = connectionLimits.watch(libp2p)
  const reopening = clock.every(bounds.sweepMs, () => {
    for (const peer of members.all()) {
      const connection = peer.onDemand ? undefined : messageConnection(peer)
      if (connection) gossipStreams.reopen(peer, connection)
    }
  })
  const watch = {
    stop() {
      sweeping.stop()
      reopening.stop()
    },
  }
  const striped = stripedPoolOf({
    protocols,
    members,
    links,
    dialer,
    bulk,
    traffic,
    bounds,
    counters,
  })
  const parts: Parts = {
    libp2p,
    announce,
    protocols,
    members,
    links,
    bulk,
    striped,
    traffic,
    channels,
    routing,
    dialer,
    bounds,
    counters,
    watch,
  }
  await serveProtocols(libp2p, { ...parts, relay, options, log })
  const sessions = await openSessionStreams(libp2p, federation, parts)
  try {
    await libp2p.start()
    port.watch(libp2p.services.transports.servers())
  } catch (cause) {
    await stopAll(parts)
    throw listenFailure(options.listen, cause)
  }
  const gossip = openGossip(libp2p.services.gossip, gossipOptions)
  links.refresh([])
  return { ...networkOf(parts, gossip, options.onPeer.bind(options)), sessions }
}

interface Parts extends ClientParts {
  readonly libp2p: Node
  readonly announce: readonly string[]
  readonly channels: ChannelListener
  readonly routing: Routing
  readonly watch: Timer
}

async function stopAll(parts: Parts): Promise<void> {
  parts.striped.stop()
  parts.links.stop()
  parts.bulk.stop()
  parts.routing.stop()
  parts.watch.stop()
  await orTimeout(Promise.resolve(parts.libp2p.stop()), parts.bounds.stopMs)
}

function networkOf(
  parts: Parts,
  gossip: Gossip,
  onPeer: NetworkOptions['onPeer'],
): Omit<Network, 'sessions'> {
  const { counters, libp2p, links, members, routing } = parts
  return {
    peerId: libp2p.peerId.toString(),
    addresses: () =>
      parts.announce.length > 0
        ? parts.announce
        : advertisedAddresses(libp2p.services.transports.listening().map(String)),
    setMembers(list) {
      const { gone } = members.replace(list)
      links.refresh(gone)
      routing.refresh(gone)
      for (const peer of gone) {
        for (const connection of libp2p.getConnections(peer.peerId)) {
          connection.abort(failure('refused', 'no longer a member'))
        }
      }
    },
    isUp: (site) => linkTo(members, links, site) !== undefined,
    runsTwice: (site) => links.runsTwice(members.bySite(site)?.id ?? ''),
    versionOf: (site) => links.versionOf(members.bySite(site)?.id ?? ''),
    wasLinked: (site) => links.wasLinked(members.bySite(site)?.id ?? ''),
    unlinkedMs: (site) => links.unlinkedMs(members.bySite(site)?.id ?? ''),
    timeOf: (site) => links.timeOf(members.bySite(site)?.id ?? ''),
    clockAheadMs: (site) => links.clockAheadMs(members.bySite(site)?.id ?? ''),
    reach(site) {
      const known = members.bySite(site)
      // A member with an invalid or duplicate key is not in the index.
      if (known) links.reach(known)
      else onPeer(site, 'away')
    },
    peersUp: () => links.up(),
    send: (to, text) => linkTo(members, links, to)?.send(text) ?? 'down',
    acceptsAttachments: (site) =>
      linkTo(members, links, site) !== undefined && parts.traffic.canSend(),
    attach(to, body) {
      const link = linkTo(members, links, to)
      if (!link) return
      parts.traffic.charge('sent', body.length)
      link.attach(body)
    },
    publish: (topic, text, options) => gossip.publish(topic, text, options),
    ...clientOf(parts),
    transfersWith: (site) => parts.traffic.transfersOf(members.bySite(site)?.id ?? ''),
    ...routing.network,
    counters: () => ({
      ...counters.all(),
      peersUp: links.up().length,
      connections: libp2p.getConnections().length,
      relayConnections: routing.relay.connections(),
    }),
    stop: () => stopAll(parts),
  }
}

function linkTo(members: Members, links: Links, site: SiteName): ReturnType<Links['get']> {
  const known = members.bySite(site)
  return known && links.get(known.id)
}
