// Adopts the tasks of a lapsed tranche when its host reports again, unless they have started
// elsewhere. A replacement that is only queued is recalled first.
//
// Invariants: a task belongs to one tranche at a time. While a tranche has `adoption`, its host gets
// no acknowledgment and no lease, so it neither terminates the undecided tasks nor claims for them.

import type { TrancheId } from '../../../base/ids.ts'
import {
  addRanges,
  rangesHave,
  rangesOf,
  rangesSize,
  rangesValues,
  subtractRanges,
} from '../../../base/ranges.ts'
import type { LossReason } from '../../../rules/market/lost-work.ts'
import type { HostVerb } from '../../model/control-records.ts'
import type { HomeTask, HomeTranche } from '../../model/home-records.ts'
import type { Report } from '../../model/messages.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, setTimer, type Turn } from '../../model/turn.ts'
import { acceptIfDue } from '../claims.ts'
import { scheduleStartCheck } from '../deadlines.ts'
import { changeJob, isOver } from '../records.ts'
import { fetchResult } from '../results.ts'
import { isStalled } from '../stall-timeout.ts'
import { backloggedHost, resendControl, sendControl } from '../task-control.ts'
import { renew } from '../tranches.ts'
import { loseRuns, runAt, withoutRun } from './lapsed-runs.ts'

const recallMsMax = 3_600_000

/** Runs at the end of a step, before a task that was recalled for adoption can be placed again. */
export function adoptMarked(turn: Turn): void {
  for (const job of turn.toPlace) {
    for (const id of turn.view.get('jobs', job)?.adoptable ?? []) reviewAdoption(turn, id)
  }
}

/** [ADOPT-3] Handles a report for a tranche with undecided tasks. */
export function onHostReturned(turn: Turn, id: TrancheId, report: Report): void {
  loseReplaced(turn, id)
  const tranche = turn.view.get('homeTranches', id)!
  const tasks = undecided(turn, tranche)
  if (!tranche.adoption || tasks.length === 0) return reviewAdoption(turn, id)
  const reported = new Map(report.tasks.map(({ task, state }) => [task, state]))
  const wasQueued = (known: HomeTask): boolean => runAt(known, id)?.state === 'queued'
  const isQueued = (known: HomeTask): boolean =>
    wasQueued(known) && (reported.get(known.task) ?? 'queued') === 'queued'
  const hasMoved = tasks.some((known) =>
    wasQueued(known)
      ? !isQueued(known)
      : runAt(known, id)?.state === 'running' && reported.get(known.task) === 'ended',
  )
  if (tranche.state.kind === 'lapsed') {
    const movedEpochMs = hasMoved ? turn.now : tranche.movedEpochMs
    if (isStalled(turn, { ...tranche, movedEpochMs })) return endAdoption(turn, id, 'stalled')
    change(turn, 'homeTranches', id, { movedEpochMs })
  }
  // Nothing is at stake for these, and the host may have missed a hold or a release.
  const { held = [] } = turn.view.get('jobOrders', tranche.job) ?? {}
  const hasCommands = turn.view.get('trancheOrders', id) !== undefined
  const needless = tasks.filter(
    (known) =>
      isQueued(known) && (known.state !== 'waiting' || hasCommands || rangesHave(held, known.task)),
  )
  // A delayed report can omit a task whose replacement an earlier report has put on hold.
  cancelRecalls(turn, tranche, needless)
  loseRuns(turn, id, numbersOf(needless), 'replaced')
  const left = turn.view.get('homeTranches', id)!
  if (left.state.kind === 'lapsed' && needless.length < tasks.length) {
    change(turn, 'homeTranches', id, { adoption: { ...left.adoption!, returnedEpochMs: turn.now } })
    renew(turn, left)
  }
  reviewAdoption(turn, id)
}

/** Decides as many tasks as possible. Idempotent. */
export function reviewAdoption(turn: Turn, id: TrancheId): void {
  loseReplaced(turn, id)
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche?.adoption) return
  if (tranche.state.kind === 'settled') return endAdoption(turn, id, 'host_gave_up')
  const { returnedEpochMs } = tranche.adoption
  if (returnedEpochMs !== undefined) {
    const tasks = undecided(turn, tranche)
    const queued = tasks.filter(({ state }) => state !== 'waiting')
    const free = tasks.filter(({ state }) => state === 'waiting')
    adopt(turn, tranche, free)
    if (turn.now < returnedEpochMs + recallMsMax) recall(turn, queued)
    else {
      cancelRecalls(turn, turn.view.get('homeTranches', id)!)
      loseRuns(turn, id, numbersOf(queued), 'replaced')
    }
  }
  const left = turn.view.get('homeTranches', id)!
  const isBacklogged = left.state.kind === 'live' && backloggedHost(turn, [{ tranche: left }])
  if (rangesSize(left.adoption!.tasks) === 0 && !isBacklogged) conclude(turn, left)
}

/** Gives up all undecided tasks. */
export function endAdoption(turn: Turn, id: TrancheId, reason: LossReason): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche?.adoption) return
  cancelRecalls(turn, tranche)
  loseRuns(turn, id, [...rangesValues(tranche.adoption.tasks)], reason)
  conclude(turn, turn.view.get('homeTranches', id)!)
}

function undecided({ view }: Turn, { job, adoption }: HomeTranche): HomeTask[] {
  return [...rangesValues(adoption?.tasks ?? [])].flatMap(
    (task) => view.get('homeTasks', taskKey(job, task)) ?? [],
  )
}

function numbersOf(tasks: readonly HomeTask[]): number[] {
  return tasks.map(({ task }) => task)
}

/** Gives up the runs of tasks that have started elsewhere or have ended. */
function loseReplaced(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche) return
  const { dropped = [] } = turn.view.get('jobOrders', tranche.job) ?? {}
  const isCancelled = ({ task }: HomeTask): boolean => tranche.stop || rangesHave(dropped, task)
  const reasonOf = (known: HomeTask): LossReason | undefined => {
    if (isCancelled(known)) return 'cancelled'
    // [NATIVE-5] The owner's agent may already have released it in the home's scheduler.
    if (known.isNative) return 'replaced'
    if (known.tranche !== id && (known.report?.started_ms ?? 0) > 0) return 'replaced'
    if (known.state === 'running' || known.state === 'returning') return 'replaced'
    return isOver(known) ? 'ended' : undefined
  }
  const tasks = undecided(turn, tranche).filter((known) => reasonOf(known) !== undefined)
  for (const [reason, lost] of Map.groupBy(tasks, reasonOf)) {
    loseRuns(turn, id, numbersOf(lost), reason!)
  }
}

/** Returns unplaced tasks to the tranche, in the state that they had when it lapsed. */
function adopt(turn: Turn, tranche: HomeTranche, tasks: readonly HomeTask[]): void {
  if (tasks.length === 0) return
  const { view } = turn
  const { id, host } = tranche
  const [job, contract] = [
    view.get('jobs', tranche.job)!,
    view.get('homeContracts', tranche.contract)!,
  ]
  const open: number[] = []
  for (const known of tasks) {
    const { ranMs: _, ...run } = runAt(known, id)!
    const { report: __, runsSinceEpochMs: ___, recall: ____, ...rest } = withoutRun(known, id)
    const task: HomeTask = { ...rest, ...run, contract: contract.id, host, detail: '', tries: 0 }
    view.put('homeTasks', taskKey(job.id, task.task), task)
    if (task.state === 'returning') fetchResult(turn, task)
    else open.push(task.task)
    count(turn, 'tasks_adopted')
  }
  const adopted = rangesOf(numbersOf(tasks))
  change(turn, 'homeTranches', id, {
    open: addRanges(tranche.open, rangesOf(open)),
    adoption: { ...tranche.adoption, tasks: subtractRanges(tranche.adoption!.tasks, adopted) },
  })
  change(turn, 'homeContracts', contract.id, { outstanding: contract.outstanding + open.length })
  changeJob(turn, job.id, {
    waiting: subtractRanges(job.waiting, adopted),
    parked: subtractRanges(job.parked, adopted),
    lastProgressEpochMs: turn.now,
    note: `adopted the tasks that ${host} kept while it was unreachable`,
  })
  scheduleStartCheck(turn, contract)
  turn.toPlace.add(job.id)
}

/** [ADOPT-4] Requeues a replacement only once it is held, so that it never runs and is charged. */
function recall(turn: Turn, queued: readonly HomeTask[]): void {
  const fresh = queued.filter((known) => known.recall === undefined)
  const held = queued.filter((known) => known.recall === 'hold' && known.report?.halt === 'held')
  command(turn, fresh, 'hold')
  command(turn, held, 'requeue')
}

/** Lets the replacements that were held for this tranche start after all. */
export function cancelRecalls(
  turn: Turn,
  tranche: HomeTranche,
  tasks: readonly HomeTask[] = undecided(turn, tranche),
): void {
  const { held = [] } = turn.view.get('jobOrders', tranche.job) ?? {}
  const recalled = tasks.filter(
    ({ state, recall, task }) => state === 'queued' && recall === 'hold' && !rangesHave(held, task),
  )
  command(turn, recalled, 'release')
}

function command(
  turn: Turn,
  tasks: readonly HomeTask[],
  verb: Extract<HostVerb, 'hold' | 'requeue' | 'release'>,
): void {
  for (const [id, group] of Map.groupBy(tasks, ({ tranche }) => tranche)) {
    const tranche = turn.view.get('homeTranches', id)!
    if (backloggedHost(turn, [{ tranche }]) !== undefined) continue
    sendControl(turn, tranche, { verb, tasks: rangesOf(numbersOf(group)) })
    for (const { recall: _, ...known } of group) {
      const task = { ...known, ...(verb !== 'release' && { recall: verb }) }
      turn.view.put('homeTasks', taskKey(known.job, known.task), task)
    }
  }
}

/** Tells the host the outcome: `lapsed`, or `go` without the dropped tasks. */
function conclude(turn: Turn, { adoption: _, ...tranche }: HomeTranche): void {
  const { id, job, state, dropped } = tranche
  turn.view.put('homeTranches', id, tranche)
  const { adoptable = [] } = turn.view.get('jobs', job) ?? {}
  changeJob(turn, job, { adoptable: adoptable.filter((other) => other !== id) })
  if (state.kind !== 'live') setTimer(turn, `lease/${id}`, undefined)
  if (state.kind === 'live' && dropped)
    sendControl(turn, tranche, { verb: 'cancel', tasks: dropped })
  else if (turn.view.get('trancheOrders', id)?.open.length) resendControl(turn, id)
  turn.toAck.add(id)
  turn.toPlace.add(job)
  // The reports of an adopted tranche follow, and its claims are checked against them.
  if (state.kind === 'lapsed') acceptIfDue(turn, id)
}
