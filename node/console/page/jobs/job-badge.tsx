// The badges of a job: its state, and whether it is a rental or interruptible.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { Rendered } from '../shared/html.ts'
import { Badge, StateBadge } from '../shared/status.tsx'
import { shownState } from './job-state.ts'

export function JobBadge({ job }: { job: JobSummary }): Rendered {
  const state = shownState(job)
  if (job.wait?.obstacle && (state === 'waiting' || state === 'auctioning')) {
    return <Badge tone="warn">Cannot run</Badge>
  }
  const isBooked = state === 'queued' && job.rental?.confirmed && !job.rental.failure
  return <StateBadge state={state} label={isBooked ? 'Booked' : undefined} />
}

export function KindBadge({
  job: { rental, interruptible },
}: {
  job: JobSummary
}): Rendered | null {
  if (!rental && !interruptible) return null
  return <Badge>{rental ? 'Rental' : 'Interruptible'}</Badge>
}
