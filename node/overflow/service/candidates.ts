// [ADMIT-7] Decides which pending jobs automatic overflow may move, and whose turn it is.

import type { QueuedJob } from './slurm.ts'

/** The period after a return in which no task of the array is moved. */
export interface Bar {
  readonly arrayId: number
  readonly until: number
  readonly seconds: number
}

type Bars = ReadonlyMap<number, Bar>

const firstBarSeconds = 600
/** A job that would start at home within this time stays. */
const marginSeconds = 60

/** Guest jobs are not portable, because the driver submits them with `--no-requeue`. */
export function isMovable(job: QueuedJob, partition: string, barred: Bars, now: number): boolean {
  return (
    job.isReady &&
    job.isPortable &&
    job.mark === undefined &&
    !job.partitions.includes(partition) &&
    job.limitMinutes > 0 &&
    !isBarred(job, barred, now)
  )
}

export function isBarred(
  { arrayId }: Pick<QueuedJob, 'arrayId'>,
  barred: Bars,
  now: number,
): boolean {
  return (barred.get(arrayId)?.until ?? 0) > now
}

/** Tasks that return during a bar were moved before it, so they do not prolong it. */
export function barAfterReturn(job: QueuedJob, barred: Bars, now: number): Bar {
  const last = barred.get(job.arrayId)
  if (last && last.until > now) return last
  const seconds = last ? 2 * last.seconds : firstBarSeconds
  return { arrayId: job.arrayId, until: now + seconds, seconds }
}

/**
 * Returns the tasks that gain by leaving, or '' for a job that is no array. Without an estimate, the
 * past wait stands for the future one. Slurm's estimate for an array is that of its first task.
 */
export function lateTasks(job: QueuedJob, now: number): string[] {
  const hasWaited = now - (job.accrued || job.submitted) >= marginSeconds
  const hasEstimate = job.starts > now - marginSeconds
  const isFirstLate = hasEstimate ? job.starts > now + marginSeconds : hasWaited
  return isFirstLate || hasWaited ? job.tasks.split(',').slice(isFirstLate ? 0 : 1) : []
}

/** Returns the user with the fewest cores at other sites, and then the longest time since a turn. */
export function nextUser<T extends { readonly cores: number; readonly servedMs: number }>(
  users: Iterable<T>,
): T | undefined {
  return [...users].toSorted((a, b) => a.cores - b.cores || a.servedMs - b.servedMs)[0]
}
