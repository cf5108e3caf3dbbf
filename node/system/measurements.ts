// Latency histograms for the daemon's metrics. The set of histograms is fixed, so that memory stays
// bounded.

import { clock } from './clock.ts'

export interface Histogram {
  /** Upper bounds of the buckets, in seconds, ascending. */
  readonly bounds: readonly number[]
  /** Returns the cumulative count for each bucket. The last value is the total. */
  counts(): readonly number[]
  sum(): number
  /** Returns the recent maximum, in seconds. */
  worst(): number
  add(seconds: number): void
  /** Starts a measurement and returns the function that ends it. */
  begin(): () => void
  /** Returns the age in seconds of the oldest measurement in progress. */
  pending(): number
}

const delayEveryMs = 1_000

/** @param worstMs the maximum is remembered for at least this long, and at most twice as long */
export function openHistogram(bounds: readonly number[], worstMs = 600_000): Histogram {
  const within = [0, ...bounds.map(() => 0)]
  const active = new Set<{ readonly atMs: number }>()
  // Maxima of two consecutive windows. The older one is dropped when the newer one ends.
  let halves = { sinceMs: clock.monotonicMs(), newer: 0, older: 0 }
  let sum = 0
  const rotate = (): void => {
    const now = clock.monotonicMs()
    const ageMs = now - halves.sinceMs
    if (ageMs < worstMs) return
    halves = { sinceMs: now, newer: 0, older: ageMs < 2 * worstMs ? halves.newer : 0 }
  }
  const add = (seconds: number): void => {
    const at = bounds.findIndex((bound) => seconds <= bound)
    within[at < 0 ? bounds.length : at]! += 1
    sum += seconds
    rotate()
    halves.newer = Math.max(halves.newer, seconds)
  }
  return {
    bounds,
    counts() {
      let all = 0
      return within.map((count) => (all += count))
    },
    sum: () => sum,
    worst() {
      rotate()
      return Math.max(halves.newer, halves.older)
    },
    add,
    begin() {
      const one = { atMs: clock.monotonicMs() }
      active.add(one)
      return () => {
        if (active.delete(one)) add((clock.monotonicMs() - one.atMs) / 1000)
      }
    },
    pending() {
      // The set iterates in insertion order.
      const [first] = active
      return first ? (clock.monotonicMs() - first.atMs) / 1000 : 0
    },
  }
}

/** The histograms of a running daemon. */
export interface Measurements {
  /** Duration of a synced database commit. */
  readonly commit: Histogram
  /** Duration of local scheduler commands. `look` is a status poll. */
  readonly scheduler: Readonly<Record<'submit' | 'look' | 'cancel', Histogram>>
  /** Event loop delay. */
  readonly delay: Histogram
  stop(): void
}

export function openMeasurements(): Measurements {
  const commands = (): Histogram => openHistogram([0.1, 1, 10, 60])
  const delay = openHistogram([0.01, 0.1, 1, 10], 60_000)
  let dueMs = clock.monotonicMs() + delayEveryMs
  const timer = clock.every(delayEveryMs, () => {
    const now = clock.monotonicMs()
    delay.add(Math.max(0, now - dueMs) / 1000)
    dueMs = now + delayEveryMs
  })
  return {
    delay,
    stop: () => timer.stop(),
    commit: openHistogram([0.01, 0.1, 1, 10]),
    scheduler: { submit: commands(), look: commands(), cancel: commands() },
  }
}
