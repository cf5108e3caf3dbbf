// Describes the links between a job and its reruns [JOB-18].

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { rangesHave } from '../../../../protocol/base/ranges.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { get } from '../../../loop/tables.ts'
import { numbersOf, tasksOf } from '../job-view.ts'
import { overviewOf } from '../overview.ts'

/** Omits the jobs whose records have been deleted. */
export function rerunsOf(
  tables: Tables,
  job: Job,
): Pick<JobDetail, 'rerunOf' | 'rerunOfNumber' | 'reruns' | 'isResubmitted'> {
  const earlier = job.rerunOf && get(tables, 'jobs', job.rerunOf)
  const later = job.reruns?.flatMap((id) => get(tables, 'jobs', id) ?? []) ?? []
  const reruns = later.map(({ id, number, total, done, failed, cancelled }) => ({
    job: id,
    ...(number && { number }),
    tasks: total,
    done,
    failed,
    cancelled,
  }))
  return {
    ...(earlier && { rerunOf: earlier.id }),
    ...(earlier?.number && { rerunOfNumber: earlier.number }),
    ...(reruns.length > 0 && { reruns }),
    ...(coversFailures(tables, job, later) && { isResubmitted: true }),
  }
}

function coversFailures(tables: Tables, { id }: Job, reruns: readonly Job[]): boolean {
  const repeated = reruns
    .filter(({ cancelled }) => cancelled === 0)
    .map((one) => numbersOf(tables, one.id))
  if (repeated.length === 0) return false
  const candidates =
    overviewOf(tables)?.failedOrActiveOf(id) ?? tasksOf(tables, id).map(({ task }) => task)
  return [...candidates].every(
    (task) =>
      repeated.some((tasks) => rangesHave(tasks, task)) ||
      get(tables, 'homeTasks', taskKey(id, task))?.state !== 'failed',
  )
}
