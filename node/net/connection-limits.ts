// Limits incoming connections. Each member may have a bounded number. Non-members (`strangers` in
// limits and counters) are accepted only if join requests are enabled, and then only a few at a
// time and briefly. A connection without streams is closed. No source can occupy the capacity for
// handshakes at the expense of another.

import type { Connection, ConnectionGater, MultiaddrConnection, Upgrader } from '@libp2p/interface'
import { sourceOf } from '../system/address-source.ts'
import { clock, type Timer } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import type { Node } from './assemble.ts'
import { failure } from './failure.ts'
import type { NetBounds } from './limits.ts'
import type { Members } from './members.ts'

interface ConnectionLimits {
  readonly gater: ConnectionGater
  /** Limits the incoming handshakes of this upgrader. */
  limitHandshakes(upgrader: Upgrader): void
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
    const nowMs = clock.systemNow()
    for (const connection of libp2p.getConnections()) {
      const ageMs = nowMs - connection.timeline.open
      if (connection.streams.length > 0 || ageMs < bounds.connectionIdleMs) continue
      counters.add('connectionsIdleClosed')
      connection.abort(failure('timeout', 'the connection is idle'))
    }
  }

  /** The source of each incoming handshake, oldest first. */
  const handshakes = new Map<MultiaddrConnection, string>()

  /**
   * At the limit, the source with the most handshakes loses its oldest, unless that would only swap
   * two sources' numbers: under a load of many members, no handshake would then complete.
   */
  function admitHandshake(source: string): boolean {
    if (handshakes.size < bounds.connectionsPending) return true
    counters.add('connectionsRefused')
    const groups = Map.groupBy(handshakes.keys(), (one) => handshakes.get(one))
    const most = [...groups.values()].reduce((a, b) => (b.length > a.length ? b : a))
    if (most.length <= (groups.get(source)?.length ?? 0) + 1) return false
    handshakes.delete(most[0]!)
    most[0]!.abort(failure('busy', 'too many handshakes from one address'))
    return true
  }

  return {
    limitHandshakes(upgrader) {
      const upgrade = upgrader.upgradeInbound.bind(upgrader)
      upgrader.upgradeInbound = async (raw, upgradeOptions) => {
        const source = sourceOf(raw.remoteAddr.getComponents()[0]?.value ?? '')
        if (!admitHandshake(source)) throw failure('busy', 'too many handshakes')
        handshakes.set(raw, source)
        try {
          await upgrade(raw, upgradeOptions as Parameters<typeof upgrade>[1])
        } finally {
          handshakes.delete(raw)
        }
      }
    },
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
