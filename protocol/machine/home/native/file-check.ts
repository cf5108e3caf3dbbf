// [MISS-2] Keeps the outcome of a task open until its owner's process has checked the lookups that
// its host recorded, and returns the task to the home's scheduler if it needed a file.
//
// Invariant: the timer `result/TASK` is set while a task is unchecked.

import type { JobId, SiteName } from '../../../base/ids.ts'
import { rangesHave } from '../../../base/ranges.ts'
import { dayMs } from '../../../base/units.ts'
import type { HomeTask } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, setTimer, type Turn } from '../../model/turn.ts'
import { isRepeatable } from '../failures/series.ts'
import { changeJob } from '../records.ts'
import { backloggedHost, sendControl, tranchesWith } from '../task-control.ts'
import { changeNative, returnTask } from './native-tasks.ts'

/** Without the owner's process, the results are not copied back either. */
const uncheckedMsMax = 7 * dayMs

/** Returns whether the task could still run again at its home. */
export function mayReturn(turn: Turn, task: HomeTask): boolean {
  const { state, native } = turn.view.get('jobs', task.job) ?? {}
  const isDropped = rangesHave(turn.view.get('jobOrders', task.job)?.dropped ?? [], task.task)
  return native !== undefined && state?.kind === 'open' && !isDropped && isRepeatable(turn, task)
}

export function awaitCheck(turn: Turn, task: HomeTask): void {
  const [key, uncheckedUntilEpochMs] = [taskKey(task.job, task.task), turn.now + uncheckedMsMax]
  const detail = "waiting for its owner's background process to check that it had all its files"
  turn.view.put('homeTasks', key, { ...task, uncheckedUntilEpochMs, detail })
  setTimer(turn, `result/${key}`, uncheckedUntilEpochMs)
  changeJob(turn, task.job, {})
}

/**
 * Ends the wait of an unchecked task, and returns the task. A running task that lacks a file is
 * stopped instead.
 *
 * @param miss what the task lacked, as a clause
 */
export function endCheck(
  turn: Turn,
  job: JobId,
  number: number,
  miss?: string,
): HomeTask | undefined {
  const key = taskKey(job, number)
  const known = turn.view.get('homeTasks', key)
  if (!known || known.isNative || known.miss !== undefined) return undefined
  if (!uncheckedIn(known)) {
    if (miss !== undefined) stop(turn, known, miss)
    return undefined
  }
  const { uncheckedUntilEpochMs: _, ...task } = known
  setTimer(turn, `result/${key}`, undefined)
  turn.toPlace.add(job)
  return { ...task, ...(miss !== undefined && { miss }) }
}

/** If the command cannot be sent now, the owner's next check repeats this. */
function stop(turn: Turn, task: HomeTask, miss: string): void {
  const job = turn.view.get('jobs', task.job)!
  const at = tranchesWith(turn, job, [[task.task, task.task]], ['running'])
  if (!at[0] || backloggedHost(turn, at) !== undefined || !mayReturn(turn, task)) return
  change(turn, 'homeTasks', taskKey(job.id, task.task), { miss })
  changeNative(turn, job.id, { staysBecause: missText(task.host, miss) })
  sendControl(turn, at[0].tranche, { verb: 'cancel', tasks: at[0].tasks })
}

/** Returns a task that lacked a file to the scheduler. Returns false if its outcome stands. */
export function returnsForMiss(turn: Turn, task: HomeTask): boolean {
  if (task.miss === undefined || !mayReturn(turn, task)) return false
  count(turn, 'tasks_missed_files')
  returnTask(turn, task, missText(task.host, task.miss))
  return true
}

function missText(host: SiteName, miss: string): string {
  return `at ${host}, it ${miss}`
}

/** An index of `homeTasks`. */
export function uncheckedIn({ job, state, uncheckedUntilEpochMs }: HomeTask): JobId | undefined {
  return state === 'returning' && uncheckedUntilEpochMs !== undefined ? job : undefined
}
