// Views of pending work for the administrator: the placement order of jobs with the reasons, and
// the effect of draining the site now.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { draft, type Tables } from '../../../protocol/base/tables.ts'
import { hasWaiting, inOrder, jobPriorities } from '../../../protocol/machine/home/users/queues.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { CoreTables, Self } from '../../../protocol/machine/model/tables.ts'
import { opensAt } from '../../../protocol/rules/jobs/hours.ts'
import { pointsOf, queueOf } from '../../../protocol/rules/jobs/queue.ts'
import type { DrainPreview, QueuePage, QueueRow } from '../../http/api/console.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { jobSummary } from '../jobs/job-view.ts'

const rowsMax = 200

/** Lists the jobs with unplaced tasks, in placement order. */
export function queuePage(tables: Tables, self: Pick<Self, 'queues'>, now: number): QueuePage {
  const view = viewOf(tables)
  const turn = { view, self, now }
  const waiting = inOrder(turn, jobsWaiting(tables))
  const shown = waiting.slice(0, rowsMax)
  const points = jobPriorities(turn, shown)
  return {
    jobs: waiting.length,
    rows: shown.map((job) => {
      const parts = points.get(job.id)
      const queue = documentNow(view, job.id)?.queue ?? self.queues?.byDefault
      const { name, user, note } = jobSummary(tables, job)
      return {
        job: job.id,
        name,
        user,
        note,
        tasks: rangesSize(job.waiting),
        ...(queue !== undefined && { queue, ...opening(self.queues, queue, now) }),
        ...(parts && { points: pointsOf(parts), parts }),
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
  let [tasks, sinceEpochMs]: [number, number | undefined] = [0, undefined]
  for (const { waiting, submittedEpochMs } of jobsWaiting(tables)) {
    tasks += rangesSize(waiting)
    sinceEpochMs = Math.min(submittedEpochMs, sinceEpochMs ?? submittedEpochMs)
  }
  return { tasks, sinceEpochMs }
}

const jobsWaiting = (tables: Tables): readonly Job[] =>
  draft<CoreTables>(tables).where('jobs', hasWaiting)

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
