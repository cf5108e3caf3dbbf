// Records the usage and cost of individual jobs for reports. The newest records are retained even
// after their jobs are purged.
//
// Invariant: as long as none has been purged, a group's job records add up to its total in
// usage-months.ts. Both grow in the same step by the same amounts.

import { compareBytes, type JobId } from '../../base/ids.ts'
import { clampMicrocredits } from '../../base/units.ts'
import { addDetails, addUsage, joinTimes, type RunTimes } from '../../rules/jobs/run.ts'
import type { UsageGroup, UsageMonth } from '../model/log-records.ts'
import type { Turn } from '../model/turn.ts'

/**
 * The oldest records are purged daily down to the first limit. Above the second, none are added.
 */
const recordsRetained = 50_000
const recordsMax = 100_000
const everyRecord = (): boolean => true

export type UsageSums = Omit<UsageMonth, keyof UsageGroup>

/** A local user's job. `ran` is when the counted tasks ran, and is absent for a pure payment. */
export interface CountedJob {
  readonly id: string
  readonly ran?: RunTimes
}

/** `key` is the group's key, which starts with its month. */
export function addToJob(
  { view }: Pick<Turn, 'view'>,
  { id, ran }: CountedJob,
  { key, group }: { readonly key: string; readonly group: UsageGroup },
  more: UsageSums,
): void {
  const job = view.get('jobs', id)
  const known = view.get('jobUsage', `${key}/${id}`)
  if (!job || (!known && view.countWhere('jobUsage', everyRecord) >= recordsMax)) return
  const sums = known ? grown(known, more) : more
  const times = joinTimes(known?.ran, ran)
  view.put('jobUsage', `${key}/${id}`, {
    ...group,
    ...sums,
    job: id as JobId,
    name: job.name,
    ...(times && { ran: times }),
  })
}

export function grown(known: UsageSums, more: UsageSums): UsageSums {
  const refunded = clampMicrocredits((known.refunded ?? 0n) + (more.refunded ?? 0n))
  return {
    ...(refunded > 0n && { refunded }),
    ...addUsage(known, more),
    ...addDetails(known, more),
    failed: known.failed + more.failed,
    jobs: (known.jobs ?? 0) + (more.jobs ?? 0),
    amount: clampMicrocredits(known.amount + more.amount),
  }
}

/** Runs daily. `oldest` is the first month that is retained. */
export function purgeJobUsage(
  { view }: Pick<Turn, 'view'>,
  oldest: string,
  retained = recordsRetained,
): void {
  const keys = Array.from(view.entries('jobUsage'), ([key]) => key).sort(compareBytes)
  const over = keys.length - retained
  for (const [at, key] of keys.entries()) {
    if (at >= over && key >= oldest) return
    view.remove('jobUsage', key)
  }
}
