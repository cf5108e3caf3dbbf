// [ADMIT-4] Computes the priority that gives a returned job its place in the queue again.
//
// Invariant: every input is from Slurm's records, and a job gets only what it would have had if it
// had kept waiting.

import type { PriorityRule, QueuedJob } from './slurm.ts'

export type Place = Pick<QueuedJob, 'submitted' | 'accrued' | 'priority'>

/** The oldest pending job for each partition and priority. */
export type Ties = ReadonlyMap<string, Order>
type Order = Pick<QueuedJob, 'submitted' | 'arrayId'>

/** Slurm raises a priority of 0 to 1, so one point would not always break a tie. */
export const tiePoints = 2

/** Slurm delays a requeued job until its credential has expired, by default for two minutes. */
const requeueDelaySecondsMax = 600

export function placeOf({ submitted, accrued, priority }: QueuedJob, now: number): Place {
  return { submitted, accrued: Math.min(accrued || now, now), priority }
}

/** Returns whether a job hold or a begin time after `since` has reset the age, as for any job. */
export function hasForfeited(job: QueuedJob, since: number): boolean {
  return job.accrued > since + requeueDelaySecondsMax
}

/** Returns the points that the job has lost. `bonus` is what it has already been given. */
export function lostPoints(
  rule: PriorityRule,
  job: QueuedJob,
  {
    place,
    since,
    bonus,
  }: { readonly place: Place; readonly since: number; readonly bonus: number },
  now: number,
): number {
  if (rule.kind === 'basic') return bonus || Math.max(0, place.priority - job.priority)
  const age = (from: number): number => Math.min(Math.max(0, now - from), rule.ageSecondsMax)
  const seconds = Math.max(0, age(place.accrued) - age(job.accrued || since))
  return Math.floor((rule.ageWeight * seconds) / rule.ageSecondsMax)
}

export function tiesOf(jobs: readonly QueuedJob[]): Ties {
  const ties = new Map<string, Order>()
  for (const job of jobs) {
    for (const partition of job.isReady ? job.partitions : []) {
      const key = `${partition} ${job.priority}`
      const known = ties.get(key)
      if (!known || byAge(job, known) < 0) ties.set(key, job)
    }
  }
  return ties
}

/**
 * Slurm orders equal priorities by the submission time, which a requeue resets. Returns whether
 * `tiePoints` would take the job past a later job, and past no earlier one.
 */
export function winsTie(job: QueuedJob, place: Place, ties: Ties): boolean {
  const original = { submitted: place.submitted, arrayId: job.arrayId }
  const passed = job.partitions.flatMap((partition) =>
    [0, 1].flatMap((more) => ties.get(`${partition} ${job.priority + more}`) ?? []),
  )
  return (
    passed.some((first) => byAge(first, job) < 0) &&
    passed.every((first) => byAge(first, original) >= 0)
  )
}

function byAge(a: Order, b: Order): number {
  return a.submitted - b.submitted || a.arrayId - b.arrayId
}

/** Slurm's order within a partition. */
export function byTurn(a: QueuedJob, b: QueuedJob): number {
  return b.priority - a.priority || byAge(a, b)
}
