// Estimates when a job without running tasks starts, or determines why that is unknown.

import type { BatchRow } from '../../../../protocol/api/batch.ts'
import type { JobDetail, JobSummary, StartEstimate } from '../../../../protocol/api/jobs.ts'
import { shownState } from '../../../../protocol/api/shown-state.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { get } from '../../../loop/tables.ts'
import { jobSummary } from '../job-view.ts'
import { queuedTranchesOf } from '../pending-reason.ts'
import { forecastOf, waitsForCapacity, type Forecast, type ForecastSource } from './forecast.ts'
import { atHost, earliestStart, queuedSites, type Estimator } from './queued-sites.ts'
import { withShortage } from './shortage.ts'
import { unusableSites } from './unusable-sites.ts'

export function newEstimator(source: ForecastSource, now: number): Estimator {
  let known: Forecast | undefined
  return { tables: source.tables, now, forecast: () => (known ??= forecastOf(source, now)) }
}

/** Returns no field for a rental, whose start is booked, or a job that is held or cannot run. */
export function estimateStart(
  source: ForecastSource,
  job: Job,
  now: number,
): Pick<JobDetail, 'start' | 'queuedAt' | 'unusableSites'> {
  if (job.state.kind !== 'open' || job.rental) return {}
  const summary = jobSummary(source.tables, job)
  const waits = summary.tasks.queued > 0 || job.waiting.length > 0
  return { ...startOf(source, job, summary, now), ...(waits && unusableSites(source, job, now)) }
}

function startOf(
  source: ForecastSource,
  job: Job,
  summary: JobSummary,
  now: number,
): Pick<JobDetail, 'start' | 'queuedAt'> {
  const state = shownState(summary)
  const estimator = newEstimator(source, now)
  if (state === 'pending' || state === 'placing') {
    const start = atHome(estimator, summary)
    return { start: waitsForCapacity(summary.wait) ? withShortage(source, job, start, now) : start }
  }
  if (state === 'queued' && summary.wait?.reason === 'witnesses')
    return { start: { basis: 'blocked' } }
  const queuedAt = queuedSites(estimator, job)
  const sites = queuedAt.length > 0 ? { queuedAt } : {}
  if (state !== 'queued') return sites
  if (summary.staging) return { start: { basis: 'staging' }, ...sites }
  const start = earliestStart(queuedAt)
  if (!start) return {}
  return {
    start: start.basis === 'starting' ? start : withShortage(source, job, start, now),
    ...sites,
  }
}

/** Returns the estimates for `squeue --start`, which lists queued and unplaced tasks separately. */
export function batchStarts(
  estimator: Estimator,
  job: Job,
  summary: JobSummary,
): Pick<BatchRow, 'expectedStarts' | 'waitingStartEpochMs'> {
  if (job.state.kind !== 'open' || job.rental) return {}
  const tranches = queuedTranchesOf(estimator.tables, job)
  // The forecast has only the start of a job's next task.
  if (tranches.length === 0 && job.waiting.length > 0) {
    const { basis, epochMs } = atHome(estimator, summary)
    return basis === 'forecast' ? { waitingStartEpochMs: epochMs! } : {}
  }
  const starts = new Map<string, number>()
  for (const queued of tranches) {
    const { epochMs = Infinity } = atHost(estimator, queued)
    const { contract } = get(estimator.tables, 'homeTranches', queued.tranche)!
    if (epochMs < (starts.get(contract) ?? Infinity)) starts.set(contract, epochMs)
  }
  return starts.size > 0 ? { expectedStarts: Object.fromEntries(starts) } : {}
}

function atHome({ forecast }: Estimator, { job, wait }: JobSummary): StartEstimate {
  if (wait?.untilEpochMs !== undefined) return { basis: 'earliest', epochMs: wait.untilEpochMs }
  if (wait?.reason === 'dependency') {
    const { ends } = forecast()
    const epochMs = Math.max(...(wait.jobs ?? []).map((id) => ends.get(id) ?? Infinity))
    return { basis: 'dependency', ...(Number.isSafeInteger(epochMs) && { epochMs }) }
  }
  if (!waitsForCapacity(wait)) return { basis: 'blocked' }
  const { starts, isPartial, epochMs: since } = forecast()
  const epochMs = starts.get(job)
  if (epochMs === undefined) return { basis: isPartial ? 'long_queue' : 'placing' }
  if (epochMs === Infinity) return { basis: 'other_work' }
  // Capacity that appears free does not help if its site refuses the job.
  return epochMs > since ? { basis: 'forecast', epochMs } : { basis: 'placing' }
}
