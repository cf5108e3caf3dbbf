// [FORWARD-7] Cancels a forwarded job that its Slurm job no longer waits for.

import type { JobId } from '../../../base/ids.ts'
import { emptyRanges } from '../../../base/ranges.ts'
import type { Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'
import { cancelJob } from '../jobs.ts'
import { changeJob } from '../records.ts'
import { changeNative } from './native-tasks.ts'

/** With a reason, the job is left to Slurm, so the results are not copied back. The first one counts. */
export function endForwarded(
  turn: Turn,
  { id, proxy }: Job,
  returnedBecause?: string,
  { isTemporary = false } = {},
): void {
  if (returnedBecause !== undefined && proxy!.returnedBecause === undefined) {
    const returned = { ...proxy!, returnedBecause, ...(isTemporary && { isTemporary }) }
    changeJob(turn, id, { proxy: returned })
  }
  const job = turn.view.get('jobs', id)!
  if (job.state.kind === 'open') cancelJob(turn, job)
}

/** Ends a cancelled job that has not left, because no scheduler reports that end. Idempotent. */
export function endUnforwarded(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job?.proxy || !job.native?.here.length) return
  if (job.state.kind === 'open' && !turn.view.get('jobOrders', id)?.dropped.length) return
  const detail = job.proxy.returnedBecause ?? ''
  change(turn, 'homeTasks', taskKey(id, 0), { state: 'cancelled', detail })
  changeJob(turn, id, { cancelled: 1 })
  changeNative(turn, id, { here: emptyRanges })
}
