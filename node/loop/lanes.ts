// Runs slow background work for the state machine with bounded concurrency. Work is deduplicated by
// name while it is queued or running. Work that waits for a peer names that peer, and one peer can
// occupy at most half of the lanes. One user of a peer can occupy at most three quarters of those.

import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

export interface Lanes {
  /**
   * Queues work, which must report its own result. An error that it throws is a bug and is logged.
   */
  run(
    name: string,
    work: (signal: AbortSignal) => Promise<void>,
    peer?: string,
    user?: string,
  ): void
  /** Cancels the work. Resolves when it has stopped. */
  end(name: string): Promise<void>
  /** Rejects new work, aborts the rest, and waits for it to finish. */
  stop(): Promise<void>
}

interface WorkItem {
  readonly name: string
  readonly work: (signal: AbortSignal) => Promise<void>
  /** The shares that the work counts against. */
  readonly shares: readonly { readonly key: string; readonly max: number }[]
  readonly controller: AbortController
  /** Set while the work is running. */
  done: Promise<void> | undefined
}

export function openLanes(width: number, logger: Logger): Lanes {
  let stopping = false
  const known = new Map<string, WorkItem>()
  const waiting: WorkItem[] = []
  const running = new Set<Promise<void>>()
  const used = new Map<string, number>()
  const perPeer = Math.max(1, Math.floor(width / 2))
  const perUser = Math.max(1, Math.floor((perPeer * 3) / 4))
  const isFree = ({ shares }: WorkItem): boolean =>
    shares.every(({ key, max }) => (used.get(key) ?? 0) < max)
  const account = ({ shares }: WorkItem, change: number): void => {
    for (const { key } of shares) {
      const now = (used.get(key) ?? 0) + change
      if (now > 0) used.set(key, now)
      else used.delete(key)
    }
  }

  const next = (): void => {
    while (running.size < width && !stopping) {
      const at = waiting.findIndex(isFree)
      const item = waiting[at]
      if (!item) return
      waiting.splice(at, 1)
      account(item, 1)
      const { signal } = item.controller
      const done = item
        .work(signal)
        .catch((error: unknown) => {
          if (signal.aborted) return
          logger.error(`${item.name} failed unexpectedly`, { error: messageOf(error) })
        })
        .finally(() => {
          known.delete(item.name)
          account(item, -1)
          running.delete(done)
          next()
        })
      item.done = done
      running.add(done)
    }
  }

  return {
    run(name, work, peer, user) {
      if (known.has(name) || stopping) return
      const shares = peer === undefined ? [] : [{ key: peer, max: perPeer }]
      if (user !== undefined) shares.push({ key: `${user}@${peer}`, max: perUser })
      const item = { name, work, shares, controller: new AbortController(), done: undefined }
      known.set(name, item)
      waiting.push(item)
      next()
    },
    async end(name) {
      const item = known.get(name)
      if (!item) return
      item.controller.abort(new Error(`${name} was canceled`))
      const at = waiting.indexOf(item)
      if (at >= 0) {
        waiting.splice(at, 1)
        known.delete(name)
      }
      await item.done
    },
    async stop() {
      stopping = true
      waiting.length = 0
      for (const { controller } of known.values())
        controller.abort(new Error('the daemon is stopping'))
      await Promise.all(running)
    },
  }
}
