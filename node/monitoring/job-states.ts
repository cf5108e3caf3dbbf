// Counts the open jobs by state for the metrics. A scrape reads only the jobs that have changed
// since the previous one, and nothing is tracked before the first.

import type { JobStateName } from '../../protocol/api/jobs.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import type { Tables, Write } from '../../protocol/base/tables.ts'
import { resident } from '../loop/tables.ts'
import { isAllHeld, stateName } from '../views/jobs/job-view.ts'

interface JobTotals {
  readonly jobs: Partial<Record<JobStateName, number>>
  /** Numbers of unplaced tasks. */
  readonly tasks: Record<'waiting' | 'held', number>
  /** Submission time of the oldest job that is eligible but not placed, or Infinity. */
  oldestEpochMs: number
}

export interface JobStates {
  writing(write: Write): void
  totals(): Readonly<JobTotals>
}

interface Counted {
  readonly state: JobStateName
  readonly kind: keyof JobTotals['tasks']
  readonly tasks: number
  readonly pendingSinceEpochMs: number
}

/** The state of a job follows from these tables, whose keys begin with its id. */
const sources: ReadonlySet<string> = new Set(['jobs', 'jobOrders', 'auctions'])

export function openJobStates(tables: Tables): JobStates {
  const totals: JobTotals = {
    jobs: { waiting: 0, held: 0, auctioning: 0, active: 0 },
    tasks: { waiting: 0, held: 0 },
    oldestEpochMs: Infinity,
  }
  const counted = new Map<string, Counted>()
  let changed: Set<string> | undefined
  let isOldestKnown = true
  const add = ({ state, kind, tasks }: Counted, by: 1 | -1): void => {
    totals.jobs[state] = (totals.jobs[state] ?? 0) + by
    totals.tasks[kind] += by * tasks
  }
  return {
    writing({ table, key, value }) {
      if (!changed || !sources.has(table)) return
      const id = key.split('/', 1)[0]!
      const known = counted.get(id)
      if (known) add(known, -1)
      if (known?.pendingSinceEpochMs === totals.oldestEpochMs) isOldestKnown = false
      counted.delete(id)
      // The set must not outgrow the resident jobs if the scrapes stop.
      if (table === 'jobs' && value === undefined) changed.delete(id)
      else if (table === 'jobs' || known) changed.add(id)
    },
    totals() {
      for (const id of changed ?? tables.get('jobs')?.keys() ?? []) {
        const job = resident(tables, 'jobs', id)
        if (!job || job.state.kind === 'ended') continue
        const state = stateName(tables, job)
        const isPending = state === 'waiting' || state === 'auctioning'
        const one: Counted = {
          state,
          kind: isAllHeld(tables, job) ? 'held' : 'waiting',
          tasks: rangesSize(job.waiting) + rangesSize(job.parked),
          pendingSinceEpochMs: isPending ? job.submittedEpochMs : Infinity,
        }
        counted.set(id, one)
        add(one, 1)
        totals.oldestEpochMs = Math.min(totals.oldestEpochMs, one.pendingSinceEpochMs)
      }
      changed = new Set()
      if (isOldestKnown) return totals
      ;[totals.oldestEpochMs, isOldestKnown] = [Infinity, true]
      for (const { pendingSinceEpochMs } of counted.values()) {
        totals.oldestEpochMs = Math.min(totals.oldestEpochMs, pendingSinceEpochMs)
      }
      return totals
    },
  }
}
