// Maintains message links to other members. Neighbors are always linked, other members only while
// there is something to send. One stream carries both directions. Either side may open it with a
// hello that contains its incarnation (random, new at each startup) and the number of streams that
// it has opened. The other side responds with its own hello. Both sides apply the same rules to a
// new stream:
// - It is rejected as stale if it has the incarnation of the current link and its count is not
//   higher, because it was then opened before the current link.
// - If both sides have sent a hello, the stream of the smaller peer id wins.
// - Otherwise it replaces the current link: the peer has restarted, or was the first to notice that
//   the link is broken.

import type { Connection, Stream } from '@libp2p/interface'
import { compareBytes, type SiteName } from '../../protocol/base/ids.ts'
import { clock, type Timer } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { version } from '../system/version.ts'
import { orAborted } from '../system/waiting.ts'
import { failure } from './failure.ts'
import { frameKind, frameOf, readText } from './frames.ts'
import { openHeartbeats } from './heartbeats.ts'
import type { LogLevel } from './interface.ts'
import type { NetBounds } from './limits.ts'
import { openLink, type Hello, type Link } from './link.ts'
import type { Known, Members } from './members.ts'
import { openPipe, type Pipe } from './pipe.ts'
import { clockAheadMs, parseHello } from './routes/hello.ts'

interface LinksOptions {
  /** The local peer id. */
  readonly selfId: string
  readonly site: SiteName
  readonly protocol: string
  readonly members: Members
  readonly bounds: NetBounds
  readonly counters: Counters
  dial(peer: Known, signal: AbortSignal): Promise<Connection>
  hasRoute(peer: Known): boolean
  /** Returns whether this site uses the member as a relay. */
  isRelay(peer: Known): boolean
  onText(from: SiteName, text: string): void
  onAttachment(from: SiteName, body: Uint8Array): void
  onUp(peer: Known, connection: Connection): void
  onDown(peer: Known): void
  /** Called when an on-demand link could not be opened. */
  onUnreachable(peer: Known): void
  /** Called when a member with an on-demand link has become a neighbor. */
  onNeighbor(peer: Known, connection: Connection): void
  log(level: LogLevel, text: string, fields: Record<string, unknown>): void
}

export interface Links {
  /** Rereads the member list: dials new neighbors and closes the links to removed members. */
  refresh(removed: readonly Known[]): void
  get(id: string): Link | undefined
  /** Returns a lower bound on how far the peer's clock was ahead of the local one at link time. */
  clockAheadMs(id: string): number
  timeOf(id: string): number | undefined
  /** Returns the version from the peer's last hello. */
  versionOf(id: string): string | undefined
  /** Returns the time since the last link closed or the peer became known; 0 while it is linked. */
  unlinkedMs(id: string): number
  wasLinked(id: string): boolean
  runsTwice(id: string): boolean
  /** Opens an on-demand link. */
  reach(known: Known): void
  /** Like `reach`, but waits for the result. */
  open(known: Known, signal: AbortSignal): Promise<Link | undefined>
  /** Moves a link to a new connection, which is closed if that fails. */
  move(known: Known, connection: Connection): void
  /** Dials all unlinked neighbors without their backoff, because there is a new route. */
  retry(): void
  up(): SiteName[]
  accept(stream: Stream, connection: Connection): Promise<void>
  stop(): void
}

/** An outbound stream that has not become a link yet. */
interface Opening {
  readonly controller: AbortController
  isHelloSent: boolean
}

interface Peer {
  known: Known
  link: Link | undefined
  linkedMs: number
  /** Monotonic time. */
  unlinkedSinceMs: number
  version: string | undefined
  clockAheadMs: number
  /** The peer's time at `linkedMs`. */
  clockMs?: number | undefined
  opening: Opening | undefined
  redial: Timer | undefined
  failures: number
  /** The peer's recent incarnations, ending with the one linked most recently. */
  incarnations: string[]
  /** When an earlier incarnation last returned. */
  twiceMs?: number
  /** Delays reporting a failed on-demand link, because the peer's own stream may still arrive. */
  unreachableTimer: Timer | undefined
  /** Resolved when the peer is linked or reported as unreachable. */
  outcome?: PromiseWithResolvers<void> | undefined
}

interface Proposal {
  readonly connection: Connection
  readonly pipe: Pipe
  readonly remote: Hello
  /** A local time before which `remote` cannot have been written. */
  readonly sinceMs: number
}

function routesOf({ addresses, url, via }: Known): string {
  return [...addresses, url, ...via].join()
}

export function openLinks(options: LinksOptions): Links {
  const { bounds, counters, log, members, selfId } = options
  const incarnation = entropy.randomBytes(8).toHex()
  const peers = new Map<string, Peer>()
  let opens = 0
  let stopped = false
  const helloFrame = (): Uint8Array =>
    frameOf(
      frameKind.hello,
      JSON.stringify({
        incarnation,
        opens,
        clockMs: clock.now(),
        version,
        // The protocol fixes these two values.
        attachments: 1,
        callbacks: 1,
      }),
    )
  const heartbeats = openHeartbeats({
    bounds,
    links: () => [...peers.values()].flatMap(({ link }) => link ?? []),
    onRound: () => closeIdle(clock.monotonicMs()),
  })

  /**
   * Closes idle on-demand links. If there are too many, the least recently used ones are closed
   * after half the timeout, which is still longer than the interval of regular messages.
   */
  function closeIdle(nowMs: number): void {
    const onDemand = [...peers.values()].flatMap(({ known, link }) =>
      // A site that names this one in `via` stays linked to it [RELAY-5].
      known.onDemand && link && !known.via.includes(options.site) ? [link] : [],
    )
    onDemand.sort((a, b) => b.usedMs() - a.usedMs())
    for (const [at, link] of onDemand.entries()) {
      const idleMs = at < bounds.linksOnDemandMax ? bounds.linkIdleMs : bounds.linkIdleMs / 2
      if (nowMs - link.usedMs() < idleMs) continue
      counters.add('linksLetGo')
      link.end(failure('aborted', 'the link is idle'))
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
        opening: undefined,
        redial: undefined,
        failures: 0,
        incarnations: [],
        unreachableTimer: undefined,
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
    const maxMs = options.isRelay(peer.known) ? bounds.redialRelayMaxMs : bounds.redialMaxMs
    const waitMs = peer.failures === 0 ? first : Math.min(maxMs, backoff)
    peer.redial = clock.after(entropy.jitter(waitMs), () => void open(peer))
  }

  function activate(peer: Peer, { connection, pipe, remote, sinceMs }: Proposal): void {
    peer.link?.end(failure('broken', 'the peer opened a newer message stream'))
    peer.redial?.stop()
    peer.redial = undefined
    peer.unreachableTimer?.stop()
    peer.unreachableTimer = undefined
    const site = peer.known.site
    peer.linkedMs = clock.monotonicMs()
    peer.link = openLink({
      connection,
      pipe,
      remote,
      bounds,
      counters,
      onText: (text) => options.onText(site, text),
      onAttachment: (body) => options.onAttachment(site, body),
      onEnd: (reason) => {
        peer.link = undefined
        peer.unlinkedSinceMs = clock.monotonicMs()
        const livedMs = clock.monotonicMs() - peer.linkedMs
        peer.failures = livedMs >= bounds.linkStableMs ? 0 : peer.failures + 1
        counters.add('linksEnded')
        const why = { code: codeOf(reason), reason: reason.message }
        log('info', 'link to a site closed', { site, ...why })
        options.onDown(peer.known)
        // A peer that closes every link immediately must not cause a tight redial loop.
        if (peer.known.onDemand && livedMs < bounds.linkStableMs) reportUnreachable(peer)
        else schedule(peer)
      },
    })
    counters.add('linksMade')
    log('info', 'link to a site established', { site, address: connection.remoteAddr.toString() })
    checkIncarnation(peer, remote, connection)
    const aheadMs = clockAheadMs(remote, sinceMs)
    peer.clockAheadMs = aheadMs
    peer.clockMs = remote.clockMs
    peer.version = remote.version
    if (Math.abs(aheadMs) > bounds.clockOffMs) {
      log(
        'warn',
        'the clock of a site differs from the local clock; correct the one that is wrong',
        {
          site,
          aheadSeconds: Math.round(aheadMs / 1_000),
        },
      )
    }
    options.onUp(peer.known, connection)
    settle(peer)
  }

  function settle(peer: Peer): void {
    peer.outcome?.resolve()
    peer.outcome = undefined
  }

  /**
   * Detects two copies of a site. A terminated process never links again, so an incarnation that
   * returns must be running concurrently with the other one.
   */
  function checkIncarnation(
    peer: Peer,
    { incarnation: remoteIncarnation }: Hello,
    { remoteAddr }: Connection,
  ): void {
    const {
      incarnations,
      known: { site },
    } = peer
    const isSecond =
      incarnations.includes(remoteIncarnation) && incarnations.at(-1) !== remoteIncarnation
    peer.incarnations = [
      ...incarnations.filter((one) => one !== remoteIncarnation),
      remoteIncarnation,
    ].slice(-4)
    if (!isSecond) return
    peer.twiceMs = clock.monotonicMs()
    counters.add('linksOfTwoCopies')
    log(
      'warn',
      'two processes are connecting alternately with the key of one site: a second copy of its ' +
        'data directory is in use, and its administrator must stop that copy',
      {
        site,
        address: remoteAddr.toString(),
      },
    )
  }

  /** Dials, sends a hello and waits for the peer's hello. */
  async function propose(known: Known, opening: Opening, dialed?: Connection): Promise<Proposal> {
    let connection = dialed
    try {
      counters.add('dials')
      connection ??= await options.dial(known, opening.controller.signal)
      const signal = AbortSignal.any([
        opening.controller.signal,
        clock.deadline(bounds.handshakeMs),
      ])
      const stream = await connection.newStream(options.protocol, { signal })
      const pipe = openPipe(stream, bounds)
      const stop = (): void => pipe.abort(failure('aborted', 'the message stream was abandoned'))
      signal.addEventListener('abort', stop, { once: true })
      if (signal.aborted) stop()
      await pipe.writable()
      opens += 1
      opening.isHelloSent = true
      const sinceMs = clock.now()
      await pipe.write(helloFrame())
      const remote = parseHello(await readText(pipe, frameKind.hello, bounds.helloBytes))
      signal.removeEventListener('abort', stop)
      return { connection, pipe, remote, sinceMs }
    } catch (error) {
      connection?.abort(failure('aborted', 'the connection has no message stream'))
      throw error
    }
  }

  async function open(peer: Peer, dialed?: Connection): Promise<void> {
    peer.redial = undefined
    if (!dialed && (stopped || peer.link || peer.opening || !options.hasRoute(peer.known))) return
    const opening: Opening = { controller: new AbortController(), isHelloSent: false }
    peer.opening = opening
    try {
      const proposal = await propose(peer.known, opening, dialed)
      if (peer.opening !== opening) {
        // The peer's own stream was accepted in the meantime.
        proposal.connection.abort(failure('aborted', 'superseded by another message stream'))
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
      log(level, 'cannot link to a site', { site, reason: messageOf(error) })
      if (peer.known.onDemand) reportUnreachable(peer)
      else schedule(peer)
    }
  }

  function reportUnreachable(peer: Peer): void {
    if (stopped || peers.get(peer.known.id) !== peer) return
    peer.unreachableTimer ??= clock.after(bounds.redialSecondMs, () => {
      peer.unreachableTimer = undefined
      if (!peer.link) options.onUnreachable(peer.known)
      settle(peer)
    })
  }

  function reach(known: Known): void {
    const peer = peerOf(known)
    if (!options.hasRoute(known)) reportUnreachable(peer)
    else if (!peer.unreachableTimer) void open(peer)
  }

  function abortOpening(peer: Peer, reason: string): void {
    const opening = peer.opening
    peer.opening = undefined
    opening?.controller.abort(failure('aborted', reason))
  }

  function isStale(peer: Peer, hello: Hello): boolean {
    const current = peer.link?.remote
    return current?.incarnation === hello.incarnation && hello.opens <= current.opens
  }

  return {
    async accept(stream, connection) {
      const id = connection.remotePeer.toString()
      const pipe = openPipe(stream, bounds)
      const sinceMs = clock.now()
      const timeout = clock.after(bounds.handshakeMs, () =>
        pipe.abort(failure('timeout', 'timed out waiting for the hello')),
      )
      try {
        const hello = parseHello(await readText(pipe, frameKind.hello, bounds.helloBytes))
        await pipe.writable()
        const known = members.byId(id)
        if (!known || stopped) throw failure('refused', 'not a member')
        const peer = peerOf(known)
        if (isStale(peer, hello)) throw failure('refused', 'a newer message stream exists')
        if (peer.opening?.isHelloSent && compareBytes(selfId, id) < 0) {
          throw failure('refused', 'a message stream in the other direction is being opened')
        }
        abortOpening(peer, "superseded by the peer's message stream")
        // Nothing is awaited before `activate`, and the hello precedes the link's first message.
        const sent = pipe.write(helloFrame())
        activate(peer, { connection, pipe, remote: hello, sinceMs })
        await sent
      } catch (error) {
        const code = codeOf(error)
        counters.add(code === 'malformed' ? 'framesMalformed' : 'messageStreamsRefused')
        pipe.abort(error instanceof Error ? error : new Error(String(error)))
      } finally {
        timeout.stop()
      }
    },
    get: (id) => peers.get(id)?.link,
    timeOf(id) {
      const peer = peers.get(id)
      return peer?.clockMs && peer.clockMs + clock.monotonicMs() - peer.linkedMs
    },
    clockAheadMs: (id) => peers.get(id)?.clockAheadMs ?? 0,
    versionOf: (id) => peers.get(id)?.version,
    wasLinked: (id) => !!peers.get(id)?.linkedMs,
    // Each copy redials within this time.
    runsTwice: (id) =>
      clock.monotonicMs() - (peers.get(id)?.twiceMs ?? -Infinity) < 4 * bounds.redialMaxMs,
    unlinkedMs(id) {
      const peer = peers.get(id)
      return !peer || peer.link ? 0 : clock.monotonicMs() - peer.unlinkedSinceMs
    },
    reach,
    async open(known, signal) {
      const peer = peerOf(known)
      if (peer.link) return peer.link
      const { promise } = (peer.outcome ??= Promise.withResolvers())
      reach(known)
      await orAborted(promise, signal)
      return peer.link
    },
    move(known, connection) {
      const peer = peers.get(known.id)
      if (peer?.link && !peer.opening && !stopped) void open(peer, connection)
      else connection.abort(failure('aborted', 'the link has changed'))
    },
    retry() {
      for (const peer of peers.values()) {
        if (peer.link) continue
        peer.failures = 0
        schedule(peer)
      }
    },
    up: () => [...peers.values()].filter((peer) => peer.link).map((peer) => peer.known.site),
    refresh(removed) {
      for (const known of removed) {
        const peer = peers.get(known.id)
        if (!peer) continue
        peers.delete(known.id)
        peer.redial?.stop()
        peer.unreachableTimer?.stop()
        abortOpening(peer, 'no longer a member')
        peer.link?.end(failure('refused', 'no longer a member'))
      }
      for (const known of members.all()) {
        const peer = known.onDemand ? peers.get(known.id) : peerOf(known)
        if (!peer) continue
        const moved = routesOf(peer.known) !== routesOf(known)
        const isNeighborNow = peer.known.onDemand && !known.onDemand
        peer.known = known
        if (isNeighborNow && peer.link) options.onNeighbor(known, peer.link.connection)
        if (moved) peer.failures = 0
        if (moved || known.onDemand || !peer.redial) schedule(peer)
      }
    },
    stop() {
      stopped = true
      heartbeats.stop()
      for (const peer of peers.values()) {
        peer.redial?.stop()
        peer.unreachableTimer?.stop()
        abortOpening(peer, 'the network is shutting down')
        peer.link?.end(failure('aborted', 'the network is shutting down'))
      }
    },
  }
}
