// [MISS-9] Lists the tasks of a job that have a run for `gridnode job apply`.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import {
  addRanges,
  commonRanges,
  formatRanges,
  rangesOf,
  rangesValues,
  type Ranges,
} from '../../../../protocol/base/ranges.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { taskRecordsOf } from '../../../../protocol/machine/home/archive/job-records.ts'
import { keptRunOf } from '../../../../protocol/machine/home/failures/kept-runs.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { get, viewOf } from '../../../loop/tables.ts'
import { overviewOf } from '../overview.ts'

export function keptRuns(tables: Tables, job: Job, only?: Ranges): Pick<JobDetail, 'keptRuns'> {
  if (job.failed === 0 && !job.discardedTasks) return {}
  const view = viewOf(tables)
  const failed =
    overviewOf(tables)?.failedOrActiveOf(job.id) ??
    taskRecordsOf(view, job.id).map(({ task }) => task)
  const all = addRanges(job.discardedTasks ?? [], rangesOf([...failed]))
  const found = [...rangesValues(only ? commonRanges(all, only) : all)].flatMap((task) => {
    const run = keptRunOf(view, get(tables, 'homeTasks', taskKey(job.id, task))!)
    return run ? { task, run } : []
  })
  if (!found[0]) return {}
  const { host: site, why: detail } = found[0].run
  const tasks = formatRanges(rangesOf(found.map(({ task }) => task)))
  return { keptRuns: { tasks, site, detail, command: `gridnode job apply ${job.id}` } }
}
