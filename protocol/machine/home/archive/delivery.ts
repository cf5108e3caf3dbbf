// [ARCHIVE-6] Tracks whether the results of a job have reached its owner, because they do not expire before.

import type { Job } from '../../model/home-records.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { changeJob } from '../records.ts'
import { taskRecordsOf } from './job-records.ts'

export function noteDelivery(turn: Turn, id: Job['id']): void {
  const job = turn.view.get('jobs', id)
  if (job?.delivered !== 'awaited') return
  changeJob(turn, id, { delivered: turn.now })
  // The handler of the timer computes the actual time of the purge.
  if (job.state.kind === 'ended') setTimer(turn, `forget/${id}`, turn.now)
}

/** A task in place has written to its owner's directory, and Slurm repeats a job that has returned. */
export function awaitsDelivery(view: Turn['view'], { id, delivered, proxy }: Job): boolean {
  if (delivered !== 'awaited' || proxy?.returnedBecause !== undefined) return false
  return taskRecordsOf(view, id).some(({ inPlace, report }) => !inPlace && !!report?.tree)
}
