// Estimates a job's completion time and final cost from its current rate of progress. There is no
// estimate for a job with few finished tasks or one that is stalled.
//
// Invariant: the cost does not depend on the number of tasks, because only an evenly spaced sample
// is read.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { rangesSize, type Ranges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { numbersOf } from './job-view.ts'

const readMax = 1_000
const endedMin = 10
/** Number of completions that suffices to estimate the rate. */
const rateSampleSize = 60
/** A shorter time in which no task starts or ends is never a stall. */
const stallMsMin = 20_000

export interface Run {
  readonly startedMs: number
  /** End time. Undefined while the task is running. */
  readonly endedMs?: number | undefined
}

export function estimateCompletion(
  tables: Tables,
  job: Job,
  nowEpochMs: number,
): Pick<JobDetail, 'endsAboutEpochMs' | 'costsAbout'> {
  const { id, total, done, failed, cancelled, spent } = job
  const finished = done + failed
  const left = total - finished - cancelled
  if (job.state.kind !== 'open' || job.rental || finished < endedMin || left === 0) return {}
  return {
    ...endOf(tables, id, { left: left / Math.max(1, total / readMax), nowMs: nowEpochMs }),
    ...(spent > 0n && { costsAbout: String((spent * BigInt(finished + left)) / BigInt(finished)) }),
  }
}

interface CachedEstimate {
  readonly atMs: number
  readonly end: Pick<JobDetail, 'endsAboutEpochMs'>
}

/**
 * Cache of recent estimates. Open pages poll every second, but the estimate has a resolution of
 * minutes.
 */
const cache = new WeakMap<Tables, BoundedMap<JobId, CachedEstimate>>()
const cacheSizeMax = 256
const cacheMs = 10_000

function endOf(
  tables: Tables,
  id: JobId,
  { left, nowMs }: { readonly left: number; readonly nowMs: number },
): CachedEstimate['end'] {
  const recent = cache.getOrInsertComputed(
    tables,
    () => new BoundedMap<JobId, CachedEstimate>(cacheSizeMax),
  )
  const known = recent.get(id)
  if (known && Math.abs(nowMs - known.atMs) < cacheMs) return known.end
  const leftMs = timeLeft(runsOf(tables, id), { left, nowMs })
  const end = leftMs === undefined ? {} : { endsAboutEpochMs: aboutTime(nowMs, leftMs) }
  recent.refresh(id, { atMs: nowMs, end })
  return end
}

/** Rounds the estimate up, so that it does not flicker. */
function aboutTime(nowEpochMs: number, leftMs: number): number {
  const stepMs = leftMs > 3_600_000 ? 600_000 : 60_000
  return Math.ceil((nowEpochMs + leftMs) / stepMs) * stepMs
}

/**
 * Estimates the remaining time from the remaining work and the recent concurrency.
 * @param runs all tasks, or every n-th task, in which case `left` must also be divided by n
 */
export function timeLeft(
  runs: readonly Run[],
  { left, nowMs }: { readonly left: number; readonly nowMs: number },
): number | undefined {
  const ends = runs.flatMap(({ endedMs }) => endedMs ?? []).toSorted((a, b) => b - a)
  const running = runs
    .filter(({ endedMs }) => endedMs === undefined)
    .map(({ startedMs }) => Math.max(0, nowMs - startedMs))
  if (ends.length < endedMin) return undefined
  const half = ends[Math.floor(ends.length / 2)]!
  const later = runs.filter(({ endedMs = 0 }) => endedMs >= half)
  if (isStalled(runs, later, ends, nowMs)) return undefined
  const each = later.reduce((sum, one) => sum + one.endedMs! - one.startedMs, 0) / later.length
  // Long tasks that started together also finish together, so the window spans at least two task
  // durations.
  const fromMs = Math.min(nowMs - 2 * each, ends[Math.min(rateSampleSize, ends.length) - 1]!)
  const ranMs = runs.reduce(
    (sum, { startedMs, endedMs = nowMs }) =>
      sum + Math.max(0, Math.min(endedMs, nowMs) - Math.max(startedMs, fromMs)),
    0,
  )
  const concurrency = ranMs / (nowMs - fromMs)
  if (!(concurrency > 0)) return undefined
  const elapsedMs = running.reduce((sum, ms) => sum + Math.min(ms, each), 0)
  // The last task starts when the first slot becomes free.
  const lastMs =
    left > running.length
      ? 2 * each - Math.min(each, Math.max(0, ...running))
      : each - Math.min(each, ...running)
  return Math.max((left * each - elapsedMs) / concurrency, lastMs)
}

/**
 * Returns whether no task has started or ended for much longer than is usual for the job.
 * @param recent the tasks that ended last
 * @param ends end times, newest first
 */
function isStalled(
  runs: readonly Run[],
  recent: readonly Run[],
  ends: readonly number[],
  nowMs: number,
): boolean {
  const starts = runs.flatMap(({ startedMs, endedMs }) => (endedMs === undefined ? startedMs : []))
  const gapMs = (ends[0]! - ends[endedMin - 1]!) / (endedMin - 1)
  const longestMs = Math.max(...recent.map(({ startedMs, endedMs }) => endedMs! - startedMs))
  const usualMs = Math.max(stallMsMin, 4 * gapMs, starts.length > 0 ? 2 * longestMs : 0)
  return nowMs - Math.max(ends[0]!, ...starts) > usualMs
}

function runsOf(tables: Tables, id: JobId): readonly Run[] {
  return spread(numbersOf(tables, id), readMax).flatMap((number): readonly Run[] => {
    const { state, report } = get(tables, 'homeTasks', taskKey(id, number)) ?? {}
    const { started_ms: startedMs = 0, ended_ms: endedMs = 0, halt } = report ?? {}
    if (startedMs === 0) return []
    if (state === 'running') return halt === undefined ? [{ startedMs }] : []
    return endedMs >= startedMs && (state === 'done' || state === 'returning')
      ? [{ startedMs, endedMs }]
      : []
  })
}

/** Returns at most `max` evenly spaced numbers from the ranges. */
export function spread(ranges: Ranges, max: number): readonly number[] {
  const step = Math.max(1, rangesSize(ranges) / max)
  const found: number[] = []
  let [before, next] = [0, 0]
  for (const [from, to] of ranges) {
    const size = to - from + 1
    for (; Math.floor(next) < before + size; next += step) {
      found.push(from + Math.floor(next) - before)
    }
    before += size
  }
  return found
}
