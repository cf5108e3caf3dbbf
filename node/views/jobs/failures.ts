// Groups the failed tasks of a job by their reason, their exit code and their masked error message.
// The result quotes logs, so only callers that may read the job's logs may receive it.
//
// Invariant: every failed task is counted once, in `failures`, `failuresOther` or `failuresUnread`.

import {
  namedRowsMax,
  type FailureGroup,
  type JobDetail,
  type TaskRow,
} from '../../../protocol/api/jobs.ts'
import { parseHash, type JobId } from '../../../protocol/base/ids.ts'
import { formatRanges, rangesHave, rangesOf, type Ranges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { signalOf } from '../../../protocol/rules/jobs/task-reason.ts'
import { get, resident } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { isErrorLike, masked, withoutQuotations } from './failures/error-line.ts'
import { logEndReader, type LogEnd } from './failures/log-ends.ts'
import { overviewFor } from './overview.ts'
import { taskRow } from './task-row.ts'

interface Source {
  readonly tables: Tables
  readonly chunks: ChunkStore
}

interface Failure {
  readonly row: TaskRow
  readonly log: LogEnd
}

const groupsMax = 10
const examinedMax = 1_000

/** Adds the causes of the failed tasks, or of those in `only`, and the messages of their rows. */
export async function withFailures<Detail extends JobDetail>(
  source: Source,
  detail: Detail,
  only?: Ranges,
): Promise<Detail> {
  const numbers = failedNumbers(source.tables, detail, only)
  if (numbers.length === 0) return detail
  const failures = await examine(source, detail.job as JobId, numbers.slice(0, examinedMax))
  const groups = groupsOf(failures)
  const other = groups.splice(groupsMax)
  const unread = (only ? numbers.length : detail.tasks.failed) - failures.length
  const next = numbers.slice(failures.length, failures.length + examinedMax)
  return {
    ...detail,
    taskRows: replaced(detail.taskRows, failures),
    failures: groups.sort(largestFirst).map(groupRow),
    ...(other.length > 0 && { failuresOther: { causes: other.length, ...tasksOf(other.flat()) } }),
    ...(next.length > 0 && {
      failuresUnread: { count: unread, next: formatRanges([[next[0]!, next.at(-1)!]]) },
    }),
  }
}

/** Adds the error message to the rows of failed tasks. */
export async function withMessages(
  source: Source,
  job: JobId,
  rows: readonly TaskRow[],
): Promise<TaskRow[]> {
  return replaced(rows, await examine(source, job, failedIn(rows)))
}

function failedIn(rows: readonly TaskRow[]): number[] {
  return rows.filter(({ state }) => state === 'failed').map(({ task }) => task)
}

function replaced(rows: readonly TaskRow[], failures: readonly Failure[]): TaskRow[] {
  const byTask = new Map(failures.map(({ row }) => [row.task, row]))
  return rows.map((row) => byTask.get(row.task) ?? row)
}

/** Without `only`, stops after the tasks for this request and the next one. */
function failedNumbers(tables: Tables, detail: JobDetail, only: Ranges | undefined): number[] {
  const listed = failedIn(detail.taskRows)
  if (listed.length === detail.tasks.failed || (only && listed.length < namedRowsMax)) return listed
  const job = detail.job as JobId
  const found: number[] = []
  for (const number of Uint32Array.from(overviewFor(tables).failedOrActiveOf(job)).sort()) {
    if (only && !rangesHave(only, number)) continue
    // An archived job has no active tasks.
    const { state = 'failed' } = resident(tables, 'homeTasks', taskKey(job, number)) ?? {}
    if (state === 'failed' && found.push(number) === 2 * examinedMax && !only) break
  }
  return found
}

/** Stops at the limit of the log reader. */
async function examine(
  { tables, chunks }: Source,
  job: JobId,
  numbers: readonly number[],
): Promise<Failure[]> {
  const read = logEndReader(chunks)
  const isPurged = get(tables, 'jobs', job)?.isPurged
  const failures: Failure[] = []
  // The records may change while the logs are read.
  for (const task of numbers.flatMap((one) => get(tables, 'homeTasks', taskKey(job, one)) ?? [])) {
    const tree = parseHash(task.report?.tree ?? '')
    const log: LogEnd | undefined = isPurged ? { isMissing: true } : tree ? await read(tree) : {}
    if (!log) break
    const row = taskRow(task)
    const { message } = log
    // The last line of a task that was killed is arbitrary.
    const isCause =
      message && row.reason === 'exit_code' && (!signalOf(row.exitCode) || isErrorLike(message))
    failures.push({ row: isCause ? { ...row, message } : row, log })
  }
  return failures
}

/** The largest group of each kind comes first, so that varied messages cannot hide a rare crash. */
function groupsOf(failures: readonly Failure[]): Failure[][] {
  const groupBy = (mask: (text: string) => string): Failure[][] => {
    const keyOf = ({ row, log }: Failure): string =>
      JSON.stringify([kindOf(row), log.isMissing, mask(row.message ?? row.detail ?? '')])
    return [...Map.groupBy(failures, keyOf).values()].sort(largestFirst)
  }
  let groups = groupBy(masked)
  // A few quoted names are different causes, such as missing modules. Many of them are data.
  if (groups.length > groupsMax) groups = groupBy((text) => masked(withoutQuotations(text)))
  const kinds = Map.groupBy(groups, ([first]) => kindOf(first!.row))
  return [...new Set([...Array.from(kinds.values(), ([largest]) => largest!), ...groups])]
}

function kindOf({ reason, exitCode }: TaskRow): string | number | undefined {
  return reason === 'exit_code' ? exitCode : reason
}

function largestFirst(a: readonly Failure[], b: readonly Failure[]): number {
  return b.length - a.length || a[0]!.row.task - b[0]!.row.task
}

function tasksOf(group: readonly Failure[]): Pick<FailureGroup, 'tasks' | 'count'> {
  return { tasks: formatRanges(rangesOf(group.map(({ row }) => row.task))), count: group.length }
}

function groupRow(group: readonly Failure[]): FailureGroup {
  const { row, log } = group[0]!
  const signal = row.reason === 'exit_code' && signalOf(row.exitCode)
  return {
    ...tasksOf(group),
    first: row,
    ...(signal && { signal }),
    ...(log.tail && { tail: log.tail }),
    ...(log.isMissing && { isLogMissing: true }),
  }
}
