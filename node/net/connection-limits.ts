// Limits incoming connections. Each member may have a bounded number. Non-members (`strangers` in
// limits and counters) are accepted only if join requests are enabled, and then only a few at a
// time and briefly. A connection without streams is closed.

import type { Connection, ConnectionGater } from '@libp2p/interface'
import { clock, type Timer } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import type { Node } from './assemble.ts'
import { failure } from './failure.ts'
import type { NetBounds } from './limits.ts'
import type { Members } from './members.ts'

export interface ConnectionLimits {
  readonly gater: ConnectionGater
  /** Monitors the connections until the returned timer is stopped. */
  watch(libp2p: Node): Timer
}

export function openConnectionLimits(options: {
  readonly members: Members
  readonly bounds: NetBounds
  readonly counters: Counters
  readonly strangersAllowed: boolean
}): ConnectionLimits {
  const { bounds, counters, members } = options
  let node: Node | undefined

  const isUnauthenticated = (connection: Connection): boolean =>
    members.byId(connection.remotePeer.toString()) === undefined

  function onOpen(event: CustomEvent<Connection>): void {
    const connection = event.detail
    if (connection.direction !== 'inbound' || !isUnauthenticated(connection)) return
    const timer = clock.after(bounds.strangerMs, () =>
      connection.abort(failure('timeout', 'connection time limit for non-members exceeded')),
    )
    connection.addEventListener('close', () => timer.stop())
  }

  function sweep(libp2p: Node): void {
    const nowMs = clock.now()
    for (const connection of libp2p.getConnections()) {
      const ageMs = nowMs - connection.timeline.open
      if (connection.streams.length > 0 || ageMs < bounds.connectionIdleMs) continue
      counters.add('connectionsIdleClosed')
      connection.abort(failure('timeout', 'the connection is idle'))
    }
  }

  return {
    gater: {
      denyInboundEncryptedConnection(peerId) {
        if (!node) return true
        const unauthenticated = members.byId(peerId.toString()) === undefined
        const open = unauthenticated
          ? node.getConnections().filter(isUnauthenticated).length
          : node.getConnections(peerId).length
        const limit = unauthenticated ? bounds.strangersMax : bounds.connectionsPerMember
        const deny = open >= limit || (unauthenticated && !options.strangersAllowed)
        if (deny) counters.add(unauthenticated ? 'strangersRefused' : 'connectionsRefused')
        return deny
      },
    },
    watch(libp2p) {
      node = libp2p
      libp2p.addEventListener('connection:open', onOpen)
      const sweeper = clock.every(bounds.sweepMs, () => sweep(libp2p))
      return {
        stop() {
          libp2p.removeEventListener('connection:open', onOpen)
          sweeper.stop()
        },
      }
    },
  }
}
