// Views of pending work for the administrator: the placement order of jobs with the reasons, and
// the effect of draining the site now.

import type { DrainPreview, QueuePage, QueueRow } from '../../../protocol/api/console.ts'
import { smallest } from '../../../protocol/base/earliest.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { type Tables } from '../../../protocol/base/tables.ts'
import { hasWaiting } from '../../../protocol/machine/home/users/queues.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { opensAt } from '../../../protocol/rules/jobs/hours.ts'
import { queueOf } from '../../../protocol/rules/jobs/queue.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { jobSummary } from '../jobs/job-view.ts'
import { overviewFor } from '../jobs/overview.ts'
import { firstPending, pendingCount } from './queue-order.ts'

const rowsMax = 200

/** Lists the jobs with unplaced tasks, in placement order. */
export function queuePage(
  tables: Tables,
  self: Pick<Self, 'site' | 'queues' | 'people'>,
  now: number,
): QueuePage {
  const view = viewOf(tables)
  return {
    jobs: pendingCount(tables),
    rows: firstPending({ tables, self }, now, rowsMax).map(({ job, tier, points, parts }) => {
      const queue =
        documentNow(view, job.id)?.queue ??
        (self.queues?.queues.length ? self.queues.byDefault : undefined)
      const { name, user, note } = jobSummary(tables, job)
      return {
        job: job.id,
        name,
        user,
        note,
        tasks: rangesSize(job.waiting),
        ...(queue !== undefined && { queue, ...opening(self.queues, queue, now) }),
        ...(parts && { points, parts }),
        ...(tier > 0 && { isUrgent: true }),
        ...(tier < 0 && { isOverAllowance: true }),
      }
    }),
  }
}

function opening(
  rules: Self['queues'],
  queue: string,
  now: number,
): Pick<QueueRow, 'opensEpochMs'> {
  const hours = rules && queueOf(rules, { queue })?.hours
  const opensEpochMs = hours ? opensAt(hours, now, rules) : now
  return opensEpochMs > now ? { opensEpochMs } : {}
}

/** Returns the number of unplaced tasks, and the submission time of the oldest job that has any. */
export function waitingNow(tables: Tables): {
  readonly tasks: number
  readonly sinceEpochMs: number | undefined
} {
  const tasks = overviewFor(tables).waitingTasks()
  return {
    tasks,
    sinceEpochMs: tasks > 0 ? smallest(tables.get('jobs')!, waitingSince) : undefined,
  }
}

const waitingSince = (job: Job): number => (hasWaiting(job) ? job.submittedEpochMs : Infinity)

export function drainPreview(tables: Tables, own: SiteName): DrainPreview {
  const view = viewOf(tables)
  let [running, queued, lastEndEpochMs] = [0, 0, 0]
  for (const [, { tranche, state, seenEpochMs }] of view.entries('hostTasks')) {
    if (state === 'queued') queued++
    if (state !== 'running') continue
    running++
    const contract = get(tables, 'hostTranches', tranche)?.contract
    const seconds = contract && get(tables, 'hostJobs', contract)?.document.walltime_seconds
    lastEndEpochMs = Math.max(lastEndEpochMs, seenEpochMs + (seconds ?? 0) * 1_000)
  }
  const { tasks: waiting } = waitingNow(tables)
  return { site: own, running, queued, waiting, ...(running > 0 && { lastEndEpochMs }) }
}
