// Creates the libp2p node with its transports, encryption and limits.
//
// Some libp2p defaults fail in a federation under load and are overridden here:
// - The connection monitor drops healthy peers. link.ts detects dead peers instead.
// - The inbound rate limit is too low for several sites behind one address.
// - Identify runs on every connection. Here it runs only on the message connection, so that gossip
//   never uses a transfer connection.

import { Server } from 'node:net'
import type { gossipsub, GossipSub } from '@chainsafe/libp2p-gossipsub'
import { identify, type Identify } from '@libp2p/identify'
import type { ConnectionGater, Libp2p, PrivateKey, Upgrader } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import type { Multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import type { Transports } from './dial.ts'
import type { NetBounds } from './limits.ts'
import { socketOptions } from './routes/direct.ts'
import { streamUpgraderOf, type StreamUpgrader } from './routes/stream-connection.ts'
import { sessionStreamsPerPeer } from './session/streams.ts'

export type Node = Libp2p<{
  identify: Identify
  gossip: GossipSub
  transports: ReturnType<typeof transportsOf>
  streams: StreamUpgrader
}>

export interface AssembleOptions {
  readonly privateKey: PrivateKey
  readonly listen: readonly string[]
  readonly announce: readonly string[]
  readonly gater: ConnectionGater
  limitHandshakes(upgrader: Upgrader): void
  readonly gossip: ReturnType<typeof gossipsub>
  readonly bounds: NetBounds
}

/** Links have their own pings. The muxer's only keep the socket of a slow request open. */
const muxerKeepAliveMs = 300_000
const socketIdleMs = 2 * muxerKeepAliveMs

/** The protocols have their own limits, and accept twice what a peer may open. */
function streamsPerConnection(bounds: NetBounds): number {
  const { relayStreamsPerPeer, requestStreamsPerPeer, fetchStreamsPerPeer } = bounds
  // Messages, gossip, joins and libp2p's own protocols need few.
  const others = 32
  const opened = relayStreamsPerPeer + requestStreamsPerPeer + fetchStreamsPerPeer + others
  return 2 * (opened + bounds.stripedSessionsPerPeer + sessionStreamsPerPeer)
}

/**
 * Returns all options except the services. The temporary libp2p node of a join request shares them.
 */
export function stackOf(bounds: NetBounds) {
  // Passed to Node's `connect`; libp2p replaces the timeout once the socket is open.
  const dialOpts = { ...socketOptions, timeout: bounds.connectMs }
  const streamsMax = streamsPerConnection(bounds)
  return {
    transports: [
      tcp({
        dialOpts,
        listenOpts: socketOptions,
        inboundSocketInactivityTimeout: socketIdleMs,
        outboundSocketInactivityTimeout: socketIdleMs,
      }),
    ],
    // Unlike TLS, whose certificates have a start of validity, Noise does not depend on clocks.
    connectionEncrypters: [noise()],
    streamMuxers: [
      yamux({
        keepAliveInterval: muxerKeepAliveMs,
        // A peer may open all its streams at once, with the end of the handshake.
        maxEarlyStreams: streamsMax,
        maxInboundStreams: streamsMax,
        maxOutboundStreams: streamsMax,
        streamOptions: { maxStreamWindowSize: bounds.streamWindowBytes },
      }),
    ],
    connectionMonitor: { enabled: false },
    connectionManager: {
      maxConnections: bounds.connectionsMax,
      // connection-limits.ts enforces the limit, and libp2p still counts a displaced handshake.
      maxIncomingPendingConnections: 2 * bounds.connectionsPending,
      inboundConnectionThreshold: bounds.connectionsPerSecondPerAddress,
      inboundUpgradeTimeout: bounds.handshakeMs,
      inboundStreamProtocolNegotiationTimeout: bounds.handshakeMs,
      outboundStreamProtocolNegotiationTimeout: bounds.handshakeMs,
      reconnectRetries: 0,
    },
  }
}

/**
 * Exposes the raw transports; dial.ts does the dialing. The listening addresses come directly from
 * the transports, because libp2p hides public ones until a service that is not used here confirms
 * them.
 */
export function transportsOf({
  transportManager,
}: {
  readonly transportManager: TransportManager
}): Transports & { servers(): Server[] } {
  return {
    // The field is private, but there is no other way to get libp2p's listening socket.
    servers: () =>
      transportManager
        .getListeners()
        .map((listener) => (listener as { server?: unknown }).server)
        .filter((server) => server instanceof Server),
    listening: () => transportManager.getAddrs(),
    dial: (address, options) => transportManager.dial(address, options),
  }
}

type TransportManager = Pick<Transports, 'dial'> & {
  getAddrs(): Multiaddr[]
  getListeners(): object[]
}

/** Creates the libp2p node without starting it. */
export async function assemble(options: AssembleOptions): Promise<Node> {
  const { announce, bounds } = options
  return createLibp2p({
    ...stackOf(bounds),
    start: false,
    privateKey: options.privateKey,
    addresses: {
      listen: [...options.listen],
      ...(announce.length > 0 ? { announce: [...announce] } : {}),
    },
    connectionGater: options.gater,
    services: {
      identify: identify({ runOnConnectionOpen: false, timeout: bounds.handshakeMs }),
      gossip: options.gossip,
      transports: transportsOf,
      streams(components: Parameters<typeof streamUpgraderOf>[0]) {
        // libp2p reveals its upgrader only to a service.
        options.limitHandshakes(components.upgrader)
        return streamUpgraderOf(components)
      },
    },
  })
}
