// Describes how tasks and jobs ended.

import type { JobSummary, TaskRow } from '../../../../protocol/api/jobs.ts'
import { recallText } from '../../../../protocol/api/text/scheduling-text.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { preemptionText } from '../../../../protocol/rules/jobs/preemption-text.ts'
import { exitCodeText } from '../../../../protocol/rules/jobs/task-reason.ts'
import { grouped, jobName, noteText, plain, plural } from '../shared/format.ts'
import { isOutOfMemory } from './resubmit-tasks.ts'

/** @param memoryMib the memory that the task requested */
export function describeTask(row: TaskRow, memoryMib: number): string {
  const { preempted, restarts = 0 } = row
  const history = preempted
    ? preemptionText(preempted)
    : restarts > 0
      ? `restarted ${plural(restarts, 'time')}`
      : ''
  // The text of a failed task is the title of its cause.
  const recall = row.recalled && row.state !== 'failed' ? recallText(row.recalled) : ''
  return [resultOf(row, memoryMib), history, recall].filter((part) => part !== '').join('; ')
}

function resultOf(row: TaskRow, memoryMib: number): string {
  const { exitCode, detail = '', memoryBytesPeak: peak = 0 } = row
  if (isOutOfMemory(row)) {
    const took = peak > 0 ? `used ${formatBytes(peak)}, ` : ''
    return `out of memory: ${took}requested ${formatBytes(memoryMib * 2 ** 20)}`
  }
  // The exit code of a task that was killed says nothing about the cause.
  if (row.reason === 'walltime') return 'walltime limit exceeded'
  if (row.reason === 'exit_code') return exitCodeText(exitCode ?? -1)
  const code = exitCode === undefined || exitCode <= 0 ? '' : `exit code ${exitCode}`
  // Omits memory usage for a failed task, where it would suggest that memory was the cause.
  const memory = peak > 0 && row.state !== 'failed' ? `${formatBytes(peak)} of memory` : ''
  return [code, plain(detail), memory].filter((part) => part !== '').join(', ')
}

const fieldLabels: Readonly<Record<string, string>> = {
  in: 'Input files',
  image: 'Container image',
  require: 'Requirements',
  place: 'Run at',
  sites: 'Sites',
  out: 'Outputs',
  budget: 'Budget',
}

/** Replaces the command-line options in a hint with the labels of the console's forms. */
export function inFormTerms(hint: string): string {
  return hint
    .replace(/\(gridnode job alter \w+ --budget (\d+)\)/, 'to $1 cr with “Alter…”')
    .replace(/(?<= )--([a-z-]+)/g, (option, name: string) =>
      Object.hasOwn(fieldLabels, name) ? `“${fieldLabels[name]}”` : option,
    )
}

/** Returns the text of a browser notification, such as `sweep: 3 of 1,000 tasks failed`. */
export function endNotification({ job, name, state, note, tasks }: JobSummary): {
  readonly title: string
  readonly body: string
} {
  const isPart = state === 'failed' && tasks.total > 1
  const how = isPart ? `${grouped(tasks.failed)} of ${plural(tasks.total, 'task')} failed` : state
  return {
    title: `${jobName({ job, name })}: ${how}`,
    body: state === 'done' ? '' : noteText({ note, tasks }),
  }
}
