// When a job is done, and what it costs, if it goes on as it does now. Nothing is said where that
// cannot be known: of a job of few tasks, or one that stands still.
//
// Invariant: a look costs the same however many tasks there are, because only some of them are
// read, spread over all.

import type { JobId } from '../../../protocol/base/ids.ts'
import { rangesSize, type Ranges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { JobDetail } from '../../http/api/jobs.ts'
import { get } from '../../loop/tables.ts'
import { numbersOf } from './job-view.ts'

const readMax = 1_000
const endedMin = 10
/** So many ends tell the pace well enough. */
const endsMeant = 60

export interface Run {
  readonly startedMs: number
  /** Undefined while it runs. */
  readonly endedMs?: number | undefined
}

export function paceOf(
  tables: Tables,
  job: Job,
  nowEpochMs: number,
): Pick<JobDetail, 'endsAboutEpochMs' | 'costsAbout'> {
  const { id, total, done, failed, cancelled, spent } = job
  const over = done + failed
  const left = total - over - cancelled
  if (job.state.kind !== 'open' || over < endedMin || left === 0) return {}
  return {
    ...endOf(tables, id, { left: left / Math.max(1, total / readMax), nowMs: nowEpochMs }),
    ...(spent > 0n && { costsAbout: String((spent * BigInt(over + left)) / BigInt(over)) }),
  }
}

interface Told {
  readonly atMs: number
  readonly end: Pick<JobDetail, 'endsAboutEpochMs'>
}

/** What was told lately. Open pages ask once a second, and the end is told in minutes. */
const told = new WeakMap<Tables, Map<JobId, Told>>()
const toldMax = 256
const goodMs = 10_000

function endOf(
  tables: Tables,
  id: JobId,
  { left, nowMs }: { readonly left: number; readonly nowMs: number },
): Told['end'] {
  const lately = told.get(tables) ?? new Map<JobId, Told>()
  told.set(tables, lately)
  const known = lately.get(id)
  if (known && Math.abs(nowMs - known.atMs) < goodMs) return known.end
  const leftMs = timeLeft(runsOf(tables, id), { left, nowMs })
  const end = leftMs === undefined ? {} : { endsAboutEpochMs: aboutTime(nowMs, leftMs) }
  lately.delete(id)
  lately.set(id, { atMs: nowMs, end })
  if (lately.size > toldMax) lately.delete(lately.keys().next().value!)
  return end
}

/** Rounded up, so that it does not flicker. */
function aboutTime(nowEpochMs: number, leftMs: number): number {
  const stepMs = leftMs > 3_600_000 ? 600_000 : 60_000
  return Math.ceil((nowEpochMs + leftMs) / stepMs) * stepMs
}

/**
 * The work that is left, by how many ran at a time of late.
 * @param runs of all tasks, or of every n-th; `left` is then the n-th part, too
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
  const each = later.reduce((sum, one) => sum + one.endedMs! - one.startedMs, 0) / later.length
  // Long tasks that began together end together, too.
  const fromMs = Math.min(nowMs - 2 * each, ends[Math.min(endsMeant, ends.length) - 1]!)
  const ranMs = runs.reduce(
    (sum, { startedMs, endedMs = nowMs }) =>
      sum + Math.max(0, Math.min(endedMs, nowMs) - Math.max(startedMs, fromMs)),
    0,
  )
  const atOnce = ranMs / (nowMs - fromMs)
  if (!(atOnce > 0)) return undefined
  const begunMs = running.reduce((sum, ms) => sum + Math.min(ms, each), 0)
  // The last one begins when the first slot is free.
  const lastMs =
    left > running.length
      ? 2 * each - Math.min(each, Math.max(0, ...running))
      : each - Math.min(each, ...running)
  return Math.max((left * each - begunMs) / atOnce, lastMs)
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

/** At most so many of the numbers, at equal distances. */
export function spread(ranges: Ranges, most: number): readonly number[] {
  const step = Math.max(1, rangesSize(ranges) / most)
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
