// Job views for the web console: a page of the job list with its counts, and log reads that wait
// for new output.

import type { JobsPage, JobValues, LogPart } from '../../../protocol/api/console.ts'
import { toBase64 } from '../../../protocol/base/crypto.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import {
  inOrder,
  kindOf,
  matchesSearch,
  orderOf,
  type CachedLists,
  type JobKind,
  type JobSelection,
} from './cached-lists.ts'
import { filterOf, valuesOf, type FilterField, type JobFilter } from './job-filter.ts'
import { matchingJobs } from './job-list.ts'
import { isTaskOver, taskLog, type LogParts, type LogQuery } from './job-streams.ts'
import { jobSummary } from './job-view.ts'
import { noOlderJobs, olderJobs } from './lists/older-jobs.ts'
import { lastOffset, linesBefore } from './log-tail.ts'
import { overviewFor } from './overview.ts'

const pieceBytesMax = 256 * 1024

interface JobListQuery extends Omit<JobSelection, 'filter'> {
  readonly kind: JobKind | undefined
  readonly filter?: JobFilter
}

interface PageQuery extends JobListQuery {
  readonly skip: number
  readonly limit: number
  /** Jobs submitted later are counted but not listed. */
  readonly until?: number | undefined
  /** The jobs currently on screen. They keep their positions regardless of changes. */
  readonly shown?: readonly string[] | undefined
}

/** Like `jobsPage`, including archived jobs. */
export async function jobsPageWithOlder(tables: Tables, query: PageQuery): Promise<JobsPage> {
  const { kind, skip, limit, until = Infinity } = query
  const selection = { ...selectionOf(tables, query), kind }
  const { next } = selectPage(tables, query, [])
  const older = await olderJobs(tables, selection, { wanted: skip + limit + 1, until, next })
  return jobsPage(tables, query, older)
}

/** `next` is the job that follows the page. */
function selectPage(tables: Tables, query: PageQuery, archived: readonly Job[]) {
  const { skip, limit, until = Infinity, kind, sort } = query
  const all = listsOf(tables).of(selectionOf(tables, query))
  const resident = kind === undefined ? Object.values(all) : [all[kind]]
  const lists = [...resident, archived.toSorted(orderOf(sort))]
  const found: Job[] = []
  let left = skip
  for (const job of inOrder(lists, sort)) {
    if (job.submittedEpochMs > until || left-- > 0) continue
    if (found.length === limit) return { all, lists, found, next: job }
    found.push(job)
  }
  return { all, lists, found, next: undefined }
}

/**
 * Returns a page of jobs. The counts cover all kinds of the selected jobs, regardless of the
 * requested kind.
 */
export function jobsPage(tables: Tables, query: PageQuery, older = noOlderJobs): JobsPage {
  const { until = Infinity, sort, shown } = query
  const { all, lists, found, next } = selectPage(tables, query, older.jobs)
  const jobs = shown?.flatMap((id) => get(tables, 'jobs', id) ?? []) ?? found
  const { open, failed, done, cancelled } = all
  return {
    rows: jobs.map((job) => jobSummary(tables, job)),
    more: next !== undefined,
    newer: lists.reduce((sum, list) => sum + newerThan(until, list, sort), 0),
    ...(String(jobs.map(({ id }) => id)) !== String(found.map(({ id }) => id)) && { isOld: true }),
    counts: {
      open: open.length,
      failed: failed.length + older.counts.failed,
      done: done.length + older.counts.done,
      cancelled: cancelled.length + older.counts.cancelled,
    },
    ...(older.unsearched > 0 && { unsearched: older.unsearched }),
  }
}

/** Yields all jobs of a list. In a sorted list, the archived jobs follow, newest first. */
export async function* allJobsOf(tables: Tables, query: JobListQuery): AsyncIterable<Job> {
  const { key, like, filter } = selectionOf(tables, query)
  const sorted = query.sort === undefined ? [] : jobsInOrder(tables, query)
  yield* sorted
  const listed = new Set<string>(sorted.map(({ id }) => id))
  const state = query.kind === undefined ? 'all' : query.kind === 'open' ? 'open' : 'ended'
  for await (const id of matchingJobs(tables, { state, ownedBy: key })) {
    const job = listed.has(id) ? undefined : get(tables, 'jobs', id)
    if (!job || (query.kind ?? kindOf(job)) !== kindOf(job)) continue
    if (matchesSearch(like, job.name) && (filter?.fits(job) ?? true)) yield job
  }
}

/** Returns the resident jobs of a list, or only the first `max`. */
export function jobsInOrder(tables: Tables, query: JobListQuery, max = Infinity): readonly Job[] {
  const all = listsOf(tables).of(selectionOf(tables, query))
  const lists = query.kind === undefined ? Object.values(all) : [all[query.kind]]
  const found: Job[] = []
  for (const job of inOrder(lists, query.sort)) {
    if (found.push(job) >= max) break
  }
  return found
}

const valuesMax = 200
const valuedJobsMax = 2_000

/** Returns the distinct sites, queues and projects of a user's newest jobs, with their job counts. */
export function jobValues(tables: Tables, key: string | undefined): JobValues {
  const jobs = Object.values(listsOf(tables).of({ key })).flatMap((list) =>
    list.slice(0, valuedJobsMax),
  )
  const countValues = (field: FilterField): JobValues['site'] => {
    const counts = new Map<string, number>()
    for (const value of jobs.flatMap((job) => valuesOf(tables, job, field))) {
      if (value !== '') counts.set(value, (counts.get(value) ?? 0) + 1)
    }
    return [...counts]
      .map(([value, count]) => ({ value, jobs: count }))
      .sort((a, b) => b.jobs - a.jobs || compareBytes(a.value, b.value))
      .slice(0, valuesMax)
  }
  return { site: countValues('site'), queue: countValues('queue'), project: countValues('project') }
}

function selectionOf(tables: Tables, { filter, ...query }: JobListQuery): JobSelection {
  const isSet = filter && Object.values(filter).some((value) => value !== undefined)
  return { ...query, ...(isSet && { filter: filterOf(tables, filter) }) }
}

function listsOf(tables: Tables): CachedLists {
  return overviewFor(tables).lists
}

function newerThan(until: number, jobs: readonly Job[], sort = ''): number {
  if (until === Infinity) return 0
  let newer = 0
  for (const { submittedEpochMs } of jobs) {
    if (submittedEpochMs > until) newer++
    else if (sort === '') break
  }
  return newer
}

/**
 * Returns a task's output from an offset, where a negative offset is relative to the end. Waits
 * until there is output or the timeout expires.
 */
export async function logPart(
  parts: LogParts,
  query: Omit<LogQuery, 'follow'> & { readonly offset: number; readonly waitSeconds: number },
  signal: AbortSignal,
): Promise<LogPart> {
  const task = () => get(parts.tables, 'homeTasks', taskKey(query.job, query.task))
  const tranche = task()?.tranche ?? ''
  const isFinished = isTaskOver(parts.tables, query.job, query.task)
  const follow = query.waitSeconds > 0 && !isFinished
  const until = AbortSignal.any([signal, clock.deadline(query.waitSeconds * 1_000 + 10_000)])
  const soon = AbortSignal.any([signal, clock.deadline(query.waitSeconds * 1_000)])
  const offset =
    query.offset < 0 ? await lastOffset(parts, query, -query.offset, until) : query.offset
  const request = { ...query, offset, follow }
  for await (const bytes of taskLog(parts, request, follow ? soon : until)) {
    if (bytes.length === 0) continue
    // A new run started during the wait. Its output does not continue the previous run's.
    const run = task()?.tranche ?? tranche
    if (run !== tranche) return { run, from: 0, bytes: '', end: false }
    return { run, from: offset, bytes: toBase64(bytes.subarray(0, pieceBytesMax)), end: false }
  }
  return { run: tranche, from: offset, bytes: '', end: isFinished }
}

/** Returns the number of lines before an offset, for a log that was loaded from its end. */
export async function logLines(
  parts: LogParts,
  query: Omit<LogQuery, 'follow'> & { readonly offset: number },
  signal: AbortSignal,
): Promise<LogPart> {
  const run = get(parts.tables, 'homeTasks', taskKey(query.job, query.task))?.tranche ?? ''
  const from = Math.max(0, query.offset)
  const lines = await linesBefore(parts, { ...query, offset: from }, signal)
  return { run, from, bytes: '', end: false, ...(lines !== undefined && { linesBefore: lines }) }
}
