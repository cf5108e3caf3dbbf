// Lists the sites at which tasks of a job are queued, as originals or as copies, each with its
// expected start.

import type { QueuedSite, StartEstimate } from '../../../../protocol/api/jobs.ts'
import { compareBytes, type JobId, type TrancheId } from '../../../../protocol/base/ids.ts'
import {
  addRanges,
  formatRanges,
  rangesOf,
  rangesValues,
  type Ranges,
} from '../../../../protocol/base/ranges.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { overdueMs } from '../../../../protocol/machine/home/queue/backlog.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import type { QueuedTranche } from '../../../../protocol/machine/model/queue-records.ts'
import type { Copy } from '../../../../protocol/machine/model/race-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { traitsOf } from '../../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { get, viewOf } from '../../../loop/tables.ts'
import { queuedTranchesOf, waitingCopies } from '../pending-reason.ts'
import { hostEstimate, type Forecast } from './forecast.ts'

/** All estimates of a response share one forecast, which is computed only if one of them needs it. */
export interface Estimator {
  readonly tables: Tables
  readonly now: number
  readonly forecast: () => Forecast
}

type Entry = Omit<QueuedSite, 'tasks'> & { readonly tasks: Ranges }

/** Originals come first. A job that is only in the home's own scheduler has no rows. */
export function queuedSites(estimator: Estimator, job: Job): QueuedSite[] {
  const { tables } = estimator
  const entries: Entry[] = [
    ...queuedTranchesOf(tables, job).map((queued) => ({
      site: queued.host,
      tasks: queuedTasks(tables, queued),
      start: whileStaging(tables, job.id, queued.tranche) ?? atHost(estimator, queued),
    })),
    ...waitingCopies(job).map((copy) => ({
      site: copy.host,
      tasks: rangesOf([copy.task]),
      isCopy: true as const,
      start: whileStaging(tables, job.id, copy.tranche) ?? ofCopy(estimator, copy),
    })),
  ]
  if (entries.length > 0 && job.native?.ready.length) {
    entries.push({ site: job.native.site, tasks: job.native.ready, start: { basis: 'other_work' } })
  }
  return [...Map.groupBy(entries, ({ site, isCopy }) => `${isCopy ? 1 : 0} ${site}`)]
    .sort(([a], [b]) => compareBytes(a, b))
    .map(([, group]) => ({
      ...group[0]!,
      tasks: formatRanges(
        group.map(({ tasks }) => tasks).reduce((all, one) => addRanges(all, one)),
      ),
      start: { ...earliestStart(group)!, site: group[0]!.site },
    }))
}

export function earliestStart(
  rows: readonly Pick<QueuedSite, 'start'>[],
): StartEstimate | undefined {
  return rows
    .map(({ start }) => start)
    .sort((a, b) => (a.epochMs ?? Number.MAX_VALUE) - (b.epochMs ?? Number.MAX_VALUE))[0]
}

export function atHost({ tables, now, forecast }: Estimator, queued: QueuedTranche): StartEstimate {
  const stated = hostEstimate(viewOf(tables), queued)
  const race = get(tables, 'jobs', queued.job)?.races?.find(
    ({ stage }) => stage.kind === 'granted' && stage.winner === queued.tranche,
  )
  if (race?.copies[0]?.isAtGate) return { basis: 'starting', epochMs: now }
  const isCurrent = stated !== undefined && now < stated.epochMs + overdueMs
  if (isCurrent && stated.basis === 'scheduler') return stated
  const offer = get(tables, 'offers', queued.host)?.offer
  // The forecast assumes that the home's tasks inherit each other's cores.
  const isShared = offer?.cores_other && traitsOf(offer.scheduler).hasOtherUsers
  const epochMs = (isShared ? undefined : forecast().starts.get(queued.tranche)) ?? Infinity
  // A bid is not updated when the tasks before it end early, or when others overtake it.
  if (epochMs > now && epochMs < Infinity) return { basis: 'forecast', epochMs }
  if (isCurrent) return stated
  return { basis: stated ? 'overdue' : 'other_work' }
}

function ofCopy({ tables, now }: Estimator, copy: Copy): StartEstimate {
  if (copy.isAtGate) return { basis: 'starting', epochMs: now }
  const stated = [
    { basis: 'scheduler', epochMs: copy.expectedEpochMs ?? 0 },
    {
      basis: 'bid',
      epochMs: get(tables, 'homeTranches', copy.tranche)?.start?.promisedEpochMs ?? 0,
    },
  ] as const
  // The values are another site's, and must remain valid dates.
  const current = stated.find(
    ({ epochMs }) => now < epochMs + overdueMs && epochMs < now + 365 * dayMs,
  )
  return current ?? { basis: 'other_work' }
}

function whileStaging(tables: Tables, job: JobId, tranche: TrancheId): StartEstimate | undefined {
  return get(tables, 'stagings', job)?.[tranche] && { basis: 'staging' }
}

function queuedTasks(tables: Tables, { job, tranche }: QueuedTranche): Ranges {
  const open = [...rangesValues(get(tables, 'homeTranches', tranche)!.open)]
  return rangesOf(
    open.filter((task) => {
      const known = get(tables, 'homeTasks', taskKey(job, task))
      return known?.tranche === tranche && known.state === 'queued' && !known.report?.halt
    }),
  )
}
