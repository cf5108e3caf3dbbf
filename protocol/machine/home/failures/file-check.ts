// [MISS-2] Keeps the outcome of a task open until its owner's agent has checked the lookups that
// its host recorded, and runs the task again if it needed a file.
//
// Invariant: the timer `result/TASK` is set while a task is unchecked.

import type { JobId, SiteName } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import { subtractRanges } from '../../../base/ranges.ts'
import { dayMs } from '../../../base/units.ts'
import { checkOf, type Checked } from '../../../rules/jobs/data/lookups.ts'
import type { HomeTask } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, setTimer, type Turn } from '../../model/turn.ts'
import { restoreJob } from '../archive/move-job.ts'
import { changeNative, mayRunAgain, returnTask } from '../native/native-tasks.ts'
import { changeJob, documentOf, isOver, keepAtHome, placeAgain } from '../records.ts'
import { backloggedHost, sendControl, tranchesWith } from '../task-control.ts'
import { parentOf } from '../users/children.ts'
import { updateWaiting } from '../waiting.ts'
import { discardRun, keepRun } from './kept-runs.ts'

/** Without the owner's agent, the results do not reach the jobs that run in place either. */
const uncheckedMsMax = 7 * dayMs
/** The interval at which an unchecked task looks whether the job that submitted it still runs. */
const parentPollMs = 30_000

export function mayRunInPlace({ view }: Turn, job: JobId): boolean {
  const asOwner = view.get('jobOrders', job)?.changed.as_owner
  return view.get('jobs', job)?.native !== undefined || asOwner?.in_place !== undefined
}

/** A success waits for its commit [COMMIT-1]. A failure waits only if a miss could explain it. */
export function needsCheck(
  turn: Turn,
  task: HomeTask,
  { isDone, hasLookups }: { readonly isDone: boolean; readonly hasLookups: boolean },
): boolean {
  const { native, state } = turn.view.get('jobs', task.job) ?? {}
  const check = checkOf(documentOf(turn, task.job))
  const waits = native ? hasLookups || check !== undefined : check?.waits
  if (!waits || task.inPlace || state?.kind !== 'open') return false
  // [HOST-6] The home repeats such a run by itself.
  if (task.report?.spoiled === 'space' && !mayRunInPlace(turn, task.job)) return false
  return isDone || (hasLookups && mayRunAgain(turn, task))
}

/** [COMMIT-4] Fails a task that became done without a verdict, because its owner uses no agent. */
export function revokeSuccess(turn: Turn, id: JobId, { task, fails }: Checked): void {
  const known = turn.view.get('homeTasks', taskKey(id, task))
  if (!fails || !known || !isOver(known) || known.isNative || known.inPlace) return
  restoreJob(turn, id)
  const { done, failed, state } = turn.view.get('jobs', id)!
  const detail = missText(known.host, fails.detail)
  // [MISS-9] A task that has not succeeded keeps its outcome.
  if (known.state !== 'done') return keepRun(turn, known, detail)
  change(turn, 'homeTasks', taskKey(id, task), { state: 'failed', reason: fails.reason, detail })
  changeJob(turn, id, {
    done: done - 1,
    failed: failed + 1,
    ...(state.kind === 'ended' &&
      state.how === 'done' && { state: { ...state, how: 'failed' }, note: detail }),
  })
  turn.toPlace.add(id)
}

export function awaitCheck(turn: Turn, task: HomeTask): void {
  const key = taskKey(task.job, task.task)
  const uncheckedUntilEpochMs =
    turn.now + (parentOf(turn.view, task.job) ? parentPollMs : uncheckedMsMax)
  const detail = "waiting for its owner's agent to check its run and copy its results"
  turn.view.put('homeTasks', key, { ...task, uncheckedUntilEpochMs, detail })
  setTimer(turn, `result/${key}`, uncheckedUntilEpochMs)
  changeJob(turn, task.job, {})
}

/**
 * Returns what stands for the report of an owner whose time is up, or undefined if the wait
 * continues. The agent of a child job ends with its parent, which is declared, so its outcome then stands.
 */
export function lapsedCheck(turn: Turn, task: HomeTask): Checked | undefined {
  const parent = parentOf(turn.view, task.job)
  if (parent && turn.view.get('jobs', parent)?.state.kind === 'open') {
    awaitCheck(turn, task)
    return undefined
  }
  const detail = "ran, but its owner's agent has not checked that run within a week"
  return { task: task.task, ...(!parent && { fails: { reason: 'results_not_applied', detail } }) }
}

/** The limit on attempts bounds a host that reports one file after another. */
function mayRunAnywhere({ attempts }: HomeTask, { is_sent }: Checked): boolean {
  return is_sent === 1 && attempts < limits.taskAttempts
}

/** Returns whether the task will run again if its owner reports this. */
export function acceptsMiss(turn: Turn, job: JobId, checked: Checked): boolean {
  const task = turn.view.get('homeTasks', taskKey(job, checked.task))
  if (!task || task.isNative || task.miss || checked.miss === undefined) return false
  if (!mayRunAgain(turn, task) || !(mayRunAnywhere(task, checked) || mayRunInPlace(turn, job)))
    return false
  return uncheckedIn(task) !== undefined || runningAt(turn, task) !== undefined
}

/**
 * Ends the wait of an unchecked task, and returns the task. A running task that lacks a file is
 * stopped instead.
 */
export function endCheck(turn: Turn, job: JobId, checked: Checked): HomeTask | undefined {
  const key = taskKey(job, checked.task)
  const known = turn.view.get('homeTasks', key)
  if (!known) return undefined
  if (checked.may_connect) return approveConnection(turn, known)
  const miss = acceptsMiss(turn, job, checked) && {
    miss: checked.miss!,
    ...(mayRunAnywhere(known, checked) && { isMissSent: true as const }),
  }
  if (!uncheckedIn(known)) {
    if (miss) stop(turn, { ...known, ...miss })
    return undefined
  }
  const { uncheckedUntilEpochMs: _, ...task } = known
  setTimer(turn, `result/${key}`, undefined)
  turn.toPlace.add(job)
  return { ...task, ...miss }
}

/** If a command cannot be sent now, the owner's next check repeats the report. */
function runningAt(turn: Turn, { job, task }: HomeTask) {
  const at = tranchesWith(turn, turn.view.get('jobs', job)!, [[task, task]], ['running'])
  return backloggedHost(turn, at) === undefined ? at[0] : undefined
}

/** [OUTSIDE-4] The owner's next check repeats an approval that could not be sent. */
function approveConnection(turn: Turn, task: HomeTask): undefined {
  const at = task.miss === undefined && runningAt(turn, task)
  if (at) sendControl(turn, at.tranche, { verb: 'connect', tasks: at.tasks })
}

function stop(turn: Turn, task: HomeTask): void {
  const { tranche, tasks } = runningAt(turn, task)!
  turn.view.put('homeTasks', taskKey(task.job, task.task), task)
  if (turn.view.get('jobs', task.job)!.native && !task.isMissSent)
    changeNative(turn, task.job, { staysBecause: missText(task.host, task.miss!) })
  sendControl(turn, tranche, { verb: 'cancel', tasks })
}

/** Discards the run of a task that lacked a file. Returns false if its outcome stands. */
export function repeatsForMiss(turn: Turn, task: HomeTask): boolean {
  // A checkpoint would replace the inputs, and comes from the same run.
  const { miss, isMissSent, checkpoint: _, ...discarded } = task
  if (miss === undefined || !mayRunAgain(turn, task)) return false
  const job = turn.view.get('jobs', task.job)!
  const [why, tasks] = [missText(task.host, miss), [[task.task, task.task]] as const]
  count(turn, 'tasks_missed_files')
  if (job.native && !isMissSent) {
    returnTask(turn, task, why)
    return true
  }
  turn.view.put('homeTasks', taskKey(job.id, task.task), discarded)
  discardRun(turn, task, why)
  const { ready } = turn.view.get('jobOrders', job.id) ?? {}
  // The files of its parents are merged with the new inputs first.
  if (isMissSent && ready)
    change(turn, 'jobOrders', job.id, { ready: subtractRanges(ready, tasks) })
  if (!isMissSent) keepAtHome(turn, job)
  placeAgain(turn, job.id, tasks, why, { isAttempt: isMissSent === true })
  updateWaiting(turn, job.id)
  return true
}

export function missText(host: SiteName, miss: string): string {
  return `at ${host}, it ${miss}`
}

/** An index of `homeTasks`. */
export function uncheckedIn({ job, state, uncheckedUntilEpochMs }: HomeTask): JobId | undefined {
  return state === 'returning' && uncheckedUntilEpochMs !== undefined ? job : undefined
}
