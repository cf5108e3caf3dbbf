// [FORWARD-7] Cancels a forwarded job that its Slurm job no longer waits for.

import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { cancelJob } from '../jobs.ts'
import { changeJob } from '../records.ts'

/** With a reason, Slurm runs the job itself, so the results are not copied back. The first one counts. */
export function endForwarded(turn: Turn, { id, proxy }: Job, returnedBecause?: string): void {
  if (returnedBecause !== undefined) changeJob(turn, id, { proxy: { returnedBecause, ...proxy! } })
  const job = turn.view.get('jobs', id)!
  if (job.state.kind === 'open') cancelJob(turn, job)
}
