// [NATIVE-17] Decides with which time limits a job may leave its home's scheduler.

import { formatDuration } from '../../base/units.ts'
import { traitsOf } from '../jobs/platform/scheduler-traits.ts'
import { gateSeconds } from '../jobs/run.ts'
import type { ClusterOffer } from './offer.ts'

/** The longest time limit that a sibling can have at a site. */
export interface SiblingLimit {
  readonly site: string
  readonly seconds: number
  /** The site accepts no siblings, and this is its own limit. */
  readonly isUngated?: true
}

export interface TimeRequest {
  /** The job's limit at its home. Infinity if it has none. */
  readonly seconds: number
  /** Its owner has chosen that limit, and not the scheduler. */
  readonly isStated: boolean
  /** It can run again at its home. */
  readonly mayReturn: boolean
  /** It gets a signal before its limit or reads the limit, and may then end as if it had finished. */
  readonly isWarned?: boolean
  /** Slurm's `--time-min`. */
  readonly secondsMin?: number
}

/** The limit of a job that states none is not halved below this. */
export const unstatedSecondsMin = 3_600
const unstatedSecondsMax = 7 * 86_400
/** A stated limit keeps this part. */
const keptPercent = 95

/** A cluster's time limit must also cover the wait at the gate. */
export function siblingSecondsMax(offer: ClusterOffer): number {
  const margin = traitsOf(offer.scheduler).tasksRun === 'cluster' ? gateSeconds : 0
  return offer.walltime_seconds_max - margin
}

/** Returns the shortest limit with which the job may leave. */
export function leastSeconds(request: TimeRequest): number {
  const { seconds, isStated, mayReturn, isWarned, secondsMin = 0 } = request
  // Nextflow forbids a requeue and states no limit. Its tasks would never leave between equal sites.
  if (!mayReturn) return isStated ? seconds : Math.max(1, secondsMin, seconds - gateSeconds)
  const near = Math.min(seconds - gateSeconds, Math.ceil((seconds * keptPercent) / 100))
  const usual = isStated ? near : Math.min(near, unstatedSecondsMin - gateSeconds)
  // Slurm itself may send the signal a minute early.
  const least = isWarned ? seconds - gateSeconds : usual
  return Math.min(seconds, Math.max(1, least, secondsMin))
}

/**
 * Returns the limits that are worth a quote, the longest first. Halving finds a gap in a host's
 * schedule, and a hold that the budget and the credit cover.
 */
export function limitsToTry(request: TimeRequest, sites: readonly SiblingLimit[]): number[] {
  const least = leastSeconds(request)
  const most = request.seconds < Infinity ? request.seconds : unstatedSecondsMax
  const fitting = sites.map(({ seconds }) => Math.min(seconds, most)).filter((one) => one >= least)
  const halves: number[] = []
  if (!request.isStated && !request.isWarned && request.mayReturn && fitting.length > 0) {
    const shortest = Math.max(least, Math.min(request.seconds, unstatedSecondsMin))
    for (let seconds = Math.max(...fitting); seconds > shortest;) {
      seconds = Math.max(shortest, 60 * Math.ceil(seconds / 120))
      halves.push(seconds)
    }
  }
  return [...new Set([...fitting, ...halves])].sort((a, b) => b - a)
}

/**
 * Explains why no site allows the job's limit.
 *
 * @param request undefined if the job's limit at its home is not known
 */
export function timeLimitText(
  request: TimeRequest | undefined,
  { site, seconds }: SiblingLimit,
  dialect: string | undefined,
): string {
  const remedy = `request at most that${dialect === 'slurm' ? ' with -t' : ''}`
  if (!request) return `${site} allows a time limit of only ${formatDuration(seconds)}; ${remedy}`
  const own =
    request.seconds < Infinity
      ? `its time limit is ${formatDuration(request.seconds)}`
      : 'it has no time limit'
  const wouldLeave = (change: Partial<TimeRequest>): boolean =>
    leastSeconds({ ...request, ...change }) <= seconds
  const why = wouldLeave({ mayReturn: true })
    ? ', and it cannot be requeued if that ends it'
    : wouldLeave({ mayReturn: true, isWarned: false })
      ? ', which could make it stop early'
      : ''
  return `${own}, but ${site} allows only ${formatDuration(seconds)}${why}; ${remedy}`
}
