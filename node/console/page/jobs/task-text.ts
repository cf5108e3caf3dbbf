// How tasks and jobs have ended, in words.

import { formatBytes } from '../../../../protocol/base/units.ts'
import { taskReasonOf } from '../../../../protocol/rules/jobs/legacy-reasons.ts'
import { exitCodeText } from '../../../../protocol/rules/jobs/task-reason.ts'
import type { JobSummary, TaskRow } from '../../../http/api/jobs.ts'
import { grouped, noteText, plain, plural } from '../shared/format.ts'
import { isForMemory } from './resubmit-tasks.ts'

const causesMax = 3

/** @param memoryMib what it had asked for */
export function taskWords(row: TaskRow, memoryMib: number): string {
  const { exitCode, detail = '', memoryBytesPeak: peak = 0 } = row
  if (isForMemory(row)) {
    const took = peak > 0 ? `it took ${formatBytes(peak)}, and ` : ''
    return `killed for its memory: ${took}had asked for ${formatBytes(memoryMib * 2 ** 20)}`
  }
  if (taskReasonOf(row) === 'exit_code') return exitCodeText(exitCode ?? -1)
  const code = exitCode === undefined || exitCode <= 0 ? '' : `exit code ${exitCode}`
  // Beside a failure, a figure for memory would suggest that memory was the cause.
  const memory = peak > 0 && row.state !== 'failed' ? `${formatBytes(peak)} of memory` : ''
  return [code, plain(detail), memory].filter((part) => part !== '').join(', ')
}

/** `2 killed for their memory, 1 exit code 3`: the most frequent causes. */
export function causesOf(failed: readonly TaskRow[]): string {
  const causes = Map.groupBy(failed, (row) =>
    isForMemory(row)
      ? 'killed for their memory'
      : (row.exitCode ?? 0) > 0
        ? `exit code ${row.exitCode}`
        : plain(row.detail ?? ''),
  )
  const all = [...causes]
    .map(([words, rows]) => ({ words, count: rows.length }))
    .toSorted((one, other) => other.count - one.count)
  const told = all.slice(0, causesMax).map(({ words, count }) => `${grouped(count)} ${words}`)
  return [...told, ...(all.length > causesMax ? ['others'] : [])].join(', ')
}

/** `sweep: 3 of 1,000 tasks failed`, for whoever looks at something else. */
export function endWords({ job, name, state, note, tasks }: JobSummary): {
  readonly title: string
  readonly body: string
} {
  const isPart = state === 'failed' && tasks.total > 1
  const how = isPart ? `${grouped(tasks.failed)} of ${plural(tasks.total, 'task')} failed` : state
  return {
    title: `${plain(name) || job.slice(0, 4)}: ${how}`,
    body: state === 'done' ? '' : noteText({ note, tasks }),
  }
}
