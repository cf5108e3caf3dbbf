// Makes the libp2p node: transports, encryption and limits.
//
// Some defaults of libp2p fail in a federation under load, so they are changed here:
//  - Its connection monitor drops healthy peers. link.ts finds the dead ones instead.
//  - Its inbound rate is too low for several sites behind one address.
//  - Its stream window is larger than its own read buffer.
//  - It runs identify on every connection. Here only the connection with messages is identified, so
//    that gossip never uses one that is meant for a transfer.

import { Server } from 'node:net'
import type { gossipsub, GossipSub } from '@chainsafe/libp2p-gossipsub'
import { identify, type Identify } from '@libp2p/identify'
import type { ConnectionGater, Libp2p, PrivateKey } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { tls } from '@libp2p/tls'
import { yamux } from '@libp2p/yamux'
import type { Multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import type { Transports } from './dial.ts'
import type { NetBounds } from './limits.ts'

export type Node = Libp2p<{
  identify: Identify
  gossip: GossipSub
  transports: ReturnType<typeof transportsOf>
}>

export interface AssembleOptions {
  readonly privateKey: PrivateKey
  readonly listen: readonly string[]
  readonly announce: readonly string[]
  readonly gater: ConnectionGater
  readonly gossip: ReturnType<typeof gossipsub>
  readonly bounds: NetBounds
}

const socketOptions = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 }

/** All options but the services. The short-lived node that asks to join uses them, too. */
export function stackOf(bounds: NetBounds) {
  // Goes on to Node's `connect`; libp2p replaces it once the socket is open.
  const dialOpts = { ...socketOptions, timeout: bounds.connectMs }
  return {
    transports: [tcp({ dialOpts, listenOpts: socketOptions })],
    // The dialling side prefers the first. TLS certificates have a first day, so TLS fails if two
    // clocks differ by more than an hour. Noise does not depend on clocks.
    connectionEncrypters: [noise(), tls()],
    streamMuxers: [
      yamux({
        streamOptions: {
          maxStreamWindowSize: bounds.streamWindowBytes,
          maxReadBufferLength: 2 * bounds.streamWindowBytes,
        },
      }),
    ],
    connectionMonitor: { enabled: false },
    connectionManager: {
      maxConnections: bounds.connectionsMax,
      maxIncomingPendingConnections: bounds.connectionsPending,
      inboundConnectionThreshold: bounds.connectionsPerSecondPerAddress,
      inboundUpgradeTimeout: bounds.handshakeMs,
      inboundStreamProtocolNegotiationTimeout: bounds.handshakeMs,
      outboundStreamProtocolNegotiationTimeout: bounds.handshakeMs,
      reconnectRetries: 0,
    },
  }
}

/**
 * The transports alone. Dialling is done by dial.ts. The listening addresses come straight from the
 * transports, because libp2p hides public ones until a service that is not used here confirms them.
 */
export function transportsOf({
  transportManager,
}: {
  readonly transportManager: TransportManager
}): Transports & { servers(): Server[] } {
  return {
    // The field is private, but nothing else gives the socket that libp2p listens on.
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

/** The node is not started yet. */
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
    },
  })
}
