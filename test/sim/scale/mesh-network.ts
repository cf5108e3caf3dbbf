// Simulates a lossless network of very many sites, and counts all traffic. Messages are delayed but
// ordered, gossip follows a mesh as in gossipsub, and on-demand links close when idle.
//
// Gossip accounting: every site has `meshDegree` neighbors in a random mesh, and forwards each new
// note to all of them except its source and its author. A note is therefore sent about (meshDegree
// - 1) times per site. A copy costs its text plus `gossipFrameBytes`. A flooded offer is sent once
// to each site [GOSSIP-3]. The library's mesh maintenance traffic is not simulated.

import type { GossipTopic } from '../../../protocol/machine/federation/gossip.ts'
import type { Endpoint, Network } from '../network.ts'
import type { Random } from '../random.ts'
import type { VirtualTime } from '../virtual-time.ts'

/** The gossipsub parameter D. */
const meshDegree = 6
/** The topic, author, sequence number, signature and length fields of a gossipsub message. */
const gossipFrameBytes = 260
const messageFrameBytes = 5
const delayMs = [1, 40] as const
/** The measured cost of TLS, protocol negotiation and the two hellos: one-way delays, and bytes. */
const linkDelays = 6
const linkBytes = 6_086
/** Shorter than in production, so that no job reuses the links of another. */
const idleMs = 30_000
/** Matches the kind of a canonically encoded message. No nested record has a kind. */
const kindPattern = /"kind":"([a-z_]+)"/

export interface Sum {
  messages: number
  bytes: number
}

export interface Counting {
  /** By message kind, or `gossip` with its topic. */
  readonly sums: ReadonlyMap<string, Readonly<Sum>>
  /** The published notes, by topic. Each is sent many times. */
  readonly published: ReadonlyMap<GossipTopic, number>
}

export interface MeshNetwork extends Network {
  readonly counted: Counting
  /** Until this is called, no site receives published notes. */
  startGossip(): void
}

export interface MeshOptions {
  readonly time: VirtualTime
  readonly random: Random
  readonly names: readonly string[]
  /** Handles a note that a site receives for the first time. */
  readonly heard: (at: number, from: string, topic: GossipTopic, note: string) => void
  /** Called when a message is sent. */
  readonly sent?: (from: string, to: string, kind: string) => void
}

export function meshNetwork(options: MeshOptions): MeshNetwork {
  const { time, random, names } = options
  const endpoints = new Map<string, Endpoint>()
  const indexOf = new Map(names.map((name, at) => [name, at]))
  const neighbours = meshOf(names.length, random)
  const sums = new Map<string, Sum>()
  const published = new Map<GossipTopic, number>()
  let gossips = false
  /** The arrival time of the latest message in each direction, which keeps a stream in order. */
  const arrives = new Map<string, number>()

  /** When each on-demand link was last used, keyed by its two site names in sorted order. */
  const used = new Map<string, number>()
  const pairOf = (left: string, right: string): string =>
    left < right ? `${left} ${right}` : `${right} ${left}`

  const letGo = (left: string, right: string): void => {
    const pair = pairOf(left, right)
    const leftMs = used.get(pair)! + idleMs - time.now()
    if (leftMs > 0) return void time.after(leftMs, () => letGo(left, right))
    used.delete(pair)
    endpoints.get(left)!.wentDown(right)
    endpoints.get(right)!.wentDown(left)
  }

  const count = (kind: string, bytes: number): void => {
    const sum = sums.get(kind) ?? { messages: 0, bytes: 0 }
    sum.messages++
    sum.bytes += bytes
    sums.set(kind, sum)
  }

  const never = (): never => {
    throw new Error('this network does not fail')
  }

  return {
    counted: { sums, published },
    startGossip: () => void (gossips = true),
    attach: (endpoint) => void endpoints.set(endpoint.name, endpoint),
    detach: never,
    connected: () => true,
    reach(from, to) {
      if (used.has(pairOf(from, to))) return
      used.set(pairOf(from, to), time.now())
      time.after(linkDelays * random.between(...delayMs), () => {
        const other = endpoints.get(to)
        if (!other) {
          used.delete(pairOf(from, to))
          return endpoints.get(from)!.notReached(to)
        }
        count('link', linkBytes)
        other.cameUp(from)
        endpoints.get(from)!.cameUp(to)
        letGo(from, to)
      })
    },
    send(from, to, encoded) {
      const kind = kindPattern.exec(encoded)![1]!
      count(kind, Buffer.byteLength(encoded) + messageFrameBytes)
      if (used.has(pairOf(from, to))) used.set(pairOf(from, to), time.now())
      options.sent?.(from, to, kind)
      const key = `${from} ${to}`
      const at = Math.max(time.now() + random.between(...delayMs), arrives.get(key) ?? 0)
      arrives.set(key, at)
      time.after(at - time.now(), () => endpoints.get(to)?.received(from, encoded))
    },
    publish(from, { topic, note, isFlooded }) {
      if (!gossips) return
      published.set(topic, (published.get(topic) ?? 0) + 1)
      const author = indexOf.get(from)!
      const bytes = Buffer.byteLength(note) + gossipFrameBytes
      const kind = `gossip ${topic}`
      if (isFlooded) {
        for (const at of names.keys()) {
          if (at === author) continue
          count(kind, bytes)
          time.after(random.between(...delayMs), () => options.heard(at, from, topic, note))
        }
        return
      }
      const seen = new Uint8Array(names.length)
      const pass = (at: number, before: number): void => {
        seen[at] = 1
        if (at !== author) options.heard(at, from, topic, note)
        for (const next of neighbours[at]!) {
          if (next === before || next === author) continue
          count(kind, bytes)
          if (seen[next] === 1) continue
          time.after(random.between(...delayMs), () => {
            if (seen[next] === 0) pass(next, at)
          })
        }
      }
      pass(author, author)
    },
    cut: never,
    mend: never,
    calm: never,
    breakOff: never,
    deafen: never,
    hear: never,
    narrow: never,
  }
}

/** Overlays random rings, which yields a connected and nearly regular graph. */
function meshOf(size: number, random: Random): readonly (readonly number[])[] {
  const sets = Array.from({ length: size }, () => new Set<number>())
  for (let ring = 0; ring < meshDegree / 2; ring++) {
    const order = Array.from({ length: size }, (_, at) => at)
    for (let at = size - 1; at > 0; at--) {
      const other = random.int(at + 1)
      ;[order[at], order[other]] = [order[other]!, order[at]!]
    }
    for (const [at, site] of order.entries()) {
      const next = order[(at + 1) % size]!
      if (next === site) continue
      sets[site]!.add(next)
      sets[next]!.add(site)
    }
  }
  return sets.map((set) => [...set])
}
