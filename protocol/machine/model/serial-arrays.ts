// [INHERIT-11] Determines whether the next task of a serial array still lacks the results of the
// tasks before it.

import type { View } from '../../base/tables.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { Job } from './home-records.ts'
import type { CoreTables } from './tables.ts'

/** The tasks of `gridnode submit` have their own directories, and uploaded results bypass the home. */
export function isSerialArray(job: JobDocument): boolean {
  const sharesDirectory = job.seen_at !== undefined && job.outputs[0] === '**'
  return job.tasks_at_once === 1 && job.inherits === 1 && sharesDirectory && !job.data?.out_to
}

export function finishedTasks({ done, failed, cancelled }: Job): number {
  return done + failed + cancelled
}

export function awaitsOwnResults(
  view: Pick<View<CoreTables>, 'get'>,
  job: Job,
  document: JobDocument,
): boolean {
  if (!isSerialArray(document) || finishedTasks(job) === 0) return false
  const { series } = view.get('inherited', job.id) ?? {}
  return series?.finished !== finishedTasks(job) || !series.isMerged
}
