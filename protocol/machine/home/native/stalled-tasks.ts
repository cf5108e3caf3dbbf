// [NATIVE-5] Returns the tasks that have left for a free slot, and have not started, to the home's
// scheduler. Those that their host still has are recalled first, so that none runs twice.

import type { JobId } from '../../../base/ids.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  rangesOf,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import type { HomeTranche, Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { count, type Turn } from '../../model/turn.ts'
import { barHost } from '../failures/refusers.ts'
import { holdForRecall, recallableTasks } from '../queue/recalled-tasks.ts'
import { tranchesWith } from '../task-control.ts'
import { changeNative, takeHome } from './native-tasks.ts'

/** Returns the tasks that have left, and wait in the scheduler of their host. */
export function queuedAway(turn: Turn, job: Job): { tranche: HomeTranche; tasks: Ranges }[] {
  return tranchesWith(turn, job, job.native!.away, ['queued'])
    .filter(({ tranche }) => !turn.view.get('stagings', job.id)?.[tranche.id])
    .map(({ tranche }) => ({
      tranche,
      tasks: withoutCheckpoint(turn, job.id, recallableTasks(turn, tranche.id)),
    }))
}

export function recallStalled(turn: Turn, id: JobId, named: Ranges): void {
  const job = turn.view.get('jobs', id)!
  let { returning = emptyRanges } = job.native!
  for (const { tranche, tasks } of queuedAway(turn, job)) {
    const stalled = commonRanges(tasks, named)
    if (stalled.length === 0) continue
    holdForRecall(turn, tranche, stalled)
    const refusal = { reason: 'it stayed in the queue', isTemporary: true }
    barHost(turn, turn.view.get('jobs', id)!, tranche.host, refusal)
    count(turn, 'native_recalls')
    returning = addRanges(returning, stalled)
  }
  changeNative(turn, id, { returning })
  turn.toPlace.add(id)
}

/** Takes the recalled tasks home before the queue places them again. Idempotent. */
export function returnStalled(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const returning = job?.native?.returning
  if (!returning || job.state.kind !== 'open') return
  const tasks = withoutCheckpoint(turn, id, commonRanges(returning, job.waiting))
  if (tasks.length === 0) return
  takeHome(turn, id, tasks)
  changeNative(turn, id, { returning: subtractRanges(returning, tasks), hasStalled: true })
}

/** The scheduler would run a task from its beginning. */
function withoutCheckpoint({ view }: Turn, id: JobId, tasks: Ranges): Ranges {
  const isFresh = (task: number): boolean => !view.get('homeTasks', taskKey(id, task))?.checkpoint
  return rangesOf([...rangesValues(tasks)].filter(isFresh))
}
