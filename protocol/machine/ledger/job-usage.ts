// Keeps what single jobs have used and cost, for reports: the newest ones, also when the jobs
// themselves are forgotten.
//
// Invariant: while none was dropped, the records of a group's jobs add up to what usage-months.ts
// has for that group. Both grow in the same step, by the same amounts.

import { compareBytes, type JobId } from '../../base/ids.ts'
import { clampMicrocredits } from '../../base/units.ts'
import { addDetails, addUsage, joinTimes, type RunTimes } from '../../rules/jobs/run.ts'
import type { UsageGroup, UsageMonth } from '../model/log-records.ts'
import type { Turn } from '../model/turn.ts'

/** The oldest go at the end of a day. Beyond the second bound no new ones are kept. */
const recordsKept = 50_000
const recordsMax = 100_000
const everyRecord = (): boolean => true

export type UsageSums = Omit<UsageMonth, keyof UsageGroup>

/** A job of our users, and when its tasks ran that are counted; absent: only money has moved. */
export interface CountedJob {
  readonly id: string
  readonly ran?: RunTimes
}

/** `key`: that of the group, which begins with its month. */
export function addToJob(
  { view }: Pick<Turn, 'view'>,
  { id, ran }: CountedJob,
  { key, group }: { readonly key: string; readonly group: UsageGroup },
  more: UsageSums,
): void {
  const job = view.get('jobs', id)
  const known = view.get('jobUsage', `${key}/${id}`)
  if (!job || (!known && view.howMany('jobUsage', everyRecord) >= recordsMax)) return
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

/** At the end of a day. `oldest`: the first month that is kept at all. */
export function forgetJobUsage(
  { view }: Pick<Turn, 'view'>,
  oldest: string,
  kept = recordsKept,
): void {
  const keys = Array.from(view.entries('jobUsage'), ([key]) => key).sort(compareBytes)
  const over = keys.length - kept
  for (const [at, key] of keys.entries()) {
    if (at >= over && key >= oldest) return
    view.remove('jobUsage', key)
  }
}
