// The only interface to time. All timers go through it, so that tests can observe them.

import { setImmediate, setTimeout as delay } from 'node:timers/promises'

export interface Timer {
  stop(): void
}

interface SiteTime {
  now(): number
  doubt(): { readonly gapMs: number } | undefined
}

let siteTime: SiteTime | undefined

/** Makes this process use the time of a site (node/time/) instead of the system clock. */
export function useSiteTime(source: SiteTime | undefined): void {
  siteTime = source
}

export const clock = {
  /** Returns the time in epoch milliseconds. In the daemon, it ignores unconfirmed steps. */
  now(): number {
    return siteTime?.now() ?? Date.now()
  },

  /** Returns a time that has certainly passed, by which something may be deleted [CLOCK-3]. */
  provenNow(): number {
    return clock.now() - (siteTime?.doubt()?.gapMs ?? 0)
  },

  /** Returns the system clock, for comparisons with file times and other processes. It may jump. */
  systemNow(): number {
    return Date.now()
  },

  /** Returns monotonic milliseconds, for durations within one process. */
  monotonicMs(): number {
    return performance.now()
  },

  /** Resolves when the event loop has handled the pending events. */
  nextTurn(): Promise<void> {
    return setImmediate()
  },

  /** Resolves after `milliseconds`, or rejects with the signal's reason when it is aborted. */
  async sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted()
    try {
      await delay(milliseconds, undefined, signal ? { signal } : {})
    } catch (cause) {
      throw signal?.reason ?? cause
    }
  },

  /**
   * Returns a signal that aborts with a TimeoutError after `milliseconds`. It does not keep the
   * process alive.
   */
  deadline(milliseconds: number): AbortSignal {
    return AbortSignal.timeout(milliseconds)
  },

  /** Calls `fn` once, after `milliseconds`. */
  after(milliseconds: number, fn: () => void): Timer {
    const handle = setTimeout(fn, milliseconds)
    return { stop: () => clearTimeout(handle) }
  },

  /** Calls `fn` every `milliseconds` until stopped. */
  every(milliseconds: number, fn: () => void): Timer {
    const handle = setInterval(fn, milliseconds)
    return { stop: () => clearInterval(handle) }
  },
}
