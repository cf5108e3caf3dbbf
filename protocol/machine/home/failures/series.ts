// Reads and updates the streaks of quick failures of a series [FAIL-1], and the list in which a job
// keeps the places at which it fails.

import type { JobId } from '../../../base/ids.ts'
import { hourMs } from '../../../base/units.ts'
import type { FailedAt, Place, Series, Streak } from '../../model/failure-records.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import { change, setTimer, type Turn } from '../../model/turn.ts'
import { changeJob, documentOf } from '../records.ts'
import { childBudgetOf } from '../users/children.ts'

const seriesMax = 256
const streaksMax = 256
const placesShownMax = 32
const idleMsMax = hourMs
/** The numbers of consecutive failures that make a place suspect, if it has not or has worked. */
const [streakMin, streakAfterSuccessMin] = [3, 8]
const ownFailuresMax = 50
const refutationsMax = 3

/** Workflow managers put decimal numbers, hashes or UUIDs into the names of jobs. */
export function seriesKey({ id, total, user, name }: Job): string {
  return total > 1 ? id : `${user}/${name.replaceAll(/[\da-f-]{8,}|\d+/g, '')}`
}

export function seriesOf({ view, now }: Pick<Turn, 'view' | 'now'>, job: Job): Series | undefined {
  const series = view.count('series') > 0 ? view.get('series', seriesKey(job)) : undefined
  return series && !isForgotten(series, now) ? series : undefined
}

function isForgotten({ epochMs, streaks, needsReview }: Series, now: number): boolean {
  const lastEpochMs = Math.max(epochMs, ...streaks.map(({ untilEpochMs }) => untilEpochMs))
  return !needsReview && now > lastEpochMs + idleMsMax
}

/** Returns undefined if the table is full of series that are under review. */
export function openSeries(turn: Turn, job: Job): Series | undefined {
  const { view, now } = turn
  const known = seriesOf(turn, job)
  if (!known && view.count('series') >= seriesMax) {
    const [oldest] = [...view.entries('series')]
      .filter(([, { needsReview }]) => !needsReview)
      .sort(([, a], [, b]) => a.epochMs - b.epochMs)
    if (!oldest) return undefined
    view.remove('series', oldest[0])
  }
  const counts = { probes: 0, confirmed: 0, refuted: 0, ownFailures: 0 }
  const series = { streaks: [], needsReview: false, ...counts, ...known, job: job.id, epochMs: now }
  view.put('series', seriesKey(job), series)
  return series
}

export function requestReview(turn: Turn, key: string, epochMs: number): void {
  change(turn, 'series', key, { needsReview: true })
  if (epochMs < (turn.view.get('timers', 'doubt/own') ?? Infinity)) {
    setTimer(turn, 'doubt/own', epochMs)
  }
}

export function isSamePlace(one: Place, other: Place): boolean {
  return one.site === other.site && one.node === other.node
}

/** Returns whether `inner` is the place, or one of its nodes. */
export function isWithin(inner: Place, { site, node }: Place): boolean {
  return inner.site === site && (node === undefined || inner.node === node)
}

export function placeOf({ host, report }: HomeTask): Place {
  return { site: host, ...(report?.node !== undefined && { node: report.node }) }
}

export function streakAt(series: Series | undefined, place: Place): Streak | undefined {
  return series?.streaks.find((one) => isSamePlace(one, place))
}

/** Returns the streaks of the task's site and node. */
export function streaksAround(series: Series | undefined, place: Place): Streak[] {
  return series?.streaks.filter((one) => isWithin(place, one)) ?? []
}

export function putStreak(turn: Turn, key: string, streak: Streak): void {
  const others = turn.view.get('series', key)!.streaks.filter((one) => !isSamePlace(one, streak))
  // A record has no undefined values.
  const { onlyNode, ...rest } = streak
  const own = onlyNode === undefined ? rest : streak
  change(turn, 'series', key, { streaks: [...others, own].slice(-streaksMax) })
}

/** Returns the streak after a task has worked at its place. */
export function endedStreak(streak: Streak): Streak {
  const ended = { tasks: 0, hasWorked: true, worksElsewhere: false, onlyNode: undefined }
  return { ...streak, ...ended, verdict: 'open', untilEpochMs: 0 }
}

export function isAvoided({ verdict, untilEpochMs }: Streak, now: number): boolean {
  return verdict === 'suspected' || (verdict === 'faulty' && now < untilEpochMs)
}

/** [FAIL-2] Returns whether the streak is too long to be an accident. */
export function isSuspicious(series: Series, streak: Streak): boolean {
  const { tasks, hasWorked, times, onlyNode } = streak
  const least = hasWorked ? streakAfterSuccessMin : times > 0 ? 1 : streakMin
  return onlyNode === undefined && tasks >= least + Math.min(series.ownFailures, ownFailuresMax)
}

/** [FAIL-5] */
export function isRefuted({ refuted, confirmed }: Series): boolean {
  return refuted >= refutationsMax && refuted > confirmed
}

/**
 * [FAIL-3] Returns whether a task that works at `place` shows that the streak is not the job's fault.
 * Other sites say nothing about one node of a site at which several nodes fail.
 */
export function isEvidence(series: Series, streak: Streak, place: Place): boolean {
  if (streak.node === undefined) return place.site !== streak.site
  if (place.site === streak.site) return place.node !== undefined && place.node !== streak.node
  return isConfined(series, streak)
}

/** Returns whether the node is the only one of its site at which tasks currently fail. */
export function isConfined(series: Series, { site, node }: Streak): boolean {
  const { tasks = 0, onlyNode } = streakAt(series, { site }) ?? {}
  return tasks === 0 || onlyNode === node
}

/** The owner may have changed the script of a job that was submitted long before, or afterward. */
export function isComparable(streak: Streak, { submittedEpochMs }: Job): boolean {
  return (
    submittedEpochMs >= streak.submittedEpochMs - 60_000 && submittedEpochMs <= streak.lastEpochMs
  )
}

/** [FAIL-4] The children of a failed run would be submitted again. */
export function isRepeatable(turn: Turn, task: HomeTask): boolean {
  const { job, inPlace } = task
  const isOnce = documentOf(turn, job).rerun === 0 || !!childBudgetOf(turn.view, job)
  return !inPlace && !isOnce && !hasConnected(turn, task)
}

/** [OUTSIDE-3] Without a record, a task that has the network may have used it. */
export function hasConnected(turn: Turn, { job, report }: HomeTask): boolean {
  const { network, check } = documentOf(turn, job)
  if (report?.peer !== undefined) return report.spoiled !== 'network'
  return network === 'allow' && !check && (report?.started_ms ?? 0) > 0
}

/** Adds failed tasks to the job's list of places. */
export function noteFailedAt(turn: Turn, id: JobId, added: FailedAt): void {
  const { failsAt = [] } = turn.view.get('jobs', id) ?? {}
  const isSame = (one: FailedAt): boolean =>
    isSamePlace(one, added) && one.isSetup === added.isSetup
  const tasks = (failsAt.find(isSame)?.tasks ?? 0) + added.tasks
  const others = failsAt.filter((one) => !isSame(one))
  changeJob(turn, id, { failsAt: [...others, { ...added, tasks }].slice(-placesShownMax) })
}

/** Removes the places that are no longer believed to be at fault. */
export function withdrawFailedAt(turn: Turn, id: JobId, place?: Place): void {
  const { failsAt = [] } = turn.view.get('jobs', id) ?? {}
  const left = failsAt.filter((one) => one.isSetup || (place && !isWithin(place, one)))
  if (left.length < failsAt.length) changeJob(turn, id, { failsAt: left })
}

/** An index of `homeTasks`. */
export function undecidedIn({ state, undecided }: HomeTask): string | undefined {
  return state === 'returning' ? undecided?.series : undefined
}

/** An index of `jobs`: the open single jobs by series, and whether they wait for a placement. */
export function singleJobsIn(job: Job): string | undefined {
  if (job.total > 1 || job.state.kind !== 'open' || job.parked.length > 0) return undefined
  return `${job.waiting.length > 0 ? 'pending' : 'placed'}/${seriesKey(job)}`
}
