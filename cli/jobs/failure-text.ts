// Formats the failed tasks of a job: one row per cause, or the end of the log if there is only one
// cause, followed by the commands that show a log and rerun the tasks.

import type { FailureGroup, JobDetail, TaskRow } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { formatRanges, rangesOf, shortRanges } from '../../protocol/base/ranges.ts'
import { plural } from '../../protocol/base/units.ts'
import { placeText } from '../../protocol/rules/jobs/failures.ts'
import { exitCodeAdvice, exitCodeText } from '../../protocol/rules/jobs/task-reason.ts'
import { wrap, type Context } from '../base/command.ts'
import { printable, shortWords, table } from '../base/output.ts'

type FailingPlace = NonNullable<JobDetail['failsAt']>[number]
type Group = FailureGroup & { readonly faultyPlace?: FailingPlace | undefined }

const placesShown = 4
const groupsShown = 10
const rangesWidth = 18

/** Returns text that ends in a newline, or '' if no task has failed. */
export function failuresText(context: Context, detail: JobDetail, columns: number): string {
  const groups = (detail.failures ?? groupsOfRows(detail.taskRows)).map((group) => ({
    ...group,
    faultyPlace: detail.failsAt?.find(
      ({ site, kind }) => kind === 'faulty' && site === group.first.site,
    ),
  }))
  if (groups.length === 0) return ''
  const width = Math.min(columns, 100) - 2
  const job = jobLabel(detail)
  const { tasks, failuresOther: other, failuresUnread: unread } = detail
  const lines =
    groups.length === 1
      ? groupLines(groups[0]!, width - 2)
      : tableLines(context, groups, other, width)
  const counted = [...groups, other, unread].reduce((sum, one) => sum + (one?.count ?? 0), 0)
  if (tasks.failed > counted)
    lines.push(`and ${plural(tasks.failed - counted, 'other failed task')}`)
  if (unread) {
    lines.push(`not examined: ${plural(unread.count, 'more failed task')}, whose causes may differ`)
    lines.push(`continue: ${context.suggest('status', `'${job}[${unread.next}]'`)}`)
  }
  // A task whose inputs could not be fetched has no log.
  const logged = groups.find(({ first }) => first.reason !== 'source_failed')
  if (logged && !detail.isSummary && !detail.isPurged) {
    const which = tasks.total > 1 ? ['--task', String(logged.first.task)] : []
    const stream = logged.tail?.stream ?? 'stderr'
    lines.push(`full log: ${context.suggest('logs', job, ...which, '--stream', stream)}`)
  }
  if (!detail.isOthers && !detail.rental && !detail.isResubmitted) {
    const what = tasks.total > 1 ? ` ${plural(tasks.failed, 'failed task')}` : ''
    const rerun = `rerun${what}: ${context.suggest('resubmit', job)}`
    // With the same request, a task that exceeded a limit would be killed again.
    const options =
      detail.usage?.verdict === 'killed' ? printable(detail.usage.advice?.options ?? '') : ''
    if (options === '' || rerun.length + options.length < width)
      lines.push(`${rerun} ${options}`.trim())
    else lines.push(`${rerun} \\`, `  ${options}`)
  }
  return lines.map((line) => (line === '' ? '\n' : `  ${line}\n`)).join('')
}

/** Returns one paragraph for each site or node at which tasks fail through no fault of the job. */
export function failingPlacesText({ failsAt = [] }: JobDetail, columns: number): string {
  const more = failsAt.length - placesShown
  return [
    ...failsAt.slice(0, placesShown).map(failingPlaceText),
    ...(more > 0 ? [`and at ${plural(more, 'other place')}`] : []),
  ]
    .flatMap((text) => wrap(printable(text), Math.min(columns, 100) - 4))
    .map((line) => `  ${line}\n`)
    .join('')
}

function failingPlaceText(row: FailingPlace): string {
  const [place, runs] = [placeText(row), plural(row.tasks, 'run')]
  return {
    faulty: `fails only at ${place}: ${runs} failed there quickly (${row.detail}); it is avoided`,
    suspected: `${runs} failed quickly at ${place} (${row.detail}); trying another place`,
    setup: `${runs} did not start at ${row.site}, free of charge: ${row.detail}`,
    avoided: `avoids ${place}, where the earlier job failed (${row.detail})`,
  }[row.kind]
}

/** A home sends no groups to a user who may not read the logs. */
function groupsOfRows(rows: readonly TaskRow[]): FailureGroup[] {
  const failed = rows.filter(({ state }) => state === 'failed').sort((a, b) => a.task - b.task)
  return [...Map.groupBy(failed, failureText).values()].slice(0, groupsShown).map((group) => ({
    tasks: formatRanges(rangesOf(group.map(({ task }) => task))),
    count: group.length,
    first: group[0]!,
  }))
}

function tableLines(
  { style }: Context,
  groups: readonly Group[],
  other: JobDetail['failuresOther'],
  width: number,
): string[] {
  const cells = (count: number, tasks: string, [first = '', ...more]: readonly string[]) => [
    [String(count), shortRanges(tasks, rangesWidth), shortWords(first, width - rangesWidth - 12)],
    ...more.map((text) => ['', '', text]),
  ]
  const rows = groups.flatMap((group) =>
    cells(group.count, group.tasks, [failureText(group.first), ...remarksOn(group)]),
  )
  if (other) rows.push(...cells(other.count, other.tasks, [plural(other.causes, 'other cause')]))
  const columns = [
    { title: 'FAILED', align: 'right' },
    { title: 'TASKS' },
    { title: 'CAUSE AND EXAMPLE' },
  ] as const
  return table(columns, rows, { width, style }).split('\n')
}

function groupLines(group: Group, width: number): string[] {
  const { tasks, count, first, tail } = group
  const subject =
    count === 1
      ? `task ${first.task} failed at ${first.site}`
      : `${plural(count, 'task')} (${shortRanges(tasks, 40)}) failed`
  const isQuoted = !tail || tail.lines.some((line) => line.includes(first.message ?? ''))
  const cause = isQuoted ? causeText(first) : failureText(first)
  const [head = '', ...rest] = wrap(
    printable(cause === '' ? subject : `${subject}, ${shortWords(cause, width)}`),
    width,
  )
  const quoted = (tail?.lines ?? [])
    .map(printable)
    .flatMap((line) =>
      line.length > width - 2 ? wrap(shortWords(line, width - 2), width - 2) : line,
    )
  const more = [
    ...rest,
    ...(tail ? [`end of ${tail.stream}${count === 1 ? '' : ` of task ${first.task}`}:`] : []),
    ...quoted.map((line) => `| ${line}`),
    ...remarksOn(group).flatMap((text) => wrap(text, width)),
  ]
  return [head, ...more.map((line) => `  ${printable(line)}`)]
}

function remarksOn({ first, isLogMissing, faultyPlace }: Group): string[] {
  const isPlace = faultyPlace?.detail === first.detail && faultyPlace
  const advice = isPlace ? `resubmit avoids ${placeText(isPlace)}` : adviceFor(first)
  return [
    ...(isLogMissing ? ['the log is unavailable'] : []),
    ...(advice ? [`hint: ${advice}`] : []),
  ]
}

function adviceFor(row: TaskRow): string | undefined {
  const { reason } = row
  if (reason === 'walltime') return 'request more time with --walltime'
  if (reason === 'memory') return 'request more memory with --memory'
  if (reason === 'results_too_large')
    return 'delete temporary files in the script, or select results with --out'
  return reason === 'exit_code' ? exitCodeAdvice(row.exitCode) : undefined
}

function failureText(row: TaskRow): string {
  return row.message === undefined ? causeText(row) : `${causeText(row)}: ${row.message}`
}

function causeText(row: TaskRow): string {
  const { exitCode = -1, detail = '' } = row
  if (row.reason === 'exit_code') return exitCodeText(exitCode)
  return [exitCode < 0 ? '' : `exit code ${exitCode}`, detail]
    .filter((part) => part !== '')
    .join(': ')
}
