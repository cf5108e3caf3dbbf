// Takes queued tasks back from their hosts [RECALL-4].
//
// Invariant: a running task is never terminated. A task is therefore first held at its host, and
// requeued only after the host reports it as held. A task that starts in the meantime keeps
// running.

import type { TrancheId } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import {
  addRanges,
  emptyRanges,
  rangesOf,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import { emptyJobControl } from '../../model/control-records.ts'
import type { HomeTranche, Job, RecallReason } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, type Turn } from '../../model/turn.ts'
import { raceOf } from '../copies/races.ts'
import { documentOf, isRecalled, tasksOf } from '../records.ts'
import { backloggedHost, sendControl, tranchesWith } from '../task-control.ts'

/** A host that does not report a task as held within this time may be unable to hold it. */
const holdMsMax = 60_000
const recallRetryMs = 5_000

/** Returns the queued tasks of a tranche that are not being recalled and may still be. */
export function recallableTasks(turn: Turn, id: TrancheId): Ranges {
  const { view } = turn
  const tranche = view.get('homeTranches', id)
  if (tranche?.state.kind !== 'live' || backloggedHost(turn, [{ tranche }])) return emptyRanges
  const control = view.get('jobOrders', tranche.job)
  const job = view.get('jobs', tranche.job)!
  return rangesOf(
    [...rangesValues(tranche.open)].filter((task) => {
      if ((raceOf(job, task)?.stage.kind ?? 'queued') !== 'queued') return false
      const known = view.get('homeTasks', taskKey(tranche.job, task))
      const isQueued = known?.tranche === id && known.state === 'queued' && !known.report?.halt
      const hasRecallsLeft = (known?.recalled?.times ?? 0) < limits.taskRecalls
      return isQueued && hasRecallsLeft && !isRecalled(control, task)
    }),
  )
}

/** Recalls up to `most` tasks, those that would start last, and returns their number. */
export function recallTasksAt(
  turn: Turn,
  id: TrancheId,
  most: number,
  reason: RecallReason,
): number {
  const tasks = most < 1 ? [] : [...rangesValues(recallableTasks(turn, id))].slice(-most)
  if (tasks.length === 0) return 0
  const tranche = turn.view.get('homeTranches', id)!
  for (const task of tasks) {
    const key = taskKey(tranche.job, task)
    const times = (turn.view.get('homeTasks', key)?.recalled?.times ?? 0) + 1
    change(turn, 'homeTasks', key, { recalled: { times, site: tranche.host, reason } })
  }
  count(turn, `recalls_${reason}`)
  holdForRecall(turn, tranche, rangesOf(tasks))
  turn.toPlace.add(tranche.job)
  return tasks.length
}

export function holdForRecall(turn: Turn, tranche: HomeTranche, tasks: Ranges): void {
  const { view, now } = turn
  const control = view.get('jobOrders', tranche.job) ?? {
    ...emptyJobControl,
    ready: tasksOf(documentOf(turn, tranche.job)),
  }
  sendControl(turn, tranche, { verb: 'hold', tasks })
  const all = addRanges(control.recalled?.tasks ?? emptyRanges, tasks)
  view.put('jobOrders', tranche.job, { ...control, recalled: { tasks: all, sinceEpochMs: now } })
}

/**
 * Requeues the recalled tasks that are now held, and returns when to check the others.
 *
 * @param isLate whether a task that the host fails to hold is requeued anyway, instead of released
 */
export function requeueRecalled(
  turn: Turn,
  job: Job,
  isLate: (tranche: HomeTranche) => boolean,
): number {
  const { recalled, ...control } = turn.view.get('jobOrders', job.id)!
  if (!recalled) return Infinity
  const until = recalled.sinceEpochMs + holdMsMax
  let [again, left] = [control.again, emptyRanges]
  for (const { tranche, tasks } of tranchesWith(turn, job, recalled.tasks, ['queued'])) {
    const open = subtractRanges(tasks, again)
    // Until the host responds, it may have started these tasks.
    const isAcknowledged = (turn.view.get('trancheOrders', tranche.id)?.open.length ?? 0) === 0
    const isOver = turn.now >= until && isAcknowledged
    const held = isOver && isLate(tranche) ? open : heldIn(turn, tranche, open)
    const isFull = rangesSize(held) > 0 && backloggedHost(turn, [{ tranche }]) !== undefined
    if (rangesSize(held) > 0 && !isFull) {
      sendControl(turn, tranche, { verb: 'requeue', tasks: held })
      again = addRanges(again, held)
    }
    const unheld = isFull ? open : subtractRanges(open, held)
    // The hold may still take effect, and a requeue could terminate a task that has just started.
    const released = isOver ? subtractRanges(unheld, control.held) : emptyRanges
    if (rangesSize(released) > 0) sendControl(turn, tranche, { verb: 'release', tasks: released })
    if (!isOver) left = addRanges(left, unheld)
  }
  const waits = rangesSize(left) > 0
  turn.view.put('jobOrders', job.id, {
    ...control,
    again,
    ...(waits && { recalled: { ...recalled, tasks: left } }),
  })
  return waits ? Math.max(until, turn.now + recallRetryMs) : Infinity
}

function heldIn(turn: Turn, { job }: HomeTranche, tasks: Ranges): Ranges {
  return rangesOf(
    [...rangesValues(tasks)].filter(
      (task) => turn.view.get('homeTasks', taskKey(job, task))?.report?.halt === 'held',
    ),
  )
}
