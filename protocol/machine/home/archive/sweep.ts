// [ARCHIVE-2] Keeps only the newest finished jobs resident, and purges archived jobs when their
// retention period ends. Each sweep is bounded, so the same code converts the database of an earlier
// version while the site is running.

import { compareBytes } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import type { PurgeHour } from '../../model/archive-records.ts'
import type { Job } from '../../model/home-records.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { isWaitedFor, mayBeInheritedBySingleton } from '../waiting.ts'
import { isUnsettled, trancheIdsOf } from './job-records.ts'
import { archiveJob, isFinished, queueKey, restoreJob, type FinishedJob } from './move-job.ts'
import { heldUntil, purgeJob, purgeTime } from './purge.ts'

const timer = 'archive/own'
/** A job weighs one for each task and for this much of its script and environment. */
const noteCharactersPerTask = 512
/** The resident finished jobs weigh at most this much on average. */
const weightPerJob = 40
/** A large array stays resident while its owner is likely to fetch its results. */
const largeGraceMs = 300_000
const sweepDelayMs = 1_000
const retryMs = 60_000
/**
 * The jobs of an hour with at least this many are purged at long intervals. Scattered reads of old
 * records make LevelDB rewrite its files (node/store/key-filter.ts), but a burst does so only once.
 */
const busyHourJobs = 200
const busyPurgeIntervalMs = 900_000
/** A retention period has at least this many intervals. */
const busyPurgesMin = 100
/** The weight that a sweep moves, beyond the job with which it crosses this limit. */
const sweepWeightMax = 4_000

function residentMax({ self }: Turn): number {
  return self.finishedJobsResident ?? limits.finishedJobsResident
}

function weightOf({ view }: Turn, { id, total }: Job): number {
  return total + Math.floor(view.get('jobNotes', id)!.note.length / noteCharactersPerTask)
}

function sweepBy(turn: Turn, epochMs: number): void {
  if (epochMs < (turn.view.get('timers', timer) ?? Infinity)) setTimer(turn, timer, epochMs)
}

/** Runs at the end of a step. Jobs are archived in groups, which share a commit. */
export function scheduleSweep(turn: Turn): void {
  const { view, now } = turn
  const finished = view.keysPut('jobs').flatMap((id) => {
    const job = view.get('jobs', id)!
    return isFinished(job) ? job : []
  })
  if (finished.length === 0) return
  if (10 * view.countWhere('jobs', isFinished) > 11 * residentMax(turn))
    sweepBy(turn, now + sweepDelayMs)
  else if (finished.some((job) => weightOf(turn, job) > weightPerJob)) {
    sweepBy(turn, now + largeGraceMs)
  }
}

/** Runs at startup and after a reload, because the retention period may have changed. */
export function applyRetention(turn: Turn): void {
  const { view } = turn
  const finished = view.where('jobs', isFinished) as FinishedJob[]
  for (const { id, state } of finished) {
    const dueMs = purgeTime(turn, state.epochMs)
    if (view.get('timers', `forget/${id}`) !== dueMs) setTimer(turn, `forget/${id}`, dueMs)
  }
  const isLarge = (job: Job): boolean => weightOf(turn, job) > weightPerJob
  if (finished.length > residentMax(turn) || finished.some(isLarge) || oldestHour(turn)) {
    sweepBy(turn, turn.now)
  }
}

export function onSweepDue(turn: Turn): void {
  const purgeMs = purgeArchived(turn)
  const archiveMs = archiveSurplus(turn)
  sweepBy(turn, Math.min(purgeMs, archiveMs))
}

/** Returns when the next sweep is needed. */
function archiveSurplus(turn: Turn): number {
  const { view, now } = turn
  const finished = (view.where('jobs', isFinished) as FinishedJob[]).sort(
    (a, b) => b.state.epochMs - a.state.epochMs || compareBytes(a.id, b.id),
  )
  const jobsMax = residentMax(turn)
  const surplus = finished.splice(jobsMax)
  let [nextMs, weight] = [Infinity, 0]
  for (const job of finished) {
    const own = weightOf(turn, job)
    const graceEndMs = job.state.epochMs + largeGraceMs
    if (weight + own <= jobsMax * weightPerJob) weight += own
    else if (graceEndMs <= now) surplus.push(job)
    else nextMs = Math.min(nextMs, graceEndMs)
  }
  let [moved, left] = [0, surplus.length]
  for (const job of surplus.reverse()) {
    if (moved >= sweepWeightMax) break
    left--
    if (isNeeded(turn, job)) nextMs = Math.min(nextMs, now + retryMs)
    else {
      moved += weightOf(turn, job)
      // A job that outlives its retention period is examined again after another.
      const isHeld = purgeTime(turn, job.state.epochMs) <= now && heldUntil(turn, job) > now
      const sinceEpochMs = isHeld ? now : job.state.epochMs
      archiveJob(turn, job, sinceEpochMs)
      nextMs = Math.min(nextMs, purgeTime(turn, sinceEpochMs))
    }
  }
  if (left === 0) return nextMs
  turn.effects.push({ kind: 'logArchiving', left })
  return now + 1
}

/** Scans of the resident records must find a job for which something can still happen. */
function isNeeded(turn: Turn, job: FinishedJob): boolean {
  const { view } = turn
  const hasCommands = (id: string): boolean => (view.get('trancheOrders', id)?.open.length ?? 0) > 0
  return (
    isUnsettled(view, job) ||
    view.before('jobs', job.id) !== job ||
    trancheIdsOf(view, job.id).some(hasCommands) ||
    isWaitedFor(turn, job.id) ||
    mayBeInheritedBySingleton(turn, job.id, job.state.epochMs)
  )
}

function oldestHour({ view }: Turn): PurgeHour | undefined {
  let oldest: PurgeHour | undefined
  for (const [, one] of view.entries('purgeHours'))
    if (!oldest || one.hour < oldest.hour) oldest = one
  return oldest
}

/** Returns when the next job is due. Within an hour, jobs go in the order of their archiving. */
function purgeArchived(turn: Turn): number {
  const { view, now } = turn
  let moved = 0
  for (let hour = oldestHour(turn); hour; hour = oldestHour(turn)) {
    let { first } = hour
    let nextMs: number | undefined
    const busyUnitMs = Math.min(
      busyPurgeIntervalMs,
      Math.ceil((turn.self.keepResultsSeconds * 1_000) / busyPurgesMin),
    )
    const unitMs = hour.next < busyHourJobs ? 1 : Math.max(1, busyUnitMs)
    for (; first < hour.next; first++) {
      const entry = view.get('purgeQueue', queueKey(hour.hour, first))
      const dueMs = entry ? Math.ceil(purgeTime(turn, entry.endedEpochMs) / unitMs) * unitMs : now
      // A busy site purges in groups, and a backlog at once.
      if (dueMs > now) nextMs = Math.max(dueMs, moved > 0 ? now + sweepDelayMs : 0)
      else if (moved >= sweepWeightMax) nextMs = now + 1
      if (nextMs !== undefined) break
      const job = entry && view.get('jobs', entry.job)
      moved += job ? weightOf(turn, job) : 1
      if (job && heldUntil(turn, job) > now) {
        restoreJob(turn, job.id)
        // A job that has changed in this step stays resident until the next sweep.
        view.put('jobs', job.id, { ...job })
      } else if (job) purgeJob(turn, job)
    }
    if (nextMs === undefined) view.remove('purgeHours', String(hour.hour))
    else {
      if (first !== hour.first) view.put('purgeHours', String(hour.hour), { ...hour, first })
      return nextMs
    }
  }
  return Infinity
}
