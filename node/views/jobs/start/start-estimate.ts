// Estimates when a job without running tasks starts, or determines why that is unknown.

import type { JobSummary, StartEstimate } from '../../../../protocol/api/jobs.ts'
import { shownState } from '../../../../protocol/api/shown-state.ts'
import { overdueMs } from '../../../../protocol/machine/home/queue/backlog.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import type { QueuedTranche } from '../../../../protocol/machine/model/queue-records.ts'
import { viewOf } from '../../../loop/tables.ts'
import { jobSummary } from '../job-view.ts'
import { queuedTranchesOf } from '../pending-reason.ts'
import { forecastOf, hostEstimate, waitsForCapacity, type ForecastSource } from './forecast.ts'

/** Returns no field for a rental, whose start is booked, or a job that is held or cannot run. */
export function estimateStart(
  source: ForecastSource,
  job: Job,
  now: number,
): { readonly start?: StartEstimate } {
  if (job.state.kind !== 'open' || job.rental) return {}
  const summary = jobSummary(source.tables, job)
  const state = shownState(summary)
  if (state === 'pending' || state === 'placing') return { start: atHome(source, summary, now) }
  if (state !== 'queued') return {}
  if (summary.staging) return { start: { basis: 'staging' } }
  const [start] = queuedTranchesOf(source.tables, job)
    .map((queued) => ({ ...atHost(source, queued, now), site: queued.host }))
    .sort((a, b) => (a.epochMs ?? Number.MAX_VALUE) - (b.epochMs ?? Number.MAX_VALUE))
  return start ? { start } : {}
}

function atHost(source: ForecastSource, queued: QueuedTranche, now: number): StartEstimate {
  const stated = hostEstimate(viewOf(source.tables), queued)
  const isCurrent = stated !== undefined && now < stated.epochMs + overdueMs
  if (isCurrent && stated.basis === 'scheduler') return stated
  const epochMs = forecastOf(source, now).starts.get(queued.job) ?? Infinity
  // A bid is not updated when the tasks before it end early, or when others overtake it.
  if (epochMs > now && epochMs < Infinity) return { basis: 'forecast', epochMs }
  if (isCurrent) return stated
  return { basis: stated ? 'overdue' : 'other_work' }
}

function atHome(source: ForecastSource, { job, wait }: JobSummary, now: number): StartEstimate {
  if (wait?.untilEpochMs !== undefined) return { basis: 'earliest', epochMs: wait.untilEpochMs }
  if (wait?.reason === 'dependency') {
    const { ends } = forecastOf(source, now)
    const epochMs = Math.max(...(wait.jobs ?? []).map((id) => ends.get(id) ?? Infinity))
    return { basis: 'dependency', ...(Number.isSafeInteger(epochMs) && { epochMs }) }
  }
  if (!waitsForCapacity(wait)) return { basis: 'blocked' }
  const { starts, isPartial, epochMs: since } = forecastOf(source, now)
  const epochMs = starts.get(job)
  if (epochMs === undefined) return { basis: isPartial ? 'long_queue' : 'placing' }
  if (epochMs === Infinity) return { basis: 'other_work' }
  // Capacity that appears free does not help if its site refuses the job.
  return epochMs > since ? { basis: 'forecast', epochMs } : { basis: 'placing' }
}
