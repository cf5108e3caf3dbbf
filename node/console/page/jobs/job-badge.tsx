// The badges of a job: its state, and whether it is a rental or interruptible.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { returnText, shownState } from '../../../../protocol/api/shown-state.ts'
import type { Rendered } from '../shared/html.ts'
import { Badge, StateBadge } from '../shared/status.tsx'

export function JobBadge({ job }: { job: JobSummary }): Rendered {
  // [FORWARD-5] Only the daemon's job has ended.
  const label = returnText(job) && 'In Slurm'
  return <StateBadge state={shownState(job)} label={label} />
}

export function KindBadge({
  job: { rental, interruptible },
}: {
  job: JobSummary
}): Rendered | null {
  if (!rental && !interruptible) return null
  return <Badge>{rental ? 'Rental' : 'Interruptible'}</Badge>
}
