// Sums the resource usage and the stored results of tasks, and their outcomes by host.

import { rangesSize } from '../../../base/ranges.ts'
import type { ArchivedJob, TaskUsage } from '../../model/archive-records.ts'
import type { HomeTask, HomeTranche } from '../../model/home-records.ts'

export const nothingUsed: TaskUsage = { tasks: 0, cpuMs: 0, ranMs: 0, memoryBytesPeak: 0 }

export function usedBy(tasks: readonly HomeTask[]): TaskUsage {
  return tasks.reduce((all, task) => withTask(all, task, 1), nothingUsed)
}

/** If the task with the highest peak is subtracted, the peak is NaN. */
export function withTask(used: TaskUsage, { report }: HomeTask, by: 1 | -1): TaskUsage {
  if (report?.cpu_ms === undefined) return used
  const ranMs = Math.max(0, report.ended_ms - report.started_ms)
  const peak = (report.memory_kib ?? 0) * 1_024
  const { memoryBytesPeak: max } = used
  return {
    tasks: used.tasks + by,
    cpuMs: used.cpuMs + by * report.cpu_ms,
    ranMs: used.ranMs + by * ranMs,
    memoryBytesPeak: by === 1 ? Math.max(max, peak) : peak > 0 && peak === max ? NaN : max,
  }
}

/** Returns the size of a task's results that have arrived at the home. */
export function resultBytesOf({ state, report, displacedBytes = 0, discarded }: HomeTask): number {
  const isStored = state === 'done' || state === 'failed' || state === 'cancelled'
  const kept = discarded ? discarded.report.tree_bytes + discarded.displacedBytes : 0
  const hasOther = isStored && report?.tree && report.tree !== discarded?.report.tree
  return kept + (hasOther ? report.tree_bytes + displacedBytes : 0)
}

export function hostTotalsOf(tranches: readonly HomeTranche[]): ArchivedJob['hosts'] {
  return Array.from(
    Map.groupBy(tranches, ({ host }) => host),
    ([host, own]) => ({
      host,
      finished: own.reduce((sum, { reported }) => sum + rangesSize(reported.ended), 0),
      lost: own.reduce((sum, { lost = 0 }) => sum + lost, 0),
    }),
  )
}
