// Adds the runs of local users' tasks to their shares and to the site's reports.

import { chargeable } from '../../rules/jobs/run.ts'
import { countDiscardedTime, countOwnTask } from '../ledger/usage-months.ts'
import type { HomeTask } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { noteUsed } from './queue/priority.ts'
import { documentOf } from './records.ts'

/** Counts the latest run of a task. */
export function countRun(turn: Turn, task: HomeTask): void {
  // [RUN-4] A lost task has no usage, even if its checkpoint arrives.
  if (!turn.view.get('jobs', task.job) || task.report?.how === 'lost') return
  const core_s = coreSecondsOf(turn, task)
  noteUsed(turn, documentOf(turn, task.job), core_s)
  if (task.report) countOwnTask(turn, task, { ...task.report, core_s })
}

/** [GAIN-2] Marks a counted run whose results are dropped, so that the task starts from its beginning. */
export function countDiscardedRun(turn: Turn, task: HomeTask): void {
  if (!turn.view.get('jobs', task.job) || !task.report) return
  const seconds = Math.min(chargeable([task.report]).core_s, coreSecondsOf(turn, task))
  if (seconds > 0) countDiscardedTime(turn, task, seconds)
}

/** Regardless of the host's report, usage cannot exceed the task's cores times its walltime. */
function coreSecondsOf(turn: Turn, { job, contract, report }: HomeTask): number {
  const { cores, walltime_seconds: walltime } = documentOf(turn, job)
  const allocated = turn.view.get('homeContracts', contract)?.allocated
  return Math.min(report?.core_s ?? 0, (allocated?.cores ?? cores) * walltime)
}
