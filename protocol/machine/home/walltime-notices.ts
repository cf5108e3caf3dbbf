// Notifies a job's owner when a task has used a given percentage of its walltime [JOB-14].
//
// Invariant: a job has one timer, for its longest-running task, and each threshold is reported
// once.

import type { JobId } from '../../base/ids.ts'
import { rangesValues } from '../../base/ranges.ts'
import { walltimeNoticeKinds, walltimePercentOf } from '../../rules/jobs/constraints.ts'
import { documentNow } from '../model/current-job.ts'
import type { Job } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { isDue, noteOnce } from './users/owner-notice.ts'

/** Reports the thresholds that have been reached, and sets the timer for the next one. */
export function checkWalltime(turn: Turn, id: JobId): void {
  // The full walltime is reported when the host kills a task, not by this site's clock.
  const kinds = walltimeNoticeKinds.filter(
    (kind) => walltimePercentOf(kind) < 100 && isDue(turn, kind, id),
  )
  const job = turn.view.get('jobs', id)
  const since = job && kinds.length > 0 ? earliestStart(turn, job) : Infinity
  if (since === Infinity) return
  const seconds = documentNow(turn.view, id)!.walltime_seconds
  for (const kind of kinds) {
    const dueMs = since + seconds * 10 * walltimePercentOf(kind)
    if (dueMs > turn.now) return setTimer(turn, `walltime/${id}`, dueMs)
    noteOnce(turn, kind, id)
  }
}

/** Returns Infinity if no task is running. */
function earliestStart({ view }: Turn, job: Job): number {
  let earliest = Infinity
  for (const id of job.contracts.flatMap((one) => view.get('homeContracts', one)?.tranches ?? [])) {
    for (const number of rangesValues(view.get('homeTranches', id)?.open ?? [])) {
      const task = view.get('homeTasks', taskKey(job.id, number))
      if (task?.state !== 'running') continue
      earliest = Math.min(earliest, task.runsSinceEpochMs ?? Infinity)
    }
  }
  return earliest
}
