// [ADMIT-1] [ADMIT-7] Decides which pending jobs may be listed for their owners' agents.

import { copyLimits } from '../../../protocol/machine/home/copies/eligibility.ts'
import type { OverflowSettings } from '../settings.ts'
import type { QueuedJob } from './slurm.ts'

/** The period after a return in which automatic overflow lists no task of the array. */
export interface Bar {
  readonly arrayId: number
  readonly until: number
  readonly seconds: number
}

export interface PartitionLimits {
  /** The proxy partition has a QOS. */
  readonly hasOwnLimits: boolean
  /** All partitions that have one. */
  readonly limitedPartitions: readonly string[]
}

type Bars = ReadonlyMap<number, Bar>
type Choices = Pick<OverflowSettings, 'autoConstraints'>

const firstBarSeconds = 600
/** Under automatic overflow, a job that would start at home within this time stays. */
const marginSeconds = 60
/** Longer than Slurm's default `batch_sched_delay`. */
const firstCycleSeconds = 4

/**
 * Returns whether the job's proxy could start now. The reason of a job with several partitions may
 * concern any of them, or none.
 *
 * @param ignoresLimits a job at a limit counts too
 */
export function isWaiting(
  job: QueuedJob,
  partition: string,
  now: number,
  ignoresLimits: boolean,
): boolean {
  if (!job.isBatch || !isEligible(job, now)) return false
  if (/^(JobArrayTaskLimit|Cleaning|Invalid)/.test(job.reason)) return false
  if (isAtLimit(job) && !ignoresLimits) return false
  if (job.partitions.join() === partition) return true
  return job.mark !== 'returned' && (job.isReady || job.eligible + firstCycleSeconds <= now)
}

/** Slurm lets later jobs pass one that is held, or waits for a dependency or its begin time. */
export function isEligible({ state, eligible, priority, reason }: QueuedJob, now: number): boolean {
  const isDue = eligible > 0 && eligible <= now && !reason.startsWith('Dependency')
  return state === 'PENDING' && priority > 0 && isDue
}

export function isAtLimit({ reason }: QueuedJob): boolean {
  return /^(Assoc|QOS(Grp|Max)|Max)/.test(reason)
}

/**
 * [ADMIT-18] Slurm does not say which QOS sets a limit. That of a partition does not apply to the proxy,
 * and that of the proxy partition overrides the others. In these cases, the proxy's start decides.
 */
export function mayPassLimit(
  job: QueuedJob,
  { hasOwnLimits, limitedPartitions }: PartitionLimits,
): boolean {
  const hasPartitionQos = job.partitions.some((name) => limitedPartitions.includes(name))
  return hasOwnLimits || (hasPartitionQos && !job.reason.startsWith('Assoc'))
}

/** Returns whether the job waits only for resources, for other jobs' turns, or at a limit. */
export function waitsForTurn(job: QueuedJob): boolean {
  return job.isReady || isAtLimit(job)
}

/** Guest jobs are not portable, because the driver submits them with `--no-requeue`. */
export function hasAutomaticOptions(job: QueuedJob, { autoConstraints }: Choices): boolean {
  return job.isPortable && (!job.hasConstraint || autoConstraints === 'on')
}

export function isAutomatic(job: QueuedJob, barred: Bars, now: number, choices: Choices): boolean {
  const isBarred = (barred.get(job.arrayId)?.until ?? 0) > now
  return waitsForTurn(job) && hasAutomaticOptions(job, choices) && !isBarred && isLate(job, now)
}

/** Without an estimate, the past wait stands for the future one. An array's is that of its first task. */
export function isLate(job: QueuedJob, now: number): boolean {
  const hasWaited = now - (job.accrued || job.submitted) >= marginSeconds
  const hasEstimate = job.starts > now - marginSeconds
  return job.starts > now + marginSeconds || (hasWaited && (!hasEstimate || job.tasks !== ''))
}

/** Tasks that return during a bar were moved before it, so they do not prolong it. */
export function barAfterReturn(job: QueuedJob, barred: Bars, now: number): Bar {
  const last = barred.get(job.arrayId)
  if (last && last.until > now) return last
  const seconds = last ? 2 * last.seconds : firstBarSeconds
  return { arrayId: job.arrayId, until: now + seconds, seconds }
}

/** Returns the lowest index of an array's record. */
export function firstTaskOf({ tasks }: QueuedJob): number {
  return Number.parseInt(tasks) || 0
}

export interface ArrayState {
  /** Its lowest index, if that is known, and its limit on concurrent tasks, or 0. */
  readonly first: number | undefined
  readonly throttle: number
  /** The numbers of its tasks that have left recently, and of those that run at any site. */
  readonly moved: number
  readonly active: number
  /** The lowest indices of the eligible records that cannot leave, or have `first`. */
  readonly staying: readonly number[]
}

/**
 * [NATIVE-12] Returns how many tasks of an array may be listed, up to and including those of a record.
 * Slurm would start the lower tasks first, so those that stay count toward the limit.
 */
export function windowOf(job: QueuedJob, array: ArrayState): number {
  const { first, throttle, moved, active } = array
  const before = array.staying.filter((task) => task < firstTaskOf(job))
  if (first !== undefined && before.includes(first)) return 0
  const size = firstTaskOf(job) === first ? 1 : copyLimits.tasksPerJob + moved
  return Math.min(size, copyLimits.windowMax, (throttle || Infinity) - active - before.length)
}

/**
 * [ADMIT-3] Slurm does not show for which job it preempts. That one waits for `Resources`, or is
 * expected to start when the victim's grace time ends.
 */
export function mayHavePreempted(job: QueuedJob, victims: readonly QueuedJob[]): boolean {
  return victims.some(
    (victim) =>
      (victim.qos !== job.qos || !job.partitions.includes(victim.partitions[0]!)) &&
      victim.preempted >= job.eligible &&
      (job.reason === 'Resources' ||
        (job.starts > 0 ? job.starts <= victim.ends + marginSeconds : job.reason !== 'Priority')),
  )
}
