// [ANNOUNCE-21] Lists the sites that a waiting job could use after an upgrade, or if they could record.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { unusableSitesMax } from '../../../../protocol/api/text/unusable-sites.ts'
import { compareBytes } from '../../../../protocol/base/ids.ts'
import { leastWalltime } from '../../../../protocol/machine/home/copies/eligibility.ts'
import { gapsOfHosts } from '../../../../protocol/machine/home/host-gaps.ts'
import { snapshotOf } from '../../../../protocol/machine/home/native/copies.ts'
import { documentOf } from '../../../../protocol/machine/home/records.ts'
import type { ConstrainedJob } from '../../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { beginTurn, type Turn } from '../../../../protocol/machine/model/turn.ts'
import { checkField } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { viewOf } from '../../../loop/tables.ts'
import type { ForecastSource } from './forecast.ts'

export function unusableSites(
  { tables, self }: ForecastSource,
  job: Job,
  now: number,
): Pick<JobDetail, 'unusableSites'> {
  const { native } = job
  // The reason of a job that stays names the sites, if they are its cause.
  if (native?.staysBecause !== undefined) return {}
  const turn = beginTurn(self, viewOf(tables), now)
  const rows = gapsOfHosts(turn, documentAtHosts(turn, job))
    .toSorted((a, b) => compareBytes(a.site, b.site))
    .slice(0, unusableSitesMax)
  return rows.length > 0 ? { unusableSites: rows } : {}
}

/**
 * [MISS-6] Only the snapshot of a native job states that it needs a record. Until its agent has taken
 * one or given a reason, the job is assumed to need it, as it does by default.
 */
function documentAtHosts(turn: Turn, job: Job): ConstrainedJob {
  const stored = documentOf(turn, job.id)
  if (!job.native) return stored
  const walltime_seconds = leastWalltime(turn.view, job)
  const document = { ...stored, walltime_seconds, place: 'remote' as const }
  const isUnplanned = !snapshotOf(job) && job.native.waitsBecause === undefined
  if (!isUnplanned) return document
  const check = { home: true, waits: true, required: true, moved: true }
  return { ...document, ...checkField(check) }
}
