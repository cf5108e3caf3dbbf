// The list for the batch commands: all jobs with all their tasks in one response.

import type { BatchRow } from '../../../protocol/api/batch.ts'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import {
  commonRanges,
  formatRanges,
  rangesOf,
  subtractRanges,
} from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { uncheckedIn } from '../../../protocol/machine/home/failures/file-check.ts'
import { awaitsCommit } from '../../../protocol/machine/home/results.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { jobNameOf } from '../../scheduler/batch/job-script.ts'
import { clock } from '../../system/clock.ts'
import { localIdOf } from '../site/guests-view.ts'
import { effectivePriority, schedulingOf } from '../site/queue-order.ts'
import { jobWithNumber, keysSpokenFor } from './archived-jobs.ts'
import { firstJobs, type JobsQuery } from './job-list.ts'
import { jobSummary, numbersOf, parkedWait, tasksOf } from './job-view.ts'
import { newestFirst } from './lists/job-order.ts'
import {
  separator,
  sharedListing,
  withOwnRows,
  type SerializedRow,
} from './lists/shared-listing.ts'
import { takeTurn } from './lists/take-turn.ts'
import { overviewFor } from './overview.ts'
import type { ForecastSource } from './start/forecast.ts'
import type { Estimator } from './start/queued-sites.ts'
import { batchStarts, newEstimator } from './start/start-estimate.ts'
import { taskRow } from './task-row.ts'
import { asSeen, isOwn, maySee, publicTask, visibleTo, type Reader } from './visibility.ts'

export interface BatchQuery {
  /** Complete job ids; undefined selects all jobs. */
  readonly jobs: readonly string[] | undefined
  /** With `jobs`: also selects the jobs that have these numbers, or tasks with them. */
  readonly numbers?: readonly number[] | undefined
  readonly state: 'open' | 'all'
  readonly user: string | undefined
  readonly limit: number
  readonly before?: JobsQuery['before']
  readonly since?: JobsQuery['since']
  /** Without `jobs`: see `BatchFilter`. */
  readonly beside?: boolean
  readonly recent?: string | undefined
  /** Without `jobs`: adds these jobs, whether or not they match. */
  readonly also?: readonly string[] | undefined
}

export const batchJobsMax = 10_000
/** Number of job and task rows after which other requests get a turn. */
const rowsPerBatch = 200
/** A shorter listing is cheap enough to be computed for every request. */
const sharedJobsMin = 1_000
/** A longer listing would not fit in the cache. */
const sharedJobsMax = 50_000

/** Streams the matching jobs, newest first, as a JSON array of `BatchRow`. */
export async function* batchText(
  source: ForecastSource,
  query: BatchQuery,
  reader: Reader,
): AsyncIterable<Uint8Array> {
  const pieces = (await sharedRows(source, query, reader)) ?? currentRows(source, query, reader)
  let before = '['
  for await (const piece of pieces) {
    if (piece.length === 0) continue
    yield Buffer.from(before)
    yield piece.subarray(0, -separator.length)
    before = separator
  }
  yield Buffer.from(before === '[' ? '[]\n' : ']\n')
}

async function* currentRows(
  source: ForecastSource,
  query: BatchQuery,
  reader: Reader,
): AsyncIterable<Buffer> {
  for await (const batch of serializedRows(source, query, reader)) {
    yield Buffer.from(batch.map(({ text }) => text).join(''))
  }
}

/** Returns undefined unless a user lists all open jobs of a busy site in large pages. */
async function sharedRows(
  source: ForecastSource,
  query: BatchQuery,
  reader: Reader,
): Promise<AsyncIterable<Buffer> | undefined> {
  const { tables } = source
  if (reader === 'unrestricted' || reader.isAdmin || reader.others === 'none') return undefined
  // Without a key, the reader's own jobs cannot be identified.
  if (reader.key === '') return undefined
  if (query.state !== 'open' || query.jobs || query.user !== undefined) return undefined
  const listedBy = query.beside ? source.self.scheduler : undefined
  const open = overviewFor(tables).order.countOpen(listedBy)
  if (Math.min(open, query.limit) < sharedJobsMin || open > sharedJobsMax) return undefined
  const stranger = { user: '', key: '', isAdmin: false, others: reader.others }
  const name = `${reader.others} ${listedBy}`
  const all = { ...query, before: undefined, limit: Infinity, recent: undefined, also: undefined }
  const listing = await sharedListing(tables, { name, jobs: open }, () =>
    serializedRows(source, all, stranger),
  )
  if (!listing) return undefined
  // Both must use the same keys, which can change while the jobs are read.
  const signers = keysSpokenFor(tables, reader.key)
  const own = await selectJobs(source, { ...query, ownedBy: reader.key }, (id) =>
    signers.has(get(tables, 'jobNotes', id)!.document.key),
  )
  return withOwnRows(listing, query, signers, serializedRows(source, own, reader))
}

/** @param mayAdd whether a job of `also` or `recent` may be listed */
async function selectJobs(
  { tables, self }: ForecastSource,
  query: BatchQuery & Pick<JobsQuery, 'ownedBy'>,
  mayAdd: (id: string) => boolean,
): Promise<Job[]> {
  const { beside, recent, also = [], before, limit } = query
  const jobs = await firstJobs(tables, { ...query, listedBy: beside ? self.scheduler : undefined })
  const ended =
    recent === undefined ? [] : overviewFor(tables).order.recentlyAway(recent, clock.now())
  const listed = new Set<string>(jobs.map(({ id }) => id))
  const added = [...new Set([...also, ...ended])]
    .filter((id) => !listed.has(id))
    .flatMap((id) => get(tables, 'jobs', id) ?? [])
    .filter((job) => mayAdd(job.id) && (!before || newestFirst(job, before) > 0))
  return [...jobs, ...added].sort(newestFirst).slice(0, limit)
}

async function* serializedRows(
  source: ForecastSource,
  selected: BatchQuery | Job[],
  reader: Reader,
): AsyncIterable<readonly SerializedRow[]> {
  const { tables } = source
  const jobs = Array.isArray(selected)
    ? selected
    : selected.jobs
      ? await namedJobs(tables, selected, reader)
      : await selectJobs(source, { ...selected, ...visibleTo(reader) }, (id) =>
          maySee(tables, id, reader, 'summary'),
        )
  const estimator = newEstimator(source, clock.now())
  let [batch, rows]: [SerializedRow[], number] = [[], 0]
  for (const { id, submittedEpochMs } of jobs) {
    // The job may have been purged in the meantime.
    const job = get(tables, 'jobs', id)
    if (!job) continue
    const whole = asSeen(tables, reader, batchRow(source, job, estimator))
    const row = maySee(tables, id, reader, 'contents')
      ? whole
      : { ...whole, seenAt: '', taskRows: whole.taskRows.map(publicTask) }
    const signer = get(tables, 'jobNotes', id)!.document.key
    batch.push({ id, submittedEpochMs, signer, text: JSON.stringify(row) + separator })
    rows += 1 + row.taskRows.length
    if (rows < rowsPerBatch) continue
    yield batch
    ;[batch, rows] = [[], 0]
    await takeTurn()
  }
  yield batch
}

async function namedJobs(
  tables: Tables,
  { jobs, numbers = [], state, user, limit }: BatchQuery,
  reader: Reader,
): Promise<Job[]> {
  const ids = new Set(jobs)
  const isPreferred = (id: string): boolean =>
    user === undefined
      ? reader !== 'unrestricted' && isOwn(tables, id, reader.key)
      : get(tables, 'jobs', id)?.user === user
  for (const number of numbers)
    ids.add((await jobWithNumber(tables, number, isPreferred))?.id ?? '')
  return [...ids]
    .flatMap((id) => get(tables, 'jobs', id) ?? [])
    .filter(
      (job) => (state === 'all' || job.state.kind !== 'ended') && (user ?? job.user) === job.user,
    )
    .filter(({ id }) => maySee(tables, id, reader, 'summary'))
    .sort(newestFirst)
    .slice(0, limit)
}

function batchRow(source: ForecastSource, job: Job, estimator: Estimator): BatchRow {
  const { tables } = source
  const document = documentNow(viewOf(tables), job.id)!
  const placed = tasksOf(tables, job.id).filter(({ state }) => state !== 'waiting')
  const all = numbersOf(tables, job.id)
  const unplaced = subtractRanges(all, rangesOf(placed.map(({ task }) => task)))
  const control = get(tables, 'jobOrders', job.id)
  const dropped =
    job.state.kind === 'ended'
      ? commonRanges(unplaced, control?.dropped ?? [])
      : subtractRanges(subtractRanges(unplaced, job.waiting), job.parked)
  const left = subtractRanges(unplaced, dropped)
  const onHold = commonRanges(left, control?.held ?? [])
  const parked = subtractRanges(commonRanges(left, job.parked), onHold)
  const released = control?.heard.findLast(({ verb }) => verb === 'release')?.epochMs ?? 0
  const eligibleEpochMs = Math.max(job.eligibleEpochMs ?? 0, released)
  const summary = jobSummary(tables, job)
  const mergeFailure = document.inherits === 1 && get(tables, 'inherited', job.id)?.failure
  const uncommitted = rangesOf(
    placed.filter((one) => awaitsCommit(viewOf(tables), one)).map(({ task }) => task),
  )
  const unchecked = rangesOf(placed.filter(uncheckedIn).map(({ task }) => task))
  const now = clock.now()
  const effective = effectivePriority(source, job, now)
  return {
    ...summary,
    ...schedulingOf(source, job, now),
    ...(effective !== undefined && { effectivePriority: effective }),
    ...(parked.length > 0 && control && { parkedWait: parkedWait(control) }),
    ...(eligibleEpochMs > 0 && { eligibleEpochMs }),
    ...batchStarts(estimator, job, summary),
    ...(document.sites.length > 0 && { allowedSites: document.sites }),
    array: document.array === 1,
    ...(job.firstTaskNumber !== undefined && { taskIndices: document.tasks }),
    waiting: formatRanges(subtractRanges(subtractRanges(left, onHold), parked)),
    parked: formatRanges(parked),
    onHold: formatRanges(onHold),
    ...(dropped.length > 0 && { dropped: formatRanges(dropped) }),
    ...(mergeFailure && { mergeFailure }),
    ...(uncommitted.length > 0 && { uncommitted: formatRanges(uncommitted) }),
    ...(unchecked.length > 0 && { unchecked: formatRanges(unchecked) }),
    ...(document.network === 'allow' && { hasNetwork: true as const }),
    cores: document.cores,
    memoryMib: document.memory_mib,
    walltimeSeconds: document.walltime_seconds,
    ...(document.deadline_ms && { deadlineEpochMs: document.deadline_ms }),
    gpus: document.gpus ?? 0,
    nodes: document.chunks?.reduce((sum, { nodes }) => sum + nodes, 0) ?? 1,
    priority: document.priority ?? 1_024,
    queue: document.queue ?? '',
    project: document.project ?? '',
    seenAt: document.seen_at ?? '',
    ...(parked.length + onHold.length > 0 && dependenciesOf(tables, document)),
    ...schedulerJobsOf(source, placed),
    taskRows: placed.map((task) => {
      const row = taskRow(task)
      return row.inPlace ? row : { ...row, tranche: task.tranche }
    }),
  }
}

function dependenciesOf(tables: Tables, document: JobDocument): Pick<BatchRow, 'dependencies'> {
  const list = (document.after ?? []).flatMap(({ kind, job, delay_seconds: delaySeconds }) => {
    if (kind === 'singleton') return { kind, id: '', delaySeconds }
    const parent = get(tables, 'jobs', job)
    if (!parent || parent.state.kind === 'ended') return []
    return { kind, id: shownId({ ...parent, job }), delaySeconds }
  })
  return list.length === 0 ? {} : { dependencies: { list, isAny: document.after_any === 1 } }
}

function schedulerJobsOf(
  { tables, self }: ForecastSource,
  placed: readonly HomeTask[],
): Pick<BatchRow, 'schedulerJobs'> {
  const atHome = placed.filter(({ host, isNative }) => host === self.site && !isNative)
  const schedulerJobs = [...new Set(atHome.map(({ tranche }) => tranche))].map((tag) => {
    const hosted = get(tables, 'hostTranches', tag)
    const [id] = hosted ? localIdOf(hosted) : []
    return { name: jobNameOf(tag), ...(id !== undefined && { id }) }
  })
  return schedulerJobs.length === 0 ? {} : { schedulerJobs }
}
