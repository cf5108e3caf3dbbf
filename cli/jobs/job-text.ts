// Formats the job descriptions that several commands share.

import type { GivenBackRow, JobDetail, JobSummary, TaskCounts } from '../../protocol/api/jobs.ts'
import { jobLabel, stateText } from '../../protocol/api/shown-state.ts'
import { freeSiteText, shortageText } from '../../protocol/api/text/start-text.ts'
import { amountText } from '../../protocol/base/amount-text.ts'
import type { NumberedJob } from '../../protocol/base/decimal-id.ts'
import { plural } from '../../protocol/base/units.ts'
import { wrap, type Context } from '../base/command.ts'
import { age, inLocalTime, paintState, printable, type Style } from '../base/output.ts'
import { failuresText } from './failure-text.ts'
import { resubmitAdvice } from './resubmit-advice.ts'

/**
 * Formats task counts, such as `3 of 16 tasks done, 5 running`. States without tasks are omitted.
 */
export function tasksText(tasks: TaskCounts): string {
  const parts = [`${tasks.done} of ${plural(tasks.total, 'task')} done`]
  const others = ['failed', 'cancelled', 'returning', 'running', 'queued', 'waiting'] as const
  for (const state of others) {
    if (tasks[state] > 0) parts.push(`${tasks[state]} ${stateText(state)}`)
  }
  return parts.join(', ')
}

export function endedText(summary: JobSummary, style: Style, columns: number): string {
  const { state, tasks, spent } = summary
  const sites = summary.sites.length === 0 ? '' : ` at ${summary.sites.join(', ')}`
  return wrap(
    `job ${jobLabel(summary)} ${state}: ${tasksText(tasks)}${sites}, ${amountText(spent)}`,
    columns,
  )
    .join('\n')
    .replace(state, paintState(state, style))
}

const returnedShown = 5

/** Lists why sites returned tasks, newest last. The result ends in a newline or is empty. */
export function returnedTasksText(context: Context, rows: readonly GivenBackRow[] = []): string {
  const width = Math.min(context.terminal.out.columns(), 100)
  const now = context.terminal.nowEpochMs()
  return rows
    .filter(({ words }) => words !== '')
    .slice(-returnedShown)
    .flatMap(({ site, epochMs, words }) => {
      const text = printable(`returned by ${site}, ${age(epochMs, now)} ago: ${words}`)
      const [first = '', ...more] = wrap(text, width - 4)
      return [`  ${first}\n`, ...more.map((line) => `    ${line}\n`)]
    })
    .join('')
}

/** Explains why a job did not succeed. The result ends in a newline or is empty. */
export function failedTasksText(context: Context, detail: JobDetail): string {
  const columns = context.terminal.err.columns()
  const failures = failuresText(context, detail, columns)
  if (failures !== '' || detail.noteRepeatsCounts) return failures
  const note = inLocalTime(detail.note, context.terminal.nowEpochMs())
  return wrap(printable(note), Math.min(columns, 100) - 2)
    .map((line) => `  ${line}\n`)
    .join('')
}

/** Returns indented lines that suggest what to change if no known site can run the job. */
export function adviceLines(
  context: Context,
  { wait, isOthers, ...job }: NumberedJob & Pick<JobSummary, 'wait' | 'isOthers'>,
  width: number,
): string[] {
  if (!wait?.obstacle) return []
  const advice = wrap(printable(`to run it now, ${wait.obstacle.advice}`), width - 2)
  const command = !isOthers && resubmitAdvice(context, jobLabel(job), wait.obstacle)
  return [...advice, ...(command ? [`  ${command}`] : [])].map((line) => `  ${line}`)
}

/** Returns indented lines that say what a waiting job lacks, and where it could start instead. */
export function shortageLines(
  context: Context,
  { start, isOthers, tasks, ...job }: JobDetail,
  width: number,
): string[] {
  if (!start?.shortage) return []
  const { shortage, freeSite } = start
  const lines = wrap(printable(shortageText(shortage)), width - 2)
  if (freeSite !== undefined) {
    // Only a job that has not started can be replaced.
    const isReplaceable = !isOthers && tasks.waiting + tasks.queued === tasks.total
    lines.push(...wrap(printable(freeSiteText(freeSite)), width - 2))
    if (isReplaceable)
      lines.push(
        `to run it there: ${context.suggest('resubmit', jobLabel(job), '--sites', printable(freeSite))}`,
      )
  }
  return lines.map((line) => `  ${line}`)
}
