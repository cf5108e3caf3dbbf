// Lists jobs for all batch commands: one line per job, or per started array task. The pending tasks
// of an array share a line.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { TaskRow } from '../../protocol/api/jobs.ts'
import type { QueryOf } from '../../protocol/api/route-request.ts'
import { jobOfDecimal, shownId } from '../../protocol/base/decimal-id.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  formatRanges,
  rangesHave,
  rangesSize,
  rangesValues,
  type Ranges,
} from '../../protocol/base/ranges.ts'
import type { TaskMetrics } from '../../protocol/rules/jobs/metrics/task-metrics.ts'
import { commitReasons } from '../../protocol/rules/jobs/task-reason.ts'
import type { Wait } from '../../protocol/rules/jobs/wait-reason.ts'
import type { Context } from '../base/command.ts'
import { printable } from '../base/output.ts'
import { userName } from '../base/user-key.ts'
import { cursorAt } from '../jobs/job-filter.ts'
import { taskRanges } from '../jobs/task-rows.ts'
import { asRejected, copyBack, withRejection } from '../results/copy-back.ts'
import { expectsCopyBack, isCopiedBack, warnOfMissingRecords } from '../results/lost-records.ts'
import { followsOpen, withOpen } from '../results/open-jobs.ts'
import { expiredJobs, openRecords, type JobRecord, type Records } from '../results/records.ts'
import { rescanDue } from '../results/rescan.ts'
import { agentMayRun } from '../results/start-agent.ts'
import { streamFiles } from '../results/stream-files.ts'
import { readId, rowsOfIds, type NamedJob } from './job-ids.ts'

/**
 * `parked`: waiting for a dependency or a begin time. `returning`: finished, but not yet copied
 * back. `walltime`, `memory`: killed at that limit. `lost`: abandoned because no site could run it.
 */
export type LineState =
  | 'waiting'
  | 'parked'
  | 'held'
  | 'running'
  | 'suspended'
  | 'returning'
  | 'done'
  | 'failed'
  | 'cancelled'
  | 'walltime'
  | 'memory'
  | 'lost'

export interface Line extends TaskMetrics {
  readonly row: BatchRow
  readonly record: JobRecord | undefined
  readonly id: string
  /** Array task number. Undefined for a non-array job and for a group of pending tasks. */
  readonly task: number | undefined
  /** The pending tasks of an array, as ranges. */
  readonly waiting: string
  readonly state: LineState
  /** 0-255; 0 until the task has an exit code. */
  readonly exitCode: number
  readonly site: string
  readonly detail: string
  /** [COMMIT-3] Why the task has failed although its script succeeded. */
  readonly rejection?: string
  /** The pending reason at the home. Absent for a task that has been placed at a site. */
  readonly wait?: Wait
  /** Expected start time of a pending line, if known. */
  readonly expectedStartEpochMs?: number | undefined
  /** The site name through which `-M` selected this line. */
  readonly cluster?: string
  readonly startedEpochMs: number | undefined
  readonly endedEpochMs: number | undefined
}

/** A context in which queries return only a part of each line, or none of it. */
export interface NarrowedContext extends Context {
  narrow(line: Line): Line | undefined
  /** `narrow` drops the jobs that the site's scheduler lists by itself, so they are not requested. */
  readonly isBeside?: boolean
  /**
   * With `isBeside`: receives the user's finished jobs whose placeholders the scheduler may still
   * list. It is not called if the daemon cannot select them.
   */
  onRecent?(rows: readonly BatchRow[]): void
  /** An earlier result, which answers a query for some of its ids. */
  readonly found?: Found & { readonly ids: ReadonlySet<string> }
}

interface LineQuery {
  /** Decimal job ids, optionally with tasks: `12`, `12_3`, `12[3-5]`, `12.3`, `12.site`. */
  readonly ids?: readonly string[]
  readonly state: 'open' | 'all'
  readonly user?: string | undefined
  /** Without ids, the daemon may omit the jobs that ended before this time. */
  readonly since?: number | undefined
}

export interface Found {
  readonly lines: readonly Line[]
  /** Ids that match no job. */
  readonly unknown: readonly string[]
  /** The job and tasks that each requested id means. */
  readonly named: ReadonlyMap<string, NamedJob>
}

const rowsMax = 10_000
/** The header of a request is limited to 16 KiB. */
const addedIdsMax = 500

/** Queries the daemon, copies back the results of finished tasks, and returns the lines to show. */
export async function findLines(context: Context, query: LineQuery): Promise<Found> {
  const { ids, user } = query
  if (!ids) {
    const lines: (readonly Line[])[] = []
    for await (const page of linePages(context, query)) lines.push(page)
    return { lines: lines.flat(), unknown: [], named: new Map() }
  }
  const { found } = context as Partial<NarrowedContext>
  const isKnown = found && user === undefined && ids.every((text) => found.ids.has(text))
  const all = isKnown ? found : await linesOfIds(context, ids, user)
  const asked = new Set(ids)
  const named = new Map([...all.named].filter(([text]) => asked.has(text)))
  const jobs = new Set(Array.from(named.values(), ({ job }) => job))
  const lines = narrowedLines(
    context,
    all.lines.filter(({ row }) => jobs.has(row.job)),
  )
  const byJob = Map.groupBy(lines, ({ row }) => row.job)
  const unknown = ids.filter((text) => {
    const one = named.get(text)
    return !one || selectLines(byJob.get(one.job) ?? [], [one]).length === 0
  })
  const requested = Map.groupBy(named.values(), ({ job }) => job)
  return {
    lines: [...byJob].flatMap(([job, own]) => {
      const tasks = requested.get(job)
      return tasks ? selectLines(own, tasks) : []
    }),
    unknown,
    named,
  }
}

async function linesOfIds(
  context: Context,
  ids: readonly string[],
  user: string | undefined,
): Promise<Omit<Found, 'unknown'>> {
  const records = openRecords(context.terminal)
  const { rows, named } = await rowsOfIds(context, ids, user)
  // The messages of a job remain after the daemon has purged it.
  const jobs = ids.flatMap(
    (text) => named.get(text)?.job ?? jobOfDecimal(readId(text)?.id ?? '') ?? [],
  )
  const alone = !rows.some(({ job }) => followsOpen(records, job))
  return { lines: await linesAfterCopyBack(context, records, rows, { jobs, alone }), named }
}

function narrowedLines(context: Context, lines: readonly Line[]): readonly Line[] {
  const { narrow } = context as Partial<NarrowedContext>
  return narrow ? lines.flatMap((line) => narrow(line) ?? []) : lines
}

/** Yields the lines of all jobs that match, newest first, some thousand jobs at a time. */
export async function* linePages(
  context: Context,
  { state, user, since }: Omit<LineQuery, 'ids'>,
): AsyncIterable<readonly Line[]> {
  const records = openRecords(context.terminal)
  const page = (more: QueryOf<'GET /v1/batch'>): Promise<readonly BatchRow[]> =>
    context.client().call('GET /v1/batch', { query: { state, user, limit: rowsMax, ...more } })
  const bounds = state === 'all' && since ? { since: Math.max(0, Math.floor(since)) } : undefined
  const { isBeside, onRecent } = context as Partial<NarrowedContext>
  // The jobs that await their copy-back would otherwise need a second request.
  const also = isBeside ? records.openIds().slice(0, addedIdsMax) : []
  const beside: QueryOf<'GET /v1/batch'> | undefined = isBeside
    ? {
        beside: 1,
        recent: onRecent && userName(context.terminal),
        also: also.length > 0 ? also : undefined,
      }
    : undefined
  const isSelected = ({ user: owner, endedEpochMs }: BatchRow): boolean =>
    (user ?? owner) === owner &&
    (endedEpochMs === undefined || (state === 'all' && endedEpochMs >= (bounds?.since ?? 0)))
  let rows = await page({ ...bounds, ...beside })
  for (let alone = false; ; alone = true) {
    const lines = await linesAfterCopyBack(context, records, rows, { jobs: undefined, alone })
    if (beside) onRecent?.(rows.filter((row) => row.endedEpochMs && row.user === beside.recent))
    yield narrowedLines(context, beside ? lines.filter(({ row }) => isSelected(row)) : lines)
    // A page lacks the jobs that were purged while it was sent, so a short one may not be the last.
    if (rows.length < rowsMax / 2) return
    rows = await page({ ...bounds, ...beside, before: cursorAt(rows.at(-1)!) })
  }
}

/** Unless the rows are `alone`, the user's other finished jobs are copied back too. */
async function linesAfterCopyBack(
  context: Context,
  records: Records,
  rows: readonly BatchRow[],
  { jobs, alone }: { readonly jobs: readonly string[] | undefined; readonly alone: boolean },
): Promise<readonly Line[]> {
  await copyBack(context, records, alone ? rows : await withOpen(context, records, rows))
  if (!agentMayRun(context.terminal)) await rescanDue(context, records)
  const lines = rows
    .flatMap((row) => linesOf(context, row, records.get(row.job)))
    // The delay is caused by the rescan and was not requested by the owner.
    .map((line): Line =>
      line.state === 'parked' && records.awaitsRescan(line.row.job)
        ? { ...line, state: 'waiting', wait: { reason: 'auction' } }
        : line,
    )
  const unrecorded = lines.filter(
    ({ row, record }) =>
      !record &&
      !row.isPurged &&
      expectsCopyBack(context, row) &&
      (row.uncommitted ?? row.copyBack?.tasksPending),
  )
  await warnOfMissingRecords(context, [...new Set(unrecorded.map(({ row }) => row))])
  // Print after computing the lines, so that a job never shows as finished before its messages.
  const notes = records.takeNotes(jobs && [...jobs, expiredJobs])
  if (notes !== '') await context.terminal.err.write(notes)
  return lines
}

/** Selects the requested lines, narrowing groups of pending tasks to the requested tasks. */
function selectLines(lines: readonly Line[], named: readonly NamedJob[]): readonly Line[] {
  const isWhole = named.some(({ tasks }) => tasks === undefined)
  if (isWhole) return lines
  const tasks = named.reduce<Ranges>((all, one) => addRanges(all, one.tasks!), emptyRanges)
  return lines.flatMap((line): Line | [] => {
    if (!line.row.array) return line
    if (line.task !== undefined) return rangesHave(tasks, line.task) ? line : []
    const common = commonRanges(taskRanges(line.waiting), tasks)
    const size = rangesSize(common)
    if (size === 1) return { ...line, waiting: '', task: common[0]![0] }
    return size === 0 ? [] : { ...line, waiting: formatRanges(common) }
  })
}

/** Every batch command prints these texts, and a name may be another user's. */
function withPrintable<Of>(of: Of, field: keyof Of): Of {
  const text = of[field]
  const shown = typeof text === 'string' ? printable(text) : text
  return shown === text ? of : { ...of, [field]: shown }
}

function linesOf(context: Context, row: BatchRow, record: JobRecord | undefined): Line[] {
  const isExpected = record !== undefined || expectsCopyBack(context, row)
  const base = {
    row: withPrintable(row, 'name'),
    record: record && withPrintable(record, 'comment'),
    id: shownId(row),
  }
  const unplaced = (['waiting', 'parked', 'onHold', 'dropped'] as const).flatMap((kind): Line[] =>
    (row[kind] ?? '') === ''
      ? []
      : [
          {
            ...base,
            task: undefined,
            waiting: row.array ? row[kind]! : '',
            state: unplacedState(row, kind),
            exitCode: row.state === 'expired' ? 1 : 0,
            site: '',
            detail: row.note,
            startedEpochMs: undefined,
            endedEpochMs: row.endedEpochMs,
            ...waitOf(row, unplacedState(row, kind)),
          },
        ],
  )
  const tasks = row.taskRows.map((known): Line => {
    const isAwaited = isExpected && !isCopiedBack(row, record, known)
    // [COMMIT-6] Purged results never arrive.
    const task = isAwaited && row.isPurged ? asRejected(known) : withRejection(known, record)
    const state = stateOf(task, !isAwaited || row.isPurged === true)
    const failed = state === 'failed' || state === 'walltime' || state === 'memory'
    return {
      ...base,
      waiting: '',
      task: row.array ? task.task : undefined,
      state,
      exitCode: task.exitCode !== undefined && task.exitCode >= 0 ? task.exitCode : failed ? 1 : 0,
      site: task.site,
      ...((task !== known || commitReasons.some((one) => one === task.reason)) && {
        rejection: `gridnode: ${printable(task.detail ?? 'its run did not count')}`,
      }),
      detail: task.detail ?? (state === 'waiting' ? `queued at ${task.site}` : ''),
      ...(state === 'waiting' && { expectedStartEpochMs: row.expectedStarts?.[task.contract] }),
      startedEpochMs: task.startedEpochMs,
      endedEpochMs: task.endedEpochMs,
      ...(task.cpuMs !== undefined && { cpuMs: task.cpuMs }),
      ...(task.memoryBytesPeak !== undefined && { memoryBytesPeak: task.memoryBytesPeak }),
      ...(task.gpuPercent !== undefined && { gpuPercent: task.gpuPercent }),
      ...(task.gpuMemoryBytesPeak !== undefined && { gpuMemoryBytesPeak: task.gpuMemoryBytesPeak }),
      ...(task.partial && { partial: task.partial }),
    }
  })
  return [...unplaced, ...tasks]
}

function waitOf(row: BatchRow, state: LineState): Pick<Line, 'wait' | 'expectedStartEpochMs'> {
  if (state === 'held') return { wait: { reason: 'held' } }
  if (state !== 'waiting' && state !== 'parked') return {}
  const wait: Wait =
    state === 'parked'
      ? (row.parkedWait ?? { reason: 'dependency' })
      : (row.wait ?? { reason: 'resources' })
  const forecast = state === 'waiting' ? row.waitingStartEpochMs : undefined
  return { wait, expectedStartEpochMs: wait.untilEpochMs ?? forecast }
}

function unplacedState(
  row: BatchRow,
  kind: 'waiting' | 'parked' | 'onHold' | 'dropped',
): LineState {
  if (kind === 'dropped') return 'cancelled'
  if (row.endedEpochMs === undefined) return kind === 'onHold' ? 'held' : kind
  return row.state === 'cancelled' ? 'cancelled' : 'lost'
}

function stateOf(task: TaskRow, back: boolean): LineState {
  const { state } = task
  switch (state) {
    case 'queued':
      return 'waiting'
    case 'held':
    case 'running':
    case 'suspended':
    case 'returning':
      return state
    default:
      break
  }
  if (!back) return 'returning'
  if (state === 'done') return 'done'
  if (state === 'cancelled') return 'cancelled'
  const { reason } = task
  return reason === 'walltime' || reason === 'memory' ? reason : 'failed'
}

export function isPending({ state }: Line): boolean {
  return state === 'waiting' || state === 'parked' || state === 'held'
}

const endedStates: ReadonlySet<LineState> = new Set<LineState>([
  'done',
  'failed',
  'cancelled',
  'walltime',
  'memory',
  'lost',
])

export function hasEnded({ state }: Line): boolean {
  return endedStates.has(state)
}

/** Returns the job's working directory. */
export function directoryOf({ record, row }: Line): string {
  return record?.directory ?? row.seenAt
}

/** Returns the paths of the output files. They are empty if the job has no local record. */
export function filesOf({ record, row, task }: Line): ReturnType<typeof streamFiles> {
  return record ? streamFiles(record, row, task ?? 0) : { out: '', error: '' }
}

/** Expands each group of pending tasks into one line per task. */
export function eachTask(lines: readonly Line[]): readonly Line[] {
  return lines.flatMap((line) =>
    line.waiting === ''
      ? line
      : Array.from(rangesValues(taskRanges(line.waiting)), (task): Line => ({
          ...line,
          waiting: '',
          task,
        })),
  )
}

/** Returns whether the job has a local record or was submitted under this user's name. */
export function isOwn({ terminal }: Context, { record, row }: Line): boolean {
  return record !== undefined || row.user === userName(terminal)
}

/**
 * Returns ids for the `selected` lines. An id includes a task list if the job has other unfinished
 * lines.
 */
export function idsOfLines(selected: readonly Line[], all: readonly Line[]): readonly string[] {
  const open = Map.groupBy(
    all.filter(({ state }) => !endedStates.has(state)),
    ({ id }) => id,
  )
  return [...Map.groupBy(selected, ({ id }) => id)].map(([id, lines]) => {
    if (lines.length === (open.get(id)?.length ?? 0)) return id
    const tasks = lines.reduce<Ranges>(
      (ranges, line) =>
        addRanges(
          ranges,
          line.task === undefined ? taskRanges(line.waiting) : [[line.task, line.task]],
        ),
      emptyRanges,
    )
    return `${id}[${formatRanges(tasks)}]`
  })
}

export function elapsedSeconds(line: Line, nowEpochMs: number): number {
  if (line.startedEpochMs === undefined) return 0
  const end = line.endedEpochMs ?? nowEpochMs
  return Math.max(0, Math.floor((end - line.startedEpochMs) / 1_000))
}
