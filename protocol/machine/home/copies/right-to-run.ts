// Passes the right to run a task from its original to the copy that has cores. README.md has the stages.
//
// Invariants: the tranche in a task's record has the right to run it, and all others list it as
// `ceded`. The right leaves an original only after its host has reported it as held, or returned it.

import type { JobId } from '../../../base/ids.ts'
import {
  addRanges,
  rangesHave,
  rangesSize,
  subtractRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import { gateSeconds, unstartedTask } from '../../../rules/jobs/run.ts'
import { latestStart } from '../../../rules/market/deadlines.ts'
import { isFrozen } from '../../ledger/evidence.ts'
import type { HomeTask, HomeTranche, Job } from '../../model/home-records.ts'
import type { Copy, Placement, Race, RaceStage } from '../../model/race-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, isUp, setTimer, type Turn } from '../../model/turn.ts'
import { scheduleStartCheck, strictTimes } from '../deadlines.ts'
import { trackTranche } from '../queue/backlog.ts'
import { holdForRecall } from '../queue/recalled-tasks.ts'
import { budgetLeft, changeJob, documentOf } from '../records.ts'
import { backloggedHost, sendControl } from '../task-control.ts'
import { commitTask } from '../tranches.ts'
import { allowsCopies, isWithdrawn } from './eligibility.ts'
import {
  isActive,
  reserve,
  reservedByCopies,
  reserveOnce,
  setRace,
  stopTranche,
  withoutCopies,
} from './races.ts'

/** A host repeats the report of a copy at its gate every 2 s, so an older one means trouble. */
const reportAgeMsMax = 10_000
const releaseMsMax = 120_000

/** Advances the races of a job as far as their state allows. Idempotent. */
export function reviewRaces(turn: Turn, id: JobId): void {
  const races = turn.view.get('jobs', id)?.races
  if (!races) return
  let dueEpochMs = Infinity
  for (const race of races) {
    const known = turn.view.get('homeTasks', taskKey(id, race.task))!
    const next = (race.stage.kind === 'granted' ? followWinner : review)(turn, race, known)
    if (next !== race) setRace(turn, id, race.task, next)
    const { untilEpochMs = 0 } = next?.stage ?? {}
    if (untilEpochMs > turn.now) dueEpochMs = Math.min(dueEpochMs, untilEpochMs)
  }
  setTimer(turn, `race/${id}`, dueEpochMs === Infinity ? undefined : dueEpochMs)
}

/** Cancels the copies of these tasks, except those that already have the right to run. */
export function dropCopies(turn: Turn, id: JobId, tasks: Ranges): void {
  for (const race of turn.view.get('jobs', id)?.races ?? []) {
    if (!rangesHave(tasks, race.task) || race.stage.kind === 'granted') continue
    setRace(turn, id, race.task, withoutCopies(turn, race, race.copies))
  }
  turn.toPlace.add(id)
}

const only = (task: number): Ranges => [[task, task]]
const jobOf = ({ view }: Turn, { job }: HomeTask): Job => view.get('jobs', job)!

function isPending(turn: Turn, known: HomeTask): boolean {
  return rangesHave(jobOf(turn, known).waiting, known.task) && !isWithdrawn(turn, known)
}

function review(turn: Turn, before: Race, known: HomeTask): Race | undefined {
  const race = withUsableCopies(turn, before, known)
  const ready = race.copies.find(
    ({ host, reportedEpochMs = 0 }) =>
      turn.now < reportedEpochMs + reportAgeMsMax && isUp(turn, host),
  )
  if (isPending(turn, known)) return replaceOriginal(turn, race, known, ready)
  const isQueued = known.state === 'queued' && known.tranche === race.original.tranche
  // Whatever has withdrawn the task also takes over a hold.
  if (!isQueued || isWithdrawn(turn, known)) return void withoutCopies(turn, race, race.copies)
  if (race.stage.kind !== 'queued') return awaitHold(turn, race, known, ready)
  if (known.report?.halt) return awaitRelease(turn, race, known)
  if (ready) return holdOriginal(turn, race, known)
  return race.stage.untilEpochMs && !race.isClosed ? { ...race, stage: { kind: 'queued' } } : race
}

function release(turn: Turn, tranche: HomeTranche, task: number): RaceStage {
  sendControl(turn, tranche, { verb: 'release', tasks: only(task) })
  return { kind: 'queued', untilEpochMs: turn.now + releaseMsMax }
}

/**
 * No new hold is sent meanwhile, because this one would be mistaken for it. An original that its
 * scheduler does not release is recalled.
 */
function awaitRelease(turn: Turn, race: Race, known: HomeTask): Race {
  if (turn.now < (race.stage.untilEpochMs ?? Infinity)) return race
  if (hasOpenCommands(turn, known)) {
    return { ...race, stage: { kind: 'queued', untilEpochMs: turn.now + releaseMsMax } }
  }
  holdForRecall(turn, turn.view.get('homeTranches', known.tranche)!, only(race.task))
  return { ...race, stage: { kind: 'queued' } }
}

function withUsableCopies(turn: Turn, race: Race, known: HomeTask): Race {
  const job = jobOf(turn, known)
  const funds = race.original.taskCap + reservedByCopies(turn, race) + budgetLeft(turn, job)
  const useless = race.copies.filter(
    (copy) => !mayRunAt(turn, copy, known) || !allowsCopies(turn, job) || copy.taskCap > funds,
  )
  return useless.length === 0 ? race : reserveOnce(turn, withoutCopies(turn, race, useless))
}

/** Returns whether the host still has the task, and the job's present terms allow it there. */
function mayRunAt(turn: Turn, { tranche: id, host }: Placement, known: HomeTask): boolean {
  const { view, now } = turn
  const tranche = view.get('homeTranches', id)
  if (!tranche || !isActive(tranche) || !rangesHave(tranche.open, known.task)) return false
  const { sites } = documentOf(turn, known.job)
  const times = strictTimes(turn, known.job)
  const { speedPermille } = view.get('homeContracts', tranche.contract)!
  return (
    (sites.length === 0 || sites.includes(host)) &&
    !view.get('jobOrders', known.job)?.avoid.includes(host) &&
    !isFrozen(view, host) &&
    (!times || now <= latestStart(times, speedPermille)) &&
    (tranche.restarts ?? 0) === (known.checkpoint?.restarts ?? 0)
  )
}

function hasOpenCommands({ view }: Turn, { tranche }: HomeTask): boolean {
  return (view.get('trancheOrders', tranche)?.open.length ?? 0) > 0
}

function holdOriginal(turn: Turn, race: Race, known: HomeTask): Race {
  if (hasOpenCommands(turn, known)) return race
  // The owner's agent holds a native task when it sees this stage.
  const tranche = turn.view.get('homeTranches', known.tranche)
  if (tranche && (tranche.state.kind !== 'live' || !isUp(turn, tranche.host))) return race
  if (tranche) sendControl(turn, tranche, { verb: 'hold', tasks: only(race.task) })
  return { ...race, stage: { kind: 'holding', untilEpochMs: turn.now + gateSeconds * 1_000 } }
}

function awaitHold(turn: Turn, race: Race, known: HomeTask, ready: Copy | undefined): Race {
  if (hasOpenCommands(turn, known)) return race
  const tranche = turn.view.get('homeTranches', known.tranche)
  const isHeld = tranche !== undefined && known.report?.halt === 'held'
  if (isHeld && ready) {
    change(turn, 'homeTranches', tranche.id, {
      ceded: addRanges(tranche.ceded ?? [], only(race.task)),
    })
    countCeded(turn, tranche.contract, 1)
    const original = reserve(turn, race.original, race.original.taskCap - ready.taskCap)
    return grant(turn, { ...race, original }, ready)
  }
  const isOverdue = race.stage.kind === 'holding' && turn.now >= race.stage.untilEpochMs
  if (!isHeld && !isOverdue && (tranche || ready)) return race
  const stage: RaceStage = tranche ? release(turn, tranche, race.task) : { kind: 'queued' }
  // A hold that has not been reported may still be, so no later report of one could be trusted.
  const isClosed = isOverdue && !isHeld
  const lost = race.copies.filter(({ isAtGate }) => isClosed || isAtGate)
  const left = reserveOnce(turn, withoutCopies(turn, race, lost))
  return { ...left, stage, ...(isClosed && { isClosed }) }
}

/** Gives a task whose original is gone to a copy that has cores, or else to the one at the home. */
function replaceOriginal(
  turn: Turn,
  race: Race,
  known: HomeTask,
  ready: Copy | undefined,
): Race | undefined {
  const isNative = race.original.tranche === ''
  const heir = ready ?? race.copies.find(({ host }) => host === turn.self.site)
  const funds = budgetLeft(turn, jobOf(turn, known)) + reservedByCopies(turn, race)
  const isLive = heir && turn.view.get('homeTranches', heir.tranche)!.state.kind === 'live'
  if (!heir || !isLive || heir.taskCap > funds) return void withoutCopies(turn, race, race.copies)
  const granted = grant(turn, race, heir)
  change(turn, 'homeTasks', taskKey(known.job, known.task), { attempts: known.attempts + 1 })
  return isNative ? granted : undefined
}

/** [COPY-3] */
function grant(turn: Turn, race: Race, winner: Copy): Race {
  const losers = race.copies.filter((copy) => copy !== winner)
  withoutCopies(turn, race, losers)
  const copies = [assign(turn, winner, race.task)]
  const { id, copy, contract } = turn.view.get('homeTranches', winner.tranche)!
  change(turn, 'homeTranches', id, { copy: { ...copy!, isGranted: true } })
  const { hasOnlyCopies: _, ...used } = turn.view.get('homeContracts', contract)!
  turn.view.put('homeContracts', contract, used)
  turn.toAck.add(id)
  count(turn, 'copies_started')
  const untilEpochMs = turn.now + 2 * gateSeconds * 1_000
  return { ...race, copies, stage: { kind: 'granted', winner: id, untilEpochMs } }
}

function countCeded(turn: Turn, contract: string, added: number): void {
  const { ceded = 0 } = turn.view.get('homeContracts', contract)!
  change(turn, 'homeContracts', contract, { ceded: ceded + added })
}

/** Makes a placement the one that may run the task and be paid for it. */
function assign<T extends Placement>(turn: Turn, placement: T, task: number): T {
  const { view } = turn
  const { ceded = [], ...tranche } = view.get('homeTranches', placement.tranche)!
  const others = subtractRanges(ceded, only(task))
  view.put('homeTranches', tranche.id, {
    ...tranche,
    ...(others.length > 0 && { ceded: others }),
    movedEpochMs: turn.now,
  })
  if (rangesHave(ceded, task)) countCeded(turn, tranche.contract, -1)
  commitTask(turn, tranche, task)
  trackTranche(turn, tranche.id)
  scheduleStartCheck(turn, view.get('homeContracts', tranche.contract)!)
  const waiting = subtractRanges(view.get('jobs', tranche.job)!.waiting, only(task))
  changeJob(turn, tranche.job, { waiting, lastProgressEpochMs: turn.now })
  return reserve(turn, placement, placement.taskCap)
}

/** Recalls a winner that has returned to its scheduler's queue instead of starting. */
function awaitStart(turn: Turn, race: Race, known: HomeTask): Race {
  const { stage, task } = race
  if (stage.kind !== 'granted' || turn.now < stage.untilEpochMs) return race
  if (!isWithdrawn(turn, known) && !hasOpenCommands(turn, known) && isUp(turn, known.host)) {
    holdForRecall(turn, turn.view.get('homeTranches', known.tranche)!, only(task))
  }
  return { ...race, stage: { ...stage, untilEpochMs: turn.now + 2 * gateSeconds * 1_000 } }
}

/** [RACE-4] Cancels the held original once the winner has started, and releases it if it never does. */
function followWinner(turn: Turn, race: Race, known: HomeTask): Race | undefined {
  const { view } = turn
  const { original, task } = race
  const winner = race.copies[0]!
  const isStarting = known.state === 'queued' && known.tranche === winner.tranche
  if (isStarting && !race.hasOriginalStarted) return awaitStart(turn, race, known)
  const isReturned = rangesHave(jobOf(turn, known).waiting, task)
  const tranche = view.get('homeTranches', original.tranche)
  // A native task that is unplaced returns to its scheduler [NATIVE-5].
  if (!tranche) return undefined
  if (isActive(tranche) && backloggedHost(turn, [{ tranche }])) return race
  const { state, reported } = view.get('homeTranches', winner.tranche)!
  // A silent winner keeps its reservation, because its run may still be adopted.
  if (isReturned && state.kind === 'live' && reported.tasks === 0) reserve(turn, winner, 0n)
  const isFunded = original.taskCap <= original.reserved + budgetLeft(turn, jobOf(turn, known))
  if (isReturned && isFunded && !race.hasOriginalStarted && mayRunAt(turn, original, known)) {
    const restored = assign(turn, original, task)
    const report = { ...unstartedTask, task, halt: 'held' } as const
    change(turn, 'homeTasks', taskKey(known.job, task), { report })
    return { ...race, original: restored, copies: [], stage: release(turn, tranche, task) }
  }
  reserve(turn, original, 0n)
  if (rangesSize(tranche.tasks) === 1) stopTranche(turn, tranche.id)
  else if (!tranche.stop) sendControl(turn, tranche, { verb: 'cancel', tasks: only(task) })
  return undefined
}
