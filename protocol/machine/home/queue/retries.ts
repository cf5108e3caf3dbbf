// Schedules the retries of parked classes, and limits their rate [QUEUE-12].

import type { JobClass } from '../../model/queue-records.ts'
import { change, type Turn } from '../../model/turn.ts'
import { retryDelayMs } from './classes.ts'
import type { Why } from './explain.ts'
import { changeDispatcher, dispatcherOf, wasRefused, wasRefusedAsBusy } from './parking.ts'
import { dueAt, type Pass } from './pass.ts'

/** [QUEUE-12] Retries and their calls together: one in this time, after an initial burst. */
const retryIntervalMs = 3_000
const retriesBurst = 60
/** From this number of retries on, a class is retried after those that failed more recently. */
const retriesSettled = 6
/** An event wakes a class that only lacks capacity, so it is retried this much less often. */
const busyRetryFactor = 10

function retriesAllowed(turn: Turn): number {
  const usedMs = Math.max(0, dispatcherOf(turn).retriesUntilEpochMs - turn.now)
  return Math.max(0, retriesBurst - Math.ceil(usedMs / retryIntervalMs))
}

export function countRetries(turn: Turn, count: number): void {
  const from = Math.max(turn.now, dispatcherOf(turn).retriesUntilEpochMs)
  changeDispatcher(turn, { retriesUntilEpochMs: from + count * retryIntervalMs })
}

/** [QUEUE-12] Selects the classes whose retry is due, and schedules their next one. */
export function classesToRetry({ turn }: Pass, classes: readonly JobClass[]): Set<string> {
  const lastness = ({ retries, awaits }: JobClass): number =>
    awaits === 'turn' ? 2 : Number(retries >= retriesSettled)
  const due = classes
    .filter(({ retryEpochMs }) => retryEpochMs <= turn.now)
    .sort((a, b) => lastness(a) - lastness(b) || a.retryEpochMs - b.retryEpochMs)
    // Each retry may call several sites.
    .slice(0, Math.ceil(retriesAllowed(turn) / 4))
  for (const jobClass of due) {
    const { key, retries, why, declinedBy = [] } = jobClass
    const isBusy =
      declinedBy.length === 0 && ['resources', 'priority'].includes(why?.wait.reason ?? '')
    const factor =
      isBusy && retries >= retriesSettled && !wasRefusedAsBusy(turn, jobClass) ? busyRetryFactor : 1
    const retryEpochMs = turn.now + factor * retryDelayMs(turn, retries + 1)
    change(turn, 'jobClasses', key, { retries: retries + 1, retryEpochMs })
  }
  if (due.length > 0) countRetries(turn, due.length)
  return new Set(due.map(({ key }) => key))
}

export function scheduleRetries(pass: Pass): void {
  const { turn } = pass
  let next = Infinity
  for (const [, { retryEpochMs }] of turn.view.entries('jobClasses')) {
    next = Math.min(next, retryEpochMs)
  }
  // [JOB-7] Each pass also checks for expired jobs.
  if (next < Infinity) dueAt(pass, turn.now + turn.self.market.roundRetryMsMax)
  const allowedFrom = dispatcherOf(turn).retriesUntilEpochMs - (retriesBurst - 1) * retryIntervalMs
  dueAt(pass, Math.max(next, allowedFrom, next <= turn.now ? turn.now + retryDelayMs(turn, 0) : 0))
}

/** Returns the next retry of a class that is parked without a round. An event usually precedes it. */
export function retryAfterParking(
  turn: Turn,
  jobClass: JobClass,
  why: Why,
): Pick<JobClass, 'retries' | 'retryEpochMs'> {
  // Free capacity does not wake a class that the site has refused, whose reason would stay `why`.
  const awaitsEvent =
    why.wait.reason !== 'allowance' &&
    !wasRefusedAsBusy(turn, jobClass) &&
    !wasRefused(turn, jobClass.family, jobClass)
  return {
    retries: Math.max(jobClass.retries, retriesSettled),
    retryEpochMs:
      turn.now + (awaitsEvent ? busyRetryFactor : 1) * retryDelayMs(turn, retriesSettled),
  }
}
