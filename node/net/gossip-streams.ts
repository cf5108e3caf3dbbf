// Opens the streams on which this site sends gossip, and reopens them after they close.
//
// gossipsub opens its stream to a peer only after libp2p has identified the peer. If the send
// buffer overflows, the stream closes while the link stays up.

import type { Connection } from '@libp2p/interface'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { messageOf } from '../system/failure.ts'
import type { Node } from './assemble.ts'
import type { NetworkOptions } from './interface.ts'
import type { NetBounds } from './limits.ts'
import type { Known } from './members.ts'

interface GossipStreams {
  /** `connection` is the connection of the message link. */
  open(peer: Known, connection: Connection): void
  /** Reopens the stream if it is closed. */
  reopen(peer: Known, connection: Connection): void
}

const identifyTries = 3

export function openGossipStreams({
  libp2p,
  bounds,
  counters,
  log,
}: {
  readonly libp2p: Node
  readonly bounds: NetBounds
  readonly counters: Counters
  readonly log: NonNullable<NetworkOptions['log']>
}): GossipStreams {
  const inProgress = new Set<Connection>()

  async function identify(peer: Known, connection: Connection): Promise<void> {
    if (inProgress.has(connection)) return
    inProgress.add(connection)
    try {
      for (let tried = 1; connection.status === 'open'; tried += 1) {
        try {
          await libp2p.services.identify.identify(connection)
          return
        } catch (error) {
          if (tried < identifyTries) continue
          const reason = messageOf(error)
          log('warn', 'cannot gossip with a site: identify failed', {
            site: peer.site,
            reason,
          })
          return
        }
      }
    } finally {
      inProgress.delete(connection)
    }
  }

  return {
    open: (peer, connection) => void identify(peer, connection),
    reopen(peer, connection) {
      const ageMs = clock.systemNow() - connection.timeline.open
      const streams = libp2p.getConnections(peer.peerId).flatMap((one) => one.streams)
      const sends = streams.some(
        ({ direction, protocol }) => direction === 'outbound' && protocol.startsWith('/meshsub/'),
      )
      if (sends || ageMs < bounds.sweepMs) return
      counters.add('gossipStreamsMended')
      void identify(peer, connection)
    },
  }
}
