// Keeps message links to other members. Neighbours are always linked, others on demand: while there
// is something to send. One stream carries both directions. Either side may open it with a hello:
// its incarnation (random, new at each start) and the count of streams that it has opened. The
// other side answers with its own hello. Both sides treat a new stream by the same rules:
//  - It is refused as stale if its incarnation is that of the present link and its count is not
//    higher. Then it was opened before the present link.
//  - If both sides have sent a hello, the stream of the smaller peer id stays.
//  - Otherwise it replaces the present link. The peer has restarted, or it has noticed first that
//    the link is broken.

import type { Connection, Stream } from '@libp2p/interface'
import { compareBytes, type SiteName } from '../../protocol/base/ids.ts'
import { clock, type Timer } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { version } from '../system/version.ts'
import { failure } from './failure.ts'
import { frameKind, frameOf, readText } from './frames.ts'
import type { LogLevel } from './interface.ts'
import type { NetBounds } from './limits.ts'
import { openLink, type Hello, type Link } from './link.ts'
import type { Known, Members } from './members.ts'
import { openPipe, type Pipe } from './pipe.ts'

export interface LinksOptions {
  /** Our own peer id. */
  readonly selfId: string
  readonly protocol: string
  readonly members: Members
  readonly bounds: NetBounds
  readonly counters: Counters
  dial(peer: Known, signal: AbortSignal): Promise<Connection>
  onText(from: SiteName, text: string): void
  onUp(peer: Known, connection: Connection): void
  onDown(peer: Known): void
  /** A link on demand could not be made. */
  onAway(peer: Known): void
  /** A member that is linked on demand has become a neighbour. */
  onNeighbour(peer: Known, connection: Connection): void
  log(level: LogLevel, text: string, fields: Record<string, unknown>): void
}

export interface Links {
  /** Reads the member list again: dials new neighbours, and ends links to members that are gone. */
  refresh(gone: readonly Known[]): void
  get(id: string): Link | undefined
  /** How far the peer's clock was ahead of ours when it was linked, at least. */
  clockAheadMs(id: string): number
  /** The version in the peer's last hello. */
  versionOf(id: string): string | undefined
  /** Time since the last link ended, or since the peer became known; 0 while it is linked. */
  unlinkedMs(id: string): number
  /** Makes a link on demand. */
  reach(known: Known): void
  up(): SiteName[]
  accept(stream: Stream, connection: Connection): Promise<void>
  stop(): void
}

/** A stream that this side has opened and that is no link yet. */
interface Opening {
  readonly giveUp: AbortController
  isHelloSent: boolean
}

interface Peer {
  known: Known
  link: Link | undefined
  linkedMs: number
  /** Monotonic. */
  unlinkedSinceMs: number
  version: string | undefined
  clockAheadMs: number
  /** When the next heartbeat is due. */
  heartbeatMs: number
  opening: Opening | undefined
  redial: Timer | undefined
  failures: number
  /** The newest of the peer's processes, the last one linked last. */
  incarnations: string[]
  /** Of a link on demand: the peer's own stream may still come before the link counts as failed. */
  away: Timer | undefined
}

interface Proposal {
  readonly connection: Connection
  readonly pipe: Pipe
  readonly remote: Hello
  /** By our clock: `remote` was written after it. */
  readonly sinceMs: number
}

const counterMax = 2 ** 48

function parseHello(text: string): Hello {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    throw failure('malformed', 'a hello that is not JSON', cause)
  }
  const {
    incarnation,
    opens,
    clockMs,
    version: named,
  } = (value ?? {}) as {
    incarnation?: unknown
    opens?: unknown
    clockMs?: unknown
    version?: unknown
  }
  if (typeof incarnation !== 'string' || !/^[0-9a-f]{16}$/.test(incarnation)) {
    throw failure('malformed', 'a hello without an incarnation of 16 hexadecimal digits')
  }
  if (!Number.isSafeInteger(opens) || (opens as number) < 0 || (opens as number) > counterMax) {
    throw failure('malformed', 'a hello without a count of opened streams')
  }
  const told = Number.isSafeInteger(clockMs) ? { clockMs: clockMs as number } : {}
  const isVersion = typeof named === 'string' && /^[\w.+-]{1,32}$/.test(named)
  return { incarnation, opens: opens as number, ...told, ...(isVersion && { version: named }) }
}

/**
 * How far the peer's clock is ahead of ours, at least; negative if it is behind. Its hello was
 * written between `sinceMs` and now.
 */
function clockAheadMs({ clockMs }: Hello, sinceMs: number): number {
  if (clockMs === undefined) return 0
  return Math.min(0, clockMs - sinceMs) + Math.max(0, clockMs - clock.now())
}

export function openLinks(options: LinksOptions): Links {
  const { bounds, counters, log, members, selfId } = options
  const incarnation = Buffer.from(entropy.randomBytes(8)).toString('hex')
  const peers = new Map<string, Peer>()
  let opens = 0
  let stopped = false
  const helloFrame = (): Uint8Array =>
    frameOf(frameKind.hello, JSON.stringify({ incarnation, opens, clockMs: clock.now(), version }))
  let heartbeatEveryMs = bounds.heartbeatMs
  // Links take turns, so that a thousand pings do not go out at once.
  const heartbeats = clock.every(Math.ceil(bounds.heartbeatMs / 20), () => {
    const nowMs = clock.monotonicMs()
    let links = 0
    for (const peer of peers.values()) {
      if (!peer.link) continue
      links += 1
      if (nowMs < peer.heartbeatMs) continue
      peer.heartbeatMs = nowMs + heartbeatEveryMs
      peer.link.heartbeat()
    }
    heartbeatEveryMs = Math.max(bounds.heartbeatMs, links * bounds.heartbeatMsPerLink)
    closeIdle(nowMs)
  })

  /**
   * Closes links on demand that are idle. If there are too many, those that were used longest ago
   * are closed after half the time. That is still longer than the interval of regular messages.
   */
  function closeIdle(nowMs: number): void {
    const onDemand = [...peers.values()].flatMap(({ known, link }) =>
      known.onDemand && link ? [link] : [],
    )
    onDemand.sort((a, b) => b.usedMs() - a.usedMs())
    for (const [at, link] of onDemand.entries()) {
      const idleMs = at < bounds.linksOnDemandMax ? bounds.linkIdleMs : bounds.linkIdleMs / 2
      if (nowMs - link.usedMs() < idleMs) continue
      counters.add('linksLetGo')
      link.end(failure('aborted', 'nothing was said for a while'))
    }
  }

  function peerOf(known: Known): Peer {
    let peer = peers.get(known.id)
    if (!peer) {
      peer = {
        known,
        link: undefined,
        linkedMs: 0,
        unlinkedSinceMs: clock.monotonicMs(),
        version: undefined,
        clockAheadMs: 0,
        heartbeatMs: 0,
        opening: undefined,
        redial: undefined,
        failures: 0,
        incarnations: [],
        away: undefined,
      }
      peers.set(known.id, peer)
    }
    return peer
  }

  function schedule(peer: Peer): void {
    peer.redial?.stop()
    peer.redial = undefined
    const isNeeded = !peer.known.onDemand && peers.get(peer.known.id) === peer
    if (stopped || peer.link || peer.opening || !isNeeded) return
    const first =
      compareBytes(selfId, peer.known.id) < 0 ? bounds.redialFirstMs : bounds.redialSecondMs
    const backoff = bounds.redialBaseMs * 2 ** Math.min(peer.failures - 1, 20)
    const waitMs = peer.failures === 0 ? first : Math.min(bounds.redialMaxMs, backoff)
    peer.redial = clock.after(entropy.jitter(waitMs), () => void open(peer))
  }

  function activate(peer: Peer, { connection, pipe, remote, sinceMs }: Proposal): void {
    peer.link?.end(failure('broken', 'the peer opened a newer message stream'))
    peer.redial?.stop()
    peer.redial = undefined
    peer.away?.stop()
    peer.away = undefined
    const site = peer.known.site
    peer.linkedMs = clock.monotonicMs()
    peer.heartbeatMs = peer.linkedMs + entropy.jitter(heartbeatEveryMs / 2, 1_000)
    peer.link = openLink({
      connection,
      pipe,
      remote,
      bounds,
      counters,
      onText: (text) => options.onText(site, text),
      onEnd: (reason) => {
        peer.link = undefined
        peer.unlinkedSinceMs = clock.monotonicMs()
        const livedMs = clock.monotonicMs() - peer.linkedMs
        peer.failures = livedMs >= bounds.linkStableMs ? 0 : peer.failures + 1
        counters.add('linksEnded')
        const why = { code: codeOf(reason), reason: reason.message }
        log('info', 'the link to a site ended', { site, ...why })
        options.onDown(peer.known)
        // A peer that ends each link at once must not cause dials without a pause.
        if (peer.known.onDemand && livedMs < bounds.linkStableMs) reportAway(peer)
        else schedule(peer)
      },
    })
    counters.add('linksMade')
    log('info', 'linked to a site', { site, address: connection.remoteAddr.toString() })
    noteProcess(peer, remote, connection)
    const aheadMs = clockAheadMs(remote, sinceMs)
    peer.clockAheadMs = aheadMs
    peer.version = remote.version
    if (Math.abs(aheadMs) > bounds.clockOffMs) {
      log('warn', 'the clock of a site and ours differ; mend the one that is wrong', {
        site,
        aheadSeconds: Math.round(aheadMs / 1_000),
      })
    }
    options.onUp(peer.known, connection)
  }

  /** A process that has ended never links again: one that comes back runs beside the other. */
  function noteProcess(peer: Peer, { incarnation: its }: Hello, { remoteAddr }: Connection): void {
    const {
      incarnations,
      known: { site },
    } = peer
    const isSecond = incarnations.includes(its) && incarnations.at(-1) !== its
    peer.incarnations = [...incarnations.filter((one) => one !== its), its].slice(-4)
    if (!isSecond) return
    counters.add('linksOfTwoCopies')
    log(
      'warn',
      'two processes are linked in turn with the key of one site: a second copy of its ' +
        'data directory runs somewhere; its administrator has to stop that one',
      {
        site,
        address: remoteAddr.toString(),
      },
    )
  }

  /** Dials, sends a hello and waits for that of the peer. */
  async function propose(known: Known, opening: Opening): Promise<Proposal> {
    let connection: Connection | undefined
    try {
      counters.add('dials')
      connection = await options.dial(known, opening.giveUp.signal)
      const signal = AbortSignal.any([opening.giveUp.signal, clock.deadline(bounds.handshakeMs)])
      const stream = await connection.newStream(options.protocol, { signal })
      const pipe = openPipe(stream, bounds)
      const stop = (): void => pipe.abort(failure('aborted', 'this message stream is not kept'))
      signal.addEventListener('abort', stop, { once: true })
      if (signal.aborted) stop()
      await pipe.room()
      opens += 1
      opening.isHelloSent = true
      const sinceMs = clock.now()
      await pipe.write(helloFrame())
      const remote = parseHello(await readText(pipe, frameKind.hello, bounds.helloBytes))
      signal.removeEventListener('abort', stop)
      return { connection, pipe, remote, sinceMs }
    } catch (error) {
      connection?.abort(failure('aborted', 'the connection carries no message stream'))
      throw error
    }
  }

  async function open(peer: Peer): Promise<void> {
    peer.redial = undefined
    if (stopped || peer.link || peer.opening || peer.known.addresses.length === 0) return
    const opening: Opening = { giveUp: new AbortController(), isHelloSent: false }
    peer.opening = opening
    try {
      const proposal = await propose(peer.known, opening)
      if (peer.opening !== opening) {
        // The peer's own stream was accepted meanwhile.
        proposal.connection.abort(failure('aborted', 'another message stream was kept'))
        return
      }
      peer.opening = undefined
      activate(peer, proposal)
    } catch (error) {
      if (peer.opening !== opening) return
      peer.opening = undefined
      peer.failures += 1
      counters.add('dialsFailed')
      const level = peer.failures === 1 ? 'info' : 'debug'
      const { site } = peer.known
      log(level, 'could not link to a site', { site, reason: messageOf(error) })
      if (peer.known.onDemand) reportAway(peer)
      else schedule(peer)
    }
  }

  function reportAway(peer: Peer): void {
    if (stopped || peers.get(peer.known.id) !== peer) return
    peer.away ??= clock.after(bounds.redialSecondMs, () => {
      peer.away = undefined
      if (!peer.link) options.onAway(peer.known)
    })
  }

  function giveUp(peer: Peer, reason: string): void {
    const opening = peer.opening
    peer.opening = undefined
    opening?.giveUp.abort(failure('aborted', reason))
  }

  function isStale(peer: Peer, hello: Hello): boolean {
    const standing = peer.link?.remote
    return standing?.incarnation === hello.incarnation && hello.opens <= standing.opens
  }

  return {
    async accept(stream, connection) {
      const id = connection.remotePeer.toString()
      const pipe = openPipe(stream, bounds)
      const sinceMs = clock.now()
      const late = clock.after(bounds.handshakeMs, () =>
        pipe.abort(failure('timeout', 'no hello in time')),
      )
      try {
        const hello = parseHello(await readText(pipe, frameKind.hello, bounds.helloBytes))
        await pipe.room()
        const known = members.byId(id)
        if (!known || stopped) throw failure('refused', 'not a member')
        const peer = peerOf(known)
        if (isStale(peer, hello)) throw failure('refused', 'a newer message stream stands')
        if (peer.opening?.isHelloSent && compareBytes(selfId, id) < 0) {
          throw failure('refused', 'our own message stream is on the way')
        }
        giveUp(peer, "the peer's own message stream was kept")
        // There is no wait before `activate`: the hello is sent before the link's first message.
        const sent = pipe.write(helloFrame())
        activate(peer, { connection, pipe, remote: hello, sinceMs })
        await sent
      } catch (error) {
        const code = codeOf(error)
        counters.add(code === 'malformed' ? 'framesMalformed' : 'messageStreamsRefused')
        pipe.abort(error instanceof Error ? error : new Error(String(error)))
      } finally {
        late.stop()
      }
    },
    get: (id) => peers.get(id)?.link,
    clockAheadMs: (id) => peers.get(id)?.clockAheadMs ?? 0,
    versionOf: (id) => peers.get(id)?.version,
    unlinkedMs(id) {
      const peer = peers.get(id)
      return !peer || peer.link ? 0 : clock.monotonicMs() - peer.unlinkedSinceMs
    },
    reach(known) {
      const peer = peerOf(known)
      if (known.addresses.length === 0) reportAway(peer)
      else if (!peer.away) void open(peer)
    },
    up: () => [...peers.values()].filter((peer) => peer.link).map((peer) => peer.known.site),
    refresh(gone) {
      for (const known of gone) {
        const peer = peers.get(known.id)
        if (!peer) continue
        peers.delete(known.id)
        peer.redial?.stop()
        peer.away?.stop()
        giveUp(peer, 'no longer a member')
        peer.link?.end(failure('refused', 'no longer a member'))
      }
      for (const known of members.all()) {
        const peer = known.onDemand ? peers.get(known.id) : peerOf(known)
        if (!peer) continue
        const moved = peer.known.addresses.join() !== known.addresses.join()
        const isNeighborNow = peer.known.onDemand && !known.onDemand
        peer.known = known
        if (isNeighborNow && peer.link) options.onNeighbour(known, peer.link.connection)
        if (moved) peer.failures = 0
        if (moved || known.onDemand || !peer.redial) schedule(peer)
      }
    },
    stop() {
      stopped = true
      heartbeats.stop()
      for (const peer of peers.values()) {
        peer.redial?.stop()
        peer.away?.stop()
        giveUp(peer, 'the network stops')
        peer.link?.end(failure('aborted', 'the network stops'))
      }
    },
  }
}
