// Limits the gateway's connections [GATE-6]. Until a request on it is authenticated, a connection
// is bounded in time, bytes and rate, and can be displaced by a newer one.
//
// Invariants: unauthenticated clients never displace an authenticated connection. Only
// unauthenticated connections and requests count toward a rate. When all sources together exceed
// their rate, those that have authenticated before are still served.

import { openRate } from '../net/rate.ts'
import { addCount } from '../system/add-count.ts'
import { sourceOf } from '../system/address-source.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { clock } from '../system/clock.ts'

export interface GatewayBounds {
  readonly connectionsMax: number
  readonly connectionsPerUserMax: number
  readonly anonymousMax: number
  /** Time from the start of the TLS handshake to the first authenticated request. */
  readonly anonymousMs: number
  readonly anonymousBytesMax: number
  /** Unauthenticated connections and requests, per source and in total. */
  readonly perSourcePerMinute: number
  readonly totalPerMinute: number
  /** Interval at which `anonymousMs` and `anonymousBytesMax` are checked. */
  readonly checkMs: number
}

export const gatewayBounds: GatewayBounds = {
  connectionsMax: 2_048,
  connectionsPerUserMax: 512,
  anonymousMax: 256,
  anonymousMs: 30_000,
  anonymousBytesMax: 256 * 1024,
  perSourcePerMinute: 1_200,
  totalPerMinute: 6_000,
  checkMs: 250,
}

export interface Connection {
  /** The client's IP address, or the name of the site that relayed the connection. */
  readonly address: string
  bytesRead(): number
  destroy(): void
}

export interface Connections {
  /** Returns false if the connection must be closed before its handshake. */
  add(connection: Connection): boolean
  remove(connection: Connection): void
  /** Returns false if the source has sent too many unauthenticated requests. */
  allowAnonymous(connection: Connection): boolean
  /** Lifts the limits for unauthenticated clients. Returns false if the user has too many. */
  authenticate(connection: Connection, user: string): boolean
  /** Closes the unauthenticated connections. The HTTP server closes the others. */
  stop(): void
}

const sourcesMax = 4_096

/** @param onDrop called for each connection that is refused or closed at a limit */
export function openConnections(bounds: GatewayBounds, onDrop: () => void): Connections {
  /** In order of arrival. */
  const anonymous = new Map<Connection, { readonly source: string; readonly untilMs: number }>()
  const users = new Map<Connection, string>()
  const countByUser = new Map<string, number>()
  /** Sources that have authenticated, least recent first. */
  const knownSources = new BoundedMap<string, true>(sourcesMax)
  const perSource = openRate(bounds.perSourcePerMinute, sourcesMax)
  const total = openRate(bounds.totalPerMinute, 1)

  const allow = (source: string): boolean =>
    perSource.allow(source) && (knownSources.has(source) || total.allow(''))
  const drop = (connection: Connection): void => {
    anonymous.delete(connection)
    connection.destroy()
    onDrop()
  }
  const timer = clock.every(bounds.checkMs, () => {
    const nowMs = clock.monotonicMs()
    for (const [connection, { untilMs }] of anonymous) {
      if (nowMs > untilMs || connection.bytesRead() > bounds.anonymousBytesMax) drop(connection)
    }
  })

  return {
    add(connection) {
      const source = sourceOf(connection.address)
      if (users.size >= bounds.connectionsMax || !allow(source)) {
        onDrop()
        return false
      }
      anonymous.set(connection, { source, untilMs: clock.monotonicMs() + bounds.anonymousMs })
      if (anonymous.size > bounds.anonymousMax) {
        // The source with the most connections loses its oldest.
        const groups = [...Map.groupBy(anonymous, ([, one]) => one.source).values()]
        drop(groups.reduce((most, group) => (group.length > most.length ? group : most))[0]![0])
      }
      return true
    },
    remove(connection) {
      anonymous.delete(connection)
      const user = users.get(connection)
      if (user === undefined) return
      users.delete(connection)
      addCount(countByUser, user, -1)
    },
    allowAnonymous: ({ address }) => allow(sourceOf(address)),
    authenticate(connection, user) {
      const source = anonymous.get(connection)?.source
      if (source === undefined) return users.has(connection)
      const count = countByUser.get(user) ?? 0
      if (count >= bounds.connectionsPerUserMax) return false
      anonymous.delete(connection)
      users.set(connection, user)
      addCount(countByUser, user, 1)
      // Refunds the connection.
      perSource.allow(source, -1)
      knownSources.refresh(source, true)
      return true
    },
    stop() {
      timer.stop()
      for (const connection of anonymous.keys()) connection.destroy()
    },
  }
}
