// Tracks the hosts that returned tasks of a job. Other sites are preferred to them, and they are
// barred while the job's home can run it. This keeps misconfigured sites from failing a job.

import { clip } from '../../../base/clip.ts'
import type { JobId, SiteName } from '../../../base/ids.ts'
import { dayMs, minuteMs } from '../../../base/units.ts'
import type { Job, ReturnedBy } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { changeJob, openContracts } from '../records.ts'

const excludedMs = 10 * minuteMs
const barredMsMin = minuteMs
const barredMsMax = 365 * dayMs
const sitesMax = 64

/** [ANNOUNCE-18] Excludes hosts that recently returned tasks, if the job has any other host. */
export function withoutRefusers<T>(
  turn: Turn,
  job: Job,
  all: readonly T[],
  siteOf: (one: T) => SiteName,
): readonly T[] {
  const allowed = all.filter((one) => !isBarred(turn, job, siteOf(one)))
  const others = allowed.filter((one) => !hasReturnedTasks(turn, job, siteOf(one)))
  return others.length > 0 || openContracts(turn, job).length > 0 ? others : allowed
}

export function returnOf({ refusedBy = [] }: Job, host: SiteName): ReturnedBy | undefined {
  return refusedBy.find(({ site }) => site === host)
}

export function hasReturnedTasks({ now }: Turn, job: Job, host: SiteName): boolean {
  const known = returnOf(job, host)
  return known !== undefined && known.epochMs + (known.barredMs ?? excludedMs) > now
}

/** [TRANCHE-10] Returns whether the job must not be given to the host, even if no other site bids. */
export function isBarred(turn: Turn, job: Job, host: SiteName): boolean {
  return returnOf(job, host)?.barredMs !== undefined && hasReturnedTasks(turn, job, host)
}

/** [ANNOUNCE-18] Records that a host returned tasks of the job, and why. */
export function noteReturnedTasks(
  turn: Turn,
  job: Job,
  host: SiteName,
  reason: string,
  more: Pick<ReturnedBy, 'isRefusal'> = {},
): void {
  if (!isBarred(turn, job, host)) putReturn(turn, job, host, reason, more)
}

/** [TRANCHE-10] The tasks that a host refuses during its period do not double that period. */
export function barHost(
  turn: Turn,
  job: Job,
  host: SiteName,
  { reason, isTemporary }: { readonly reason: string; readonly isTemporary: boolean },
): void {
  const { barredMs: before = 0 } = returnOf(job, host) ?? {}
  if (isBarred(turn, job, host) && (isTemporary || before === barredMsMax)) return
  const doubled = Math.min(barredMsMax, Math.max(barredMsMin, 2 * before))
  putReturn(turn, job, host, reason, { barredMs: isTemporary ? doubled : barredMsMax })
}

/** [TRANCHE-10] A host at which a task has succeeded can run the job after all. */
export function shortenBar(turn: Turn, job: Job, host: SiteName): void {
  const barredMs = barredMsMin / 2
  if ((returnOf(job, host)?.barredMs ?? 0) <= barredMs) return
  const refusedBy = job.refusedBy!.map((one) => (one.site === host ? { ...one, barredMs } : one))
  changeJob(turn, job.id, { refusedBy })
}

/** [TRANCHE-10] A host that was barred for good remains subject to ANNOUNCE-18. */
export function liftBars(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)!
  const refusedBy = job.refusedBy!.flatMap(({ barredMs = barredMsMax, ...one }) =>
    barredMs === barredMsMax ? one : [],
  )
  changeJob(turn, id, { refusedBy })
}

export function hasBars({ refusedBy = [] }: Job): boolean {
  return refusedBy.some(({ barredMs }) => barredMs !== undefined)
}

function putReturn(
  turn: Turn,
  job: Job,
  host: SiteName,
  reason: string,
  more: Pick<ReturnedBy, 'isRefusal' | 'barredMs'>,
): void {
  const others = (job.refusedBy ?? []).filter(({ site }) => site !== host)
  const last = { site: host, epochMs: turn.now, words: clip(reason, 500), ...more }
  changeJob(turn, job.id, { refusedBy: [...others, last].slice(-sitesMax) })
}
