// Selects the tasks, memory and walltime for resubmitting failed tasks.

import {
  moreMemoryMib,
  moreWalltimeSeconds,
} from '../../../../protocol/accounting/efficiency/advice.ts'
import type { JobDetail, TaskRow } from '../../../../protocol/api/jobs.ts'
import { formatRanges, rangesOf } from '../../../../protocol/base/ranges.ts'
import { taskReasonOf } from '../../../../protocol/rules/jobs/legacy-reasons.ts'
import { durationOption } from '../../../web/resubmission.ts'

export function isOutOfMemory(task: Pick<TaskRow, 'state' | 'reason' | 'detail'>): boolean {
  return taskReasonOf(task) === 'memory'
}

/** Returns the URL parameters that prefill the submit form with these tasks. */
export function resubmitQuery(
  { job, tasks, memoryMib }: Pick<JobDetail, 'job' | 'tasks' | 'memoryMib'>,
  rows: readonly TaskRow[],
  hasMore: boolean,
): { readonly again: string; readonly tasks: string; readonly memory: string } {
  return {
    again: job,
    tasks: tasks.total > 1 ? formatRanges(rangesOf(rows.map(({ task }) => task))) : '',
    memory: hasMore ? `${moreMemoryMib(peakOf(rows), memoryMib)}MiB` : '',
  }
}

/** Returns the URL parameters for resubmitting timed-out tasks with twice the walltime. */
export function longerQuery(
  job: Pick<JobDetail, 'job' | 'tasks' | 'memoryMib' | 'walltimeSeconds'>,
  rows: readonly TaskRow[],
): Readonly<Record<string, string>> {
  return {
    ...resubmitQuery(job, rows, false),
    walltime: durationOption(moreWalltimeSeconds(job.walltimeSeconds)),
  }
}

export function peakOf(rows: readonly TaskRow[]): number {
  return rows.reduce((max, { memoryBytesPeak = 0 }) => Math.max(max, memoryBytesPeak), 0)
}
