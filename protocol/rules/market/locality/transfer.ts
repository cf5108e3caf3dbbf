// Estimates how long a site needs to fetch the inputs that it lacks, and finds the bidders that
// could start only after the other sites have finished the job [PLACE-2] [PLACE-3].

import type { Microcredits } from '../../../base/units.ts'
import type { Policy } from '../../jobs/job.ts'
import { startSeconds, type RankedBid, type Transfer } from '../award.ts'
import type { Lanes } from '../late-binding.ts'
import type { Piece } from './pieces.ts'
import { largeBytesMin, type StagedTransfer } from './staged.ts'

export type ByOrigin<T> = Readonly<Record<Piece['from'], T>>

export const rateSamplesMax = 5
const defaultBytesPerMs = 20_000
const secondsMax = 10 ** 9

/** Returns the rate in bytes per millisecond, or undefined if the transfer is small or active. */
export function rateOf({ bytes_done, bytes_total, ms }: StagedTransfer): number | undefined {
  if (bytes_done < largeBytesMin || bytes_done < bytes_total) return undefined
  return Math.max(1, Math.floor(bytes_done / Math.max(1, ms)))
}

/** [PLACE-2] Returns the median, or the lower one of the two middle samples. */
export function medianRate(samples: readonly number[]): number {
  return samples.toSorted((a, b) => a - b)[(samples.length - 1) >> 1] ?? defaultBytesPerMs
}

/**
 * [PLACE-3] Rounds the time up to seconds. Less than 16 MiB takes no time, so that a few small
 * files never decide an auction.
 */
export function transferOf(missing: ByOrigin<number>, bytesPerMs: ByOrigin<number>): Transfer {
  const bytes = missing.home + missing.urls
  if (bytes < largeBytesMin) return { bytes, seconds: 0 }
  const ms = Math.ceil(missing.home / bytesPerMs.home) + Math.ceil(missing.urls / bytesPerMs.urls)
  return { bytes, seconds: Math.min(secondsMax, Math.ceil(ms / 1_000)) }
}

/** The pending tasks of a job, and the hosts that already work on it. */
export interface Remaining {
  readonly policy: Policy
  readonly tasks: number
  /** Maximum number of concurrent tasks; 0 means unlimited. */
  readonly tasksAtOnce: number
  readonly budget: Microcredits
  readonly hosts: readonly Worker[]
}

interface Worker extends Lanes, Pick<RankedBid, 'taskCap' | 'affordable'> {}

/**
 * [PLACE-3] Returns the bids whose transfer would end only after other sites have finished all
 * tasks. A site is never excluded in favor of one with a lower `rank` or, under the policy
 * `cheapest`, a higher price.
 */
export function lateStarters(ranked: readonly RankedBid[], remaining: Remaining): RankedBid[] {
  return ranked.filter((late) => {
    if (!late.transfer?.seconds) return false
    const bidders = ranked.filter((one) => one !== late && one.rank >= late.rank).map(workerOf)
    const others = [...remaining.hosts, ...bidders].filter(
      ({ taskCap }) => remaining.policy !== 'cheapest' || taskCap <= late.taskCap,
    )
    return finishBy(others, remaining, startSeconds(late) * 1_000)
  })
}

/** A bid with many slots is treated as one with this many, which bounds the work. */
const slotsMax = 4_096

function workerOf(ranked: RankedBid): Worker {
  const { bid, taskCap, affordable, completionSeconds } = ranked
  const start = startSeconds(ranked)
  const slots = Math.min(slotsMax, bid.slots || bid.queue_slots)
  const taskMs = Math.max(1, completionSeconds - start) * 1_000
  return { taskCap, affordable, taskMs, freeMs: Array<number>(slots).fill(start * 1_000) }
}

function finishBy(workers: readonly Worker[], remaining: Remaining, timeMs: number): boolean {
  let { tasks } = remaining
  let budget: bigint = remaining.budget
  let slotsLeft = remaining.tasksAtOnce || Infinity
  for (const { taskMs, freeMs, taskCap, affordable } of workers) {
    const counts = freeMs
      .map((free) => Math.floor((timeMs - free) / taskMs))
      .filter((count) => count > 0)
      .slice(0, slotsLeft)
    slotsLeft -= counts.length
    const inTime = counts.reduce((sum, count) => sum + count, 0)
    const byBudget = taskCap === 0n ? tasks : Number(budget / taskCap)
    const taken = Math.min(tasks, inTime, affordable, byBudget)
    tasks -= taken
    budget -= taskCap * BigInt(taken)
  }
  return tasks === 0
}
