// What a process measures of itself for the metrics: counts and how long things took. Names are a
// closed list of whoever makes the measures, so that memory stays bounded.

import { clock } from './clock.ts'

export interface Histogram {
  /** Upper bounds of the buckets, in seconds, ascending. */
  readonly bounds: readonly number[]
  /** How many were at most as long as each bound; the last one is the number of all. */
  counts(): readonly number[]
  sum(): number
  /** The longest of late, in seconds. */
  worst(): number
  add(seconds: number): void
  /** Measures from here until the returned function is called. */
  begin(): () => void
  /** For how long the oldest of those that have begun and not ended has been under way. */
  pending(): number
}

const delayEveryMs = 1_000

/** @param worstMs how long the longest is remembered at the least; at most twice as long */
export function openHistogram(bounds: readonly number[], worstMs = 600_000): Histogram {
  const within = [0, ...bounds.map(() => 0)]
  const begun = new Set<{ readonly atMs: number }>()
  // Two halves: the older one is dropped when the newer one is full.
  let halves = { sinceMs: clock.monotonicMs(), newer: 0, older: 0 }
  let sum = 0
  const turn = (): void => {
    const now = clock.monotonicMs()
    const ageMs = now - halves.sinceMs
    if (ageMs < worstMs) return
    halves = { sinceMs: now, newer: 0, older: ageMs < 2 * worstMs ? halves.newer : 0 }
  }
  const add = (seconds: number): void => {
    const at = bounds.findIndex((bound) => seconds <= bound)
    within[at < 0 ? bounds.length : at]! += 1
    sum += seconds
    turn()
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
      turn()
      return Math.max(halves.newer, halves.older)
    },
    add,
    begin() {
      const one = { atMs: clock.monotonicMs() }
      begun.add(one)
      return () => {
        if (begun.delete(one)) add((clock.monotonicMs() - one.atMs) / 1000)
      }
    },
    pending() {
      // In the order in which they began.
      const [first] = begun
      return first ? (clock.monotonicMs() - first.atMs) / 1000 : 0
    },
  }
}

/** What a node measures while it runs. */
export interface Measurements {
  /** One synced batch of the database. */
  readonly commit: Histogram
  /** Commands of the local scheduler. */
  readonly scheduler: Readonly<Record<'submit' | 'look' | 'cancel', Histogram>>
  /** How late the process was to wake up. */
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
