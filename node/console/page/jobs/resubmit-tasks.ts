// Selects the tasks, memory and walltime for resubmitting failed tasks.

import {
  moreMemoryMib,
  moreWalltimeSeconds,
} from '../../../../protocol/accounting/efficiency/advice.ts'
import type { JobDetail, TaskRow } from '../../../../protocol/api/jobs.ts'
import { formatRanges, rangesOf } from '../../../../protocol/base/ranges.ts'
import { durationOption } from '../../../web/resubmission.ts'

export function isOutOfMemory(task: Pick<TaskRow, 'reason'>): boolean {
  return task.reason === 'memory'
}

/** Returns the URL parameters that prefill the submit form with these tasks. */
export function resubmitQuery(
  { job, tasks, ...request }: Pick<JobDetail, 'job' | 'tasks' | 'memoryMib' | 'usage'>,
  rows: readonly TaskRow[],
  hasMore: boolean,
): { readonly again: string; readonly tasks: string; readonly memory: string } {
  return {
    again: job,
    tasks: tasks.total > 1 ? formatRanges(rangesOf(rows.map(({ task }) => task))) : '',
    memory: hasMore ? `${retryMemoryMib(request, rows)}MiB` : '',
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

/** Prefers the job's advice, which covers all tasks and is per node, like the form's field. */
export function retryMemoryMib(
  { usage, memoryMib }: Pick<JobDetail, 'memoryMib' | 'usage'>,
  rows: readonly TaskRow[],
): number {
  return usage?.advice?.memoryMib ?? moreMemoryMib(peakOf(rows), memoryMib)
}

function peakOf(rows: readonly TaskRow[]): number {
  return rows.reduce((max, { memoryBytesPeak = 0 }) => Math.max(max, memoryBytesPeak), 0)
}
