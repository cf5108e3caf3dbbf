// What the web console shows of jobs: a page of the list with its counts, and a piece of a log that
// waits for more.

import { toBase64 } from '../../../protocol/base/crypto.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { JobsPage, JobValues, LogPart } from '../../http/api/console.ts'
import { get } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import {
  inOrder,
  openKeptLists,
  type JobKind,
  type JobsMeant,
  type KeptLists,
} from './cached-lists.ts'
import { filterOf, valuesOf, type FilterField, type JobFilter } from './job-filter.ts'
import { taskLog, type LogAsked, type LogParts } from './job-streams.ts'
import { jobSummary } from './job-view.ts'
import { lastOffset } from './log-tail.ts'
import { overviewOf } from './overview.ts'

const pieceBytesMax = 256 * 1024

export interface JobsAsked extends Omit<JobsMeant, 'filter'> {
  readonly kind: JobKind | undefined
  readonly filter?: JobFilter
}

/** The counts are of all kinds that are meant, whatever kind is asked for. */
export function jobsPage(
  tables: Tables,
  asked: JobsAsked & {
    readonly skip: number
    readonly limit: number
    /** Later jobs are counted, and in no row. */
    readonly until?: number | undefined
    /** Those that the reader has before him: they stay in their places, whatever has changed. */
    readonly shown?: readonly string[] | undefined
  },
): JobsPage {
  const { skip, limit, until = Infinity, kind, sort, shown } = asked
  const all = listsOf(tables).of(meantBy(tables, asked))
  const lists = kind === undefined ? Object.values(all) : [all[kind]]
  const found: Job[] = []
  let [left, more] = [skip, false]
  for (const job of inOrder(lists, sort)) {
    if (job.submittedEpochMs > until || left-- > 0) continue
    more = found.length === limit
    if (more) break
    found.push(job)
  }
  const jobs = shown?.flatMap((id) => get(tables, 'jobs', id) ?? []) ?? found
  const { open, failed, done, cancelled } = all
  return {
    rows: jobs.map((job) => jobSummary(tables, job)),
    more,
    newer: lists.reduce((sum, list) => sum + newerThan(until, list, sort), 0),
    ...(String(jobs.map(({ id }) => id)) !== String(found.map(({ id }) => id)) && { isOld: true }),
    counts: {
      open: open.length,
      failed: failed.length,
      done: done.length,
      cancelled: cancelled.length,
    },
  }
}

/** What the pages of a list show; all of it when there is no `most`. */
export function jobsInOrder(tables: Tables, asked: JobsAsked, most = Infinity): readonly Job[] {
  const all = listsOf(tables).of(meantBy(tables, asked))
  const lists = asked.kind === undefined ? Object.values(all) : [all[asked.kind]]
  const found: Job[] = []
  for (const job of inOrder(lists, asked.sort)) {
    if (found.push(job) >= most) break
  }
  return found
}

const valuesMax = 200

/** What the jobs of a person have in some fields, and how many have it. */
export function jobValues(tables: Tables, key: string | undefined): JobValues {
  const jobs = Object.values(listsOf(tables).of({ key })).flat()
  const choices = (field: FilterField): JobValues['site'] => {
    const counts = new Map<string, number>()
    for (const value of jobs.flatMap((job) => valuesOf(tables, job, field))) {
      if (value !== '') counts.set(value, (counts.get(value) ?? 0) + 1)
    }
    return [...counts]
      .map(([value, count]) => ({ value, jobs: count }))
      .sort((a, b) => b.jobs - a.jobs || compareBytes(a.value, b.value))
      .slice(0, valuesMax)
  }
  return { site: choices('site'), queue: choices('queue'), project: choices('project') }
}

function meantBy(tables: Tables, { filter, ...asked }: JobsAsked): JobsMeant {
  return { ...asked, ...(filter && { filter: filterOf(tables, filter) }) }
}

function listsOf(tables: Tables): KeptLists {
  return overviewOf(tables)?.lists ?? openKeptLists(tables)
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
 * What a task has written from an offset on; a negative one counts from the end. Waits until there
 * is something, or the time is up.
 */
export async function logPart(
  parts: LogParts,
  asked: Omit<LogAsked, 'follow'> & { readonly offset: number; readonly waitSeconds: number },
  signal: AbortSignal,
): Promise<LogPart> {
  const task = () => get(parts.tables, 'homeTasks', taskKey(asked.job, asked.task))
  const { state = 'waiting', tranche = '' } = task() ?? {}
  const isOver =
    state === 'done' ||
    state === 'failed' ||
    state === 'cancelled' ||
    get(parts.tables, 'jobs', asked.job)?.state.kind === 'ended'
  const follow = asked.waitSeconds > 0 && !isOver
  const until = AbortSignal.any([signal, clock.deadline(asked.waitSeconds * 1_000 + 10_000)])
  const soon = AbortSignal.any([signal, clock.deadline(asked.waitSeconds * 1_000)])
  const offset =
    asked.offset < 0 ? await lastOffset(parts, asked, -asked.offset, until) : asked.offset
  const wanted = { ...asked, offset, follow }
  for await (const bytes of taskLog(parts, wanted, follow ? soon : until)) {
    if (bytes.length === 0) continue
    // Another run began while this one was waited for: its first bytes are no continuation.
    const run = task()?.tranche ?? tranche
    if (run !== tranche) return { run, from: 0, bytes: '', end: false }
    return { run, from: offset, bytes: toBase64(bytes.subarray(0, pieceBytesMax)), end: false }
  }
  return { run: tranche, from: offset, bytes: '', end: isOver }
}
