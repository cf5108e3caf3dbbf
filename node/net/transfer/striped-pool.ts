// Keeps the striped sessions of a site, so that consecutive requests to a peer share the handshakes
// and the slow start. It bounds their number, and remembers the peers that have none.

import { clock, type Timer } from '../../system/clock.ts'
import { codeOf } from '../../system/failure.ts'
import { orAborted } from '../../system/waiting.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'
import type { Known } from '../members.ts'
import type { StripedSession } from './striped-thread.ts'

interface HeldSession {
  readonly session: StripedSession
  release(): void
}

export interface StripedPool {
  /** Opens a session for a later `acquire`, unless one is free. */
  prepare(peer: Known): void
  /**
   * Returns a free session or, for a large transfer, a new one. Returns undefined if the transfer
   * must use a single stream.
   *
   * @throws Failure `aborted`
   */
  acquire(
    peer: Known,
    transfer: { readonly isLarge: boolean; readonly signal: AbortSignal },
  ): Promise<HeldSession | undefined>
  /** Forgets that the peer has no sessions. */
  retry(peer: Known): void
  stop(): void
}

interface Pooled {
  readonly peer: Known
  readonly opened: Promise<StripedSession | undefined>
  /** Undefined while a transfer uses the session. */
  idle: Timer | undefined
}

export function openStripedPool(options: {
  readonly bounds: NetBounds
  open(peer: Known, signal: AbortSignal): Promise<StripedSession>
  onFailed(peer: Known, error: unknown): void
}): StripedPool {
  const { bounds } = options
  const pool = new Set<Pooled>()
  /** Peers without a session, with the monotonic time of the next attempt. */
  const unavailable = new Map<string, number>()
  const stopping = new AbortController()

  const sessionsOf = (peer: Known): Pooled[] => [...pool].filter((one) => one.peer.id === peer.id)
  const freeOf = (peer: Known): Pooled | undefined => sessionsOf(peer).find(({ idle }) => idle)

  function drop(pooled: Pooled): void {
    pooled.idle?.stop()
    if (pool.delete(pooled)) void pooled.opened.then((session) => session?.close())
  }

  function release(pooled: Pooled): void {
    if (pool.has(pooled)) pooled.idle = clock.after(bounds.stripedIdleMs, () => drop(pooled))
  }

  function create(peer: Known): Pooled | undefined {
    if (stopping.signal.aborted || (unavailable.get(peer.id) ?? 0) > clock.monotonicMs()) return
    if (sessionsOf(peer).length >= bounds.stripedSessionsPerPeer) return
    if (pool.size >= bounds.stripedSessionsMax) {
      const unused = [...pool].find(({ idle }) => idle)
      if (!unused) return
      drop(unused)
    }
    const signal = AbortSignal.any([stopping.signal, clock.deadline(bounds.handshakeMs)])
    const opened = options.open(peer, signal).then(
      (session) => {
        unavailable.delete(peer.id)
        session.closed.addEventListener('abort', () => drop(pooled), { once: true })
        if (session.closed.aborted) drop(pooled)
        return session
      },
      (error: unknown) => {
        drop(pooled)
        // A busy peer or a lost link says nothing about the next attempt.
        if (!['refused:busy', 'busy', 'broken'].includes(codeOf(error))) {
          unavailable.set(peer.id, clock.monotonicMs() + bounds.bulkRedialMs)
        }
        options.onFailed(peer, error)
        return undefined
      },
    )
    const pooled: Pooled = { peer, opened, idle: undefined }
    pool.add(pooled)
    return pooled
  }

  return {
    prepare(peer) {
      const created = freeOf(peer) ? undefined : create(peer)
      if (created) release(created)
    },
    async acquire(peer, { isLarge, signal }) {
      const pooled = freeOf(peer) ?? (isLarge ? create(peer) : undefined)
      if (!pooled) return undefined
      pooled.idle?.stop()
      pooled.idle = undefined
      try {
        const session = await orAborted(pooled.opened, signal)
        return session && { session, release: () => release(pooled) }
      } catch {
        release(pooled)
        throw failure('aborted', 'the bulk stream was aborted', signal.reason)
      }
    },
    retry: (peer) => void unavailable.delete(peer.id),
    stop() {
      stopping.abort(failure('aborted', 'the network is shutting down'))
      for (const pooled of pool) drop(pooled)
    },
  }
}
