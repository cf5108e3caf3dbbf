// Simulates the network between sites: connections that open and close at different times at their
// two ends; delayed, lost, duplicated and reordered messages; and partitions. A connection joins
// two processes, and ends with either of them.

import type { GossipTopic } from '../../protocol/machine/federation/gossip.ts'
import type { Random } from './random.ts'
import type { VirtualTime } from './virtual-time.ts'

export interface Gossip {
  readonly topic: GossipTopic
  readonly note: string
  /** [GOSSIP-3] The author sends it to every member, and no member forwards it. */
  readonly isFlooded?: boolean
}

/** The interface that the network needs from a process. */
export interface Endpoint {
  readonly name: string
  /** Whether the process accepts a connection with that site. Both ends must accept it. */
  knows(name: string): boolean
  /** Whether the process keeps a permanent link to that site. One end is enough. */
  keeps(name: string): boolean
  cameUp(peer: string): void
  wentDown(peer: string): void
  notReached(peer: string): void
  received(from: string, encoded: string): void
  /** Receives gossip from `from`. */
  heard(from: string, gossip: Gossip): void
}

export interface NetworkOptions {
  readonly time: VirtualTime
  readonly random: Random
  readonly delayMsMax: number
  /** Per thousand. */
  loss: number
  doubled: number
  /**
   * Messages that overtake others. All other messages in a direction stay in order, as in a stream.
   */
  readonly overtaking: number
}

export interface Network {
  attach(endpoint: Endpoint): void
  detach(endpoint: Endpoint): void
  connected(left: string, right: string): boolean
  /** Opens an on-demand link, or notifies the caller of the failure. */
  reach(from: string, to: string): void
  send(from: string, to: string, encoded: string): void
  /** Gossips to all connected sites. */
  publish(from: string, gossip: Gossip): void
  /** Cuts and refuses connections between these two sites until `mend`. */
  cut(left: string, right: string): void
  mend(left: string, right: string): void
  /** Stops losing and duplicating messages. */
  calm(): void
  /** Breaks the connection once. */
  breakOff(left: string, right: string): void
  /**
   * Drops messages from one site to the other until `hear`. Neither notices until pings time out.
   */
  deafen(from: string, to: string): void
  hear(from: string, to: string): void
  /**
   * The bandwidth between these two sites, in bytes per millisecond and direction; undefined is
   * unlimited.
   */
  narrow(left: string, right: string, bytesPerMs: number | undefined): void
}

interface Message {
  readonly from: string
  readonly to: string
  readonly encoded: string
}

interface Pair {
  readonly names: readonly [string, string]
  cut: boolean
  /** Increases with every connection; undefined while disconnected. */
  session: number | undefined
  sessions: number
  /** The connection that each end was last notified of. */
  readonly told: [number | undefined, number | undefined]
  /** The arrival time of the latest in-order message, by direction. */
  readonly arrives: Map<string, number>
  /** A connection attempt is in progress. */
  trying: boolean
  /** The ends that are waiting for an on-demand link. */
  readonly wanted: Set<string>
  /** When the last message was sent. */
  usedMs: number
  /** The ends that receive nothing from the other end. */
  readonly deaf: Set<string>
  bytesPerMs: number | undefined
  /** Until when earlier messages occupy the line to each end. */
  readonly taken: Map<string, number>
}

const retryMs = 700
/** Idle on-demand links close sooner than in production, so that it happens often. */
const idleMs = 60_000
const pingsMissedMs = [5_000, 20_000] as const

export function createNetwork(options: NetworkOptions): Network {
  const { time, random } = options
  const endpoints = new Map<string, Endpoint>()
  const pairs = new Map<string, Pair>()

  const pairOf = (left: string, right: string): Pair => {
    const names: [string, string] = left < right ? [left, right] : [right, left]
    const key = names.join(' ')
    let pair = pairs.get(key)
    if (!pair) {
      pair = {
        names,
        cut: false,
        session: undefined,
        sessions: 0,
        told: [undefined, undefined],
        arrives: new Map(),
        trying: false,
        deaf: new Set(),
        bytesPerMs: undefined,
        taken: new Map(),
        wanted: new Set(),
        usedMs: 0,
      }
      pairs.set(key, pair)
    }
    return pair
  }

  const tryLater = (pair: Pair): void => {
    if (pair.trying) return
    pair.trying = true
    time.after(retryMs + random.int(500), () => {
      pair.trying = false
      connect(pair)
    })
  }

  const connect = (pair: Pair): void => {
    const [left, right] = pair.names.map((name) => endpoints.get(name))
    if (pair.session !== undefined) return
    const isShut = pair.cut || pair.deaf.size > 0
    const isKept = left?.keeps(pair.names[1]) || right?.keeps(pair.names[0])
    if (!left || !right || isShut || !left.knows(right.name) || !right.knows(left.name)) {
      for (const end of [0, 1] as const) {
        const name = pair.names[end]
        if (pair.wanted.has(name)) endpoints.get(name)?.notReached(other(pair, end))
      }
      pair.wanted.clear()
      return left && right ? tryLater(pair) : undefined
    }
    // A site may be admitted later, which changes which sites are neighbors.
    if (!isKept && pair.wanted.size === 0) return tryLater(pair)
    pair.wanted.clear()
    pair.session = ++pair.sessions
    if (!isKept) endWhenIdle(pair, pair.session)
    for (const end of [0, 1] as const) tellUp(pair, end, pair.session)
  }

  const tellUp = (pair: Pair, end: 0 | 1, session: number): void => {
    const endpoint = endpoints.get(pair.names[end])
    time.after(random.int(options.delayMsMax), () => {
      if (pair.session !== session || endpoints.get(pair.names[end]) !== endpoint) return
      // An end that has not noticed the break sees a new connection replace the old one.
      if (pair.told[end] !== undefined && random.bernoulli(500))
        endpoint?.wentDown(other(pair, end))
      pair.told[end] = session
      endpoint?.cameUp(other(pair, end))
    })
  }

  const endWhenIdle = (pair: Pair, session: number): void => {
    pair.usedMs = time.now()
    const look = (): void => {
      if (pair.session !== session) return
      if (time.now() - pair.usedMs >= idleMs) return disconnect(pair)
      time.after(idleMs / 4, look)
    }
    time.after(idleMs, look)
  }

  const other = (pair: Pair, end: 0 | 1): string => pair.names[end === 0 ? 1 : 0]

  const disconnect = (pair: Pair): void => {
    const session = pair.session
    if (session === undefined) return
    pair.session = undefined
    for (const end of [0, 1] as const) {
      const endpoint = endpoints.get(pair.names[end])
      const slow = random.bernoulli(200) ? 8_000 : 500
      time.after(random.int(slow), () => {
        if (pair.told[end] !== session || endpoints.get(pair.names[end]) !== endpoint) return
        pair.told[end] = undefined
        endpoint?.wentDown(other(pair, end))
      })
    }
    tryLater(pair)
  }

  const deliver = (pair: Pair, session: number, message: Message): void => {
    pair.usedMs = time.now()
    const slow = random.bernoulli(50) ? 5 : 1
    const earliest = throughAt(pair, message) + random.int(options.delayMsMax * slow)
    const inOrder = !random.bernoulli(options.overtaking)
    const at = inOrder ? Math.max(earliest, pair.arrives.get(message.to) ?? 0) : earliest
    if (inOrder) pair.arrives.set(message.to, at)
    time.after(at - time.now(), () => {
      if (pair.session !== session || pair.deaf.has(message.to)) return
      endpoints.get(message.to)?.received(message.from, message.encoded)
    })
  }

  /** When the last byte has been sent. */
  const throughAt = ({ bytesPerMs, taken }: Pair, { to, encoded }: Message): number => {
    if (bytesPerMs === undefined) return time.now()
    const from = Math.max(time.now(), taken.get(to) ?? 0)
    const at = from + Math.ceil(encoded.length / bytesPerMs)
    taken.set(to, at)
    return at
  }

  return {
    attach(endpoint) {
      endpoints.set(endpoint.name, endpoint)
      for (const name of endpoints.keys()) {
        if (name !== endpoint.name) tryLater(pairOf(name, endpoint.name))
      }
    },
    detach(endpoint) {
      if (endpoints.get(endpoint.name) !== endpoint) return
      endpoints.delete(endpoint.name)
      for (const pair of pairs.values()) {
        const end = pair.names.indexOf(endpoint.name)
        if (end < 0) continue
        pair.told[end as 0 | 1] = undefined
        disconnect(pair)
      }
    },
    connected: (left, right) => pairOf(left, right).session !== undefined,
    reach(from, to) {
      const pair = pairOf(from, to)
      pair.wanted.add(from)
      time.after(1 + random.int(2 * options.delayMsMax), () => connect(pair))
    },
    send(from, to, encoded) {
      const pair = pairOf(from, to)
      const { session } = pair
      if (session === undefined || random.bernoulli(options.loss)) return
      deliver(pair, session, { from, to, encoded })
      if (random.bernoulli(options.doubled)) deliver(pair, session, { from, to, encoded })
    },
    publish(from, gossip) {
      for (const [to, endpoint] of endpoints) {
        const pair = pairOf(from, to)
        if (to === from || pair.session === undefined || random.bernoulli(options.loss)) continue
        time.after(random.int(2 * options.delayMsMax), () => {
          if (endpoints.get(to) === endpoint && !pair.deaf.has(to)) endpoint.heard(from, gossip)
        })
      }
    },
    cut(left, right) {
      const pair = pairOf(left, right)
      pair.cut = true
      disconnect(pair)
    },
    mend(left, right) {
      const pair = pairOf(left, right)
      pair.cut = false
      tryLater(pair)
    },
    calm() {
      options.loss = 0
      options.doubled = 0
    },
    breakOff: (left, right) => disconnect(pairOf(left, right)),
    deafen(from, to) {
      const pair = pairOf(from, to)
      pair.deaf.add(to)
      const { session } = pair
      time.after(random.between(...pingsMissedMs), () => {
        if (pair.deaf.size > 0 && pair.session === session) disconnect(pair)
      })
    },
    hear(from, to) {
      const pair = pairOf(from, to)
      pair.deaf.delete(to)
      tryLater(pair)
    },
    narrow(left, right, bytesPerMs) {
      const pair = pairOf(left, right)
      pair.bytesPerMs = bytesPerMs
      pair.taken.clear()
    },
  }
}
