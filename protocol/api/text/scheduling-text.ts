// Formats a pending job's position and priority, and the recalls of a task, for the command line
// and the console.

import type { Scheduling, TaskRow } from '../jobs.ts'

type Recalls = NonNullable<TaskRow['recalled']>

/** Explains why a pending job has had no auction. */
export const noRoundYetText =
  'the job calls for bids when an eligible site has capacity that the jobs before it cannot use'

/** Describes a round with `isRevision`. */
export const revisionText = 'asks whether another site can start the queued tasks sooner'

const recallReasons: Readonly<Record<string, string>> = {
  earlier_start: 'another site could start it sooner',
  overdue: 'it did not start there on time',
  priority: 'it delayed a job with higher priority',
} satisfies Record<Recalls['reason'], string>

function grouped(value: number): string {
  return `${value < 0 ? '−' : ''}${String(Math.abs(value)).replace(/\B(?=(\d{3})+$)/g, ',')}`
}

/**
 * Returns labeled lines for the position, the priority and the latest recall.
 * @param clockText formats a time in the reader's time zone
 */
export function schedulingFacts(
  scheduling: Scheduling | undefined,
  clockText: (epochMs: number) => string,
): (readonly [label: string, text: string])[] {
  if (!scheduling) return []
  const { position, pendingJobs, parts, isUrgent, urgentEpochMs, recalled } = scheduling
  const jobs = `${grouped(pendingJobs)} pending ${pendingJobs === 1 ? 'job' : 'jobs'}`
  const priority = [
    parts ? pointsText(scheduling) : 'in order of submission',
    ...(isUrgent ? ['urgent, so it precedes all jobs that are not'] : []),
    ...(urgentEpochMs === undefined ? [] : [`urgent from ${clockText(urgentEpochMs)}`]),
    ...(scheduling.isOverAllowance ? ['served last, because its allocation is exhausted'] : []),
  ]
  return [
    ['position', `${grouped(position)} of ${jobs}`],
    ['priority', priority.join('; ')],
    ...(recalled ? [['moved', `a task was ${recallText(recalled)}`] as const] : []),
  ]
}

/** Breaks down priority points, such as `640 = 200 user + 440 age`, omitting zero terms. */
export function pointsText({ points = 0, parts }: Pick<Scheduling, 'points' | 'parts'>): string {
  if (!parts) return ''
  const { queue, owner: user, waited: age, priority, used } = parts
  const sum = Object.entries({ queue, user, age, priority, 'fair share': -used }).filter(
    ([, value]) => value !== 0,
  )
  const [only] = sum
  // A sum with one term would repeat the number.
  if (only && sum.length === 1) return `${grouped(points)} (${only[0]})`
  const text = sum.map(
    ([name, value], at) =>
      `${value < 0 ? '− ' : at > 0 ? '+ ' : ''}${grouped(Math.abs(value))} ${name}`,
  )
  return `${grouped(points)}${text.length > 0 ? ` = ${text.join(' ')}` : ''}`
}

/** Returns `recalled from b.example: it did not start there on time`, or `recalled 2 times, ...`. */
export function recallText({ times, site, reason }: Recalls): string {
  const last = `from ${site}: ${recallReasons[reason] ?? reason}`
  return times === 1 ? `recalled ${last}` : `recalled ${times} times, last ${last}`
}
