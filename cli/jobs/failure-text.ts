// Formats the failed tasks of a job: one paragraph per cause, with the end of the log.

import type { FailureGroup, JobDetail, TaskRow } from '../../protocol/api/jobs.ts'
import { plural } from '../../protocol/base/units.ts'
import { taskReasonOf } from '../../protocol/rules/jobs/legacy-reasons.ts'
import { exitCodeAdvice, exitCodeText } from '../../protocol/rules/jobs/task-reason.ts'
import { wrap, type Context } from '../base/command.ts'
import { cut, printable } from '../base/output.ts'

const groupsShown = 10

/** Returns text that ends in a newline, or '' if no task has failed. */
export function failuresText(context: Context, detail: JobDetail, columns: number): string {
  const failed = detail.taskRows
    .filter(({ state }) => state === 'failed')
    .toSorted((a, b) => a.task - b.task)
  // A home that runs an older version does not send groups.
  const groups = (
    detail.failures ??
    failed.map((first): FailureGroup => ({ tasks: String(first.task), count: 1, first }))
  ).slice(0, groupsShown)
  if (groups.length === 0) return ''
  const width = Math.min(columns, 100) - 4
  const lines = groups.flatMap((group) => groupLines(group, width))
  const more = detail.tasks.failed - groups.reduce((sum, { count }) => sum + count, 0)
  if (more > 0) lines.push(`and ${more} more`)
  const which = detail.tasks.total > 1 ? ['--task', String(groups[0]!.first.task)] : []
  const stream = groups[0]!.tail?.stream ?? 'stderr'
  // A task whose inputs could not be fetched has no log.
  if (groups[0]!.first.reason !== 'source_failed') {
    lines.push(`full log: ${context.suggest('logs', detail.job, ...which, '--stream', stream)}`)
  }
  return lines.map((line) => `  ${line}\n`).join('')
}

function groupLines({ tasks, count, first, tail }: FailureGroup, width: number): string[] {
  const subject =
    count === 1
      ? `task ${first.task} failed at ${first.site}`
      : `${plural(count, 'task')} (${cut(tasks, 40)}) failed`
  const cause = causeText(first)
  const advice = adviceFor(first)
  const [head = '', ...rest] = wrap(
    printable(cause === '' ? subject : `${subject}, ${cause}`),
    width,
  )
  const of = count === 1 ? '' : ` of task ${first.task}`
  const more = [
    ...rest,
    ...(tail ? [`end of ${tail.stream}${of}:`, ...tail.lines.map((line) => `| ${line}`)] : []),
    ...(advice === undefined ? [] : wrap(`hint: ${advice}`, width)),
  ]
  return [head, ...more.map((line) => `  ${printable(line)}`)]
}

function adviceFor(row: TaskRow): string | undefined {
  const reason = taskReasonOf(row)
  if (reason === 'walltime') return 'request more time with --walltime'
  if (reason === 'memory') return 'request more memory with --memory'
  return reason === 'exit_code' ? exitCodeAdvice(row.exitCode) : undefined
}

function causeText(row: TaskRow): string {
  const { exitCode = -1, detail = '' } = row
  if (taskReasonOf(row) === 'exit_code') return exitCodeText(exitCode)
  return [exitCode < 0 ? '' : `exit code ${exitCode}`, detail]
    .filter((part) => part !== '')
    .join(': ')
}
