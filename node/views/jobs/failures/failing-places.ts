// Lists the sites and nodes at which the tasks of a job fail through no fault of the job, those
// that are being compared with others, and the sites that have returned tasks.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { seriesKey } from '../../../../protocol/machine/home/failures/series.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { get } from '../../../loop/tables.ts'

export function failingPlaces(tables: Tables, job: Job): Pick<JobDetail, 'failsAt'> {
  const streaks = job.state.kind === 'open' ? get(tables, 'series', seriesKey(job))?.streaks : []
  const places = [
    ...(job.failsAt ?? []).map(
      (one) => [one, one.isSetup ? 'setup' : one.tasks > 0 ? 'faulty' : 'avoided'] as const,
    ),
    ...(streaks ?? [])
      .filter(({ verdict }) => verdict === 'suspected')
      .map((one) => [one, 'suspected'] as const),
  ]
  const failsAt = places.map(([{ site, node, tasks, detail }, kind]) => ({
    site,
    ...(node !== undefined && { node }),
    kind,
    tasks,
    detail,
  }))
  return failsAt.length > 0 ? { failsAt } : {}
}

export function givenBack({ refusedBy = [] }: Job): Pick<JobDetail, 'givenBack'> {
  const rows = refusedBy.map(({ site, epochMs, words: message }) => ({
    site,
    epochMs,
    words: message,
  }))
  return rows.length > 0 ? { givenBack: rows } : {}
}
