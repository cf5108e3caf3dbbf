// [MISS-9] Keeps the runs whose results were not applied, for `gridnode job apply`.
//
// Invariant: the files of a discarded run stay retained with the results of its job.

import { parseHash } from '../../../base/ids.ts'
import { addRanges } from '../../../base/ranges.ts'
import { commitReasons } from '../../../rules/jobs/task-reason.ts'
import type { HomeTask, KeptRun } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'
import { firstInputs } from '../inherited-inputs.ts'
import { changeJob, isOver } from '../records.ts'
import { countDiscardedRun } from '../run-usage.ts'

type Reads = Pick<Turn['view'], 'get' | 'having'>

/** Like `keepRun`, for a task that runs again. */
export function discardRun(turn: Turn, task: HomeTask, why: string): void {
  countDiscardedRun(turn, task)
  keepRun(turn, task, why)
}

/** Call this after the task's record was replaced. `task` is the record of the discarded run. */
export function keepRun(turn: Turn, task: HomeTask, why: string): void {
  const discarded = runOf(turn.view, task, why)
  if (!discarded) return
  change(turn, 'homeTasks', taskKey(task.job, task.task), { discarded })
  const { discardedTasks = [] } = turn.view.get('jobs', task.job)!
  changeJob(turn, task.job, { discardedTasks: addRanges(discardedTasks, [[task.task, task.task]]) })
}

/** Returns the last run of a task that has failed at copy-back or was discarded. */
export function keptRunOf(view: Reads, task: HomeTask): KeptRun | undefined {
  const isRejected = commitReasons.some((one) => one === task.reason)
  return (isRejected ? runOf(view, task, task.detail) : undefined) ?? task.discarded
}

function runOf(view: Reads, task: HomeTask, why: string): KeptRun | undefined {
  const { host, tranche, report, displacedBytes = 0 } = task
  if (!report?.tree || task.inPlace || task.isNative) return undefined
  // A checkpoint is released when the next one arrives.
  if (report.tree === task.checkpoint?.tree && !isOver(task)) return undefined
  const { inputs: signed, seen_at: root = '' } = view.get('jobNotes', task.job)!.document
  const inputs = firstInputs(view, task) ?? parseHash(signed) ?? ''
  return { host, tranche, report, inputs, root, displacedBytes, why }
}
