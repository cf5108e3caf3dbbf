// Builds the parts of a job's views that describe its rental.

import type { JobSummary, WhyRow } from '../../../protocol/api/jobs.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { assignmentsOf } from '../../../protocol/machine/home/rentals/assignments.ts'
import type { Auction, Job } from '../../../protocol/machine/model/home-records.ts'
import type { KnownKey } from '../../../protocol/machine/model/user-records.ts'
import { get, viewOf } from '../../loop/tables.ts'

const userOfKey = ({ user }: KnownKey): string => user

export function rentalOf(tables: Tables, job: Job): Pick<JobSummary, 'rental'> {
  const { id, rental } = job
  if (!rental) return {}
  const { startEpochMs, confirmed, failure } = rental
  const endEpochMs = startEpochMs + walltimeOf(tables, id) * 1_000
  const assignments = assignmentsOf(job).map(({ task, user }) => ({
    task,
    user,
    ...(viewOf(tables).countHaving('keys', userOfKey, user) === 0 && { isUnknown: true as const }),
  }))
  return {
    rental: {
      startEpochMs,
      endEpochMs,
      confirmed,
      ...(failure && { failure: failure.reason }),
      ...(assignments.length > 0 && { assignments }),
    },
  }
}

/** A bid for a rental starts at the rental's time, and lasts its walltime at any speed. */
export function withRentalTimes(tables: Tables, job: Job, auction: Auction, row: WhyRow): WhyRow {
  if (!job.rental || row.verdict !== 'bid') return row
  const startInSeconds = Math.ceil((job.rental.startEpochMs - auction.openedEpochMs) / 1_000)
  const completionInSeconds = startInSeconds + walltimeOf(tables, job.id)
  return { ...row, startInSeconds, completionInSeconds }
}

/** The walltime of a rental cannot be altered. */
function walltimeOf(tables: Tables, id: string): number {
  return get(tables, 'jobNotes', id)?.document.walltime_seconds ?? 0
}
