// Runs slow work for the core: a bounded number of pieces at a time, and each name only once. A
// name that is asked for again while it waits or runs is the same piece. Work that waits for a peer
// names that peer, and even a slow one leaves half of the lanes to others.

import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

export interface Lanes {
  /** `work` reports its result itself. An error that it throws is our own fault and is logged. */
  run(name: string, work: (signal: AbortSignal) => Promise<void>, peer?: string): void
  /** The piece is not wanted any more. Resolves when nothing of it runs. */
  end(name: string): Promise<void>
  /** Takes no new work, tells the rest to end, and waits for it. */
  stop(): Promise<void>
}

interface Piece {
  readonly name: string
  readonly work: (signal: AbortSignal) => Promise<void>
  readonly peer: string | undefined
  readonly giveUp: AbortController
  /** While it runs. */
  done: Promise<void> | undefined
}

export function openLanes(width: number, logger: Logger): Lanes {
  let stopping = false
  const known = new Map<string, Piece>()
  const waiting: Piece[] = []
  const running = new Set<Promise<void>>()
  const byPeer = new Map<string, number>()
  const perPeer = Math.max(1, Math.floor(width / 2))
  const isFree = ({ peer }: Piece): boolean =>
    peer === undefined || (byPeer.get(peer) ?? 0) < perPeer
  const account = ({ peer }: Piece, change: number): void => {
    if (peer === undefined) return
    const now = (byPeer.get(peer) ?? 0) + change
    if (now > 0) byPeer.set(peer, now)
    else byPeer.delete(peer)
  }

  const next = (): void => {
    while (running.size < width && !stopping) {
      const at = waiting.findIndex(isFree)
      const piece = waiting[at]
      if (!piece) return
      waiting.splice(at, 1)
      account(piece, 1)
      const { signal } = piece.giveUp
      const done = piece
        .work(signal)
        .catch((error: unknown) => {
          if (signal.aborted) return
          logger.error(`${piece.name} failed unexpectedly`, { error: messageOf(error) })
        })
        .finally(() => {
          known.delete(piece.name)
          account(piece, -1)
          running.delete(done)
          next()
        })
      piece.done = done
      running.add(done)
    }
  }

  return {
    run(name, work, peer) {
      if (known.has(name) || stopping) return
      const piece = { name, work, peer, giveUp: new AbortController(), done: undefined }
      known.set(name, piece)
      waiting.push(piece)
      next()
    },
    async end(name) {
      const piece = known.get(name)
      if (!piece) return
      piece.giveUp.abort(new Error(`${name} is not wanted any more`))
      const at = waiting.indexOf(piece)
      if (at >= 0) {
        waiting.splice(at, 1)
        known.delete(name)
      }
      await piece.done
    },
    async stop() {
      stopping = true
      waiting.length = 0
      for (const { giveUp } of known.values()) giveUp.abort(new Error('the node is stopping'))
      await Promise.all(running)
    },
  }
}
