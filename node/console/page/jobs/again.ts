// Which tasks are handed in again after they have failed, and with how much memory.

import type { JobDetail, TaskRow } from '../../../http/api/jobs.ts'
import { formatRanges, rangesOf } from '../../../../protocol/base/ranges.ts'
import { taskReasonOf } from '../../../../protocol/rules/jobs/legacy-reasons.ts'
import { moreMemoryMib } from './memory-text.ts'

export function isForMemory(task: Pick<TaskRow, 'state' | 'reason' | 'detail'>): boolean {
  return taskReasonOf(task) === 'memory'
}

/** For the address of the form, which is filled with what these tasks were. */
export function againQuery(
  { job, tasks, memoryMib }: Pick<JobDetail, 'job' | 'tasks' | 'memoryMib'>,
  rows: readonly TaskRow[], hasMore: boolean,
): { readonly again: string; readonly tasks: string; readonly memory: string } {
  return {
    again: job, tasks: tasks.total > 1 ? formatRanges(rangesOf(rows.map(({ task }) => task))) : '',
    memory: hasMore ? `${moreMemoryMib(peakOf(rows), memoryMib)}MiB` : '',
  }
}

export function peakOf(rows: readonly TaskRow[]): number {
  return rows.reduce((most, { memoryBytesPeak = 0 }) => Math.max(most, memoryBytesPeak), 0)
}
