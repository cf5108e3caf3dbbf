// Formats what a job used of its request, and what to request next time.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import {
  adviceLine,
  adviceText,
  usageSections,
  withRunning,
  type UsageSection,
} from '../../protocol/api/text/usage-text.ts'
import { wrap, type Context } from '../base/command.ts'
import { hasCode } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import type { JobHome } from './job-home.ts'

/** Returns the job with the usage of its running tasks. A remote home has already added it. */
export async function withLiveUsage(
  context: Context,
  { site, detail }: JobHome,
): Promise<JobDetail> {
  if (site !== '' || detail.tasks.running === 0) return detail
  return withRunning(detail, await liveSamples(context, detail.job), context.terminal.nowEpochMs())
}

/** Returns no samples if the job has been purged meanwhile. */
export async function liveSamples(context: Context, id: string) {
  try {
    return (await context.client().call('GET /v1/jobs/:id/metrics', { id })).tasks
  } catch (error) {
    if (hasCode(error, 'not_found')) return []
    throw error
  }
}

/** Returns '' until a task has started, and then paragraphs that each follow a blank line. */
export function usageText(context: Context, job: JobDetail, width: number): string {
  const indented = (text: string): string[] =>
    text === '' ? [] : wrap(text, width - 2).map((line) => `  ${line}`)
  const lines = usageSections(job).flatMap((section) => [
    '',
    context.style.bold(`used of requested${section.title && `, ${section.title}`}`),
    ...tableLines(context, section),
    ...indented(section.notes.join(' ')),
  ])
  const advice = job.usage?.advice
  if (advice) lines.push('', `${context.style.bold('next time:')} ${printable(advice.options)}`)
  lines.push(...indented(adviceText(job)))
  if (advice && !job.isOthers) {
    const indent = ' '.repeat(10)
    const label = (text: string): string => `  ${context.style.dim(text.padEnd(6))}  `
    lines.push(...advice.directives.map((line, at) => label(at ? '' : 'script') + printable(line)))
    // By default, only the failed tasks run again.
    const all = job.usage?.verdict !== 'killed' && job.tasks.failed > 0 ? ['--all'] : []
    const command = context.suggest('resubmit', jobLabel(job), ...all)
    const fits = indent.length + command.length + advice.options.length < width
    lines.push(
      `${label('rerun')}${command} ${fits ? '' : `\\\n${indent}  `}${printable(advice.options)}`,
    )
  }
  return lines.map((line) => `${line}\n`).join('')
}

/** Returns the last line of `--wait` for a badly sized request, and otherwise ''. */
export function wasteLine({ terminal }: Context, job: JobDetail): string {
  const line = printable(adviceLine(job))
  return line && `${wrap(line, terminal.err.columns() - 2).join('\n  ')}\n`
}

function tableLines({ style }: Context, { rows, hasMedian }: UsageSection): string[] {
  const cells = rows.map(({ label, used, requested }) => [
    label,
    used?.median.text ?? 'not measured',
    ...(hasMedian ? [used?.max.text ?? ''] : []),
    requested,
  ])
  const titles = ['', ...(hasMedian ? ['MEDIAN', 'MAXIMUM'] : ['USED']), 'REQUESTED']
  const widths = titles.map((_, at) => Math.max(9, ...cells.map((row) => row[at]!.length)))
  const line = (row: readonly string[]): string =>
    `  ${row.map((cell, at) => cell.padEnd(widths[at]!)).join('  ')}`.trimEnd()
  return [style.dim(line(titles)), ...cells.map(line)]
}
