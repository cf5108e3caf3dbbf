// Handles what a host says about a tranche: `held`, `declined`, `void` and reports of tasks. Also
// handles its silence, when the lease runs out.

import { trancheIdOf, type JobId, type Sid, type SiteName, type TrancheId } from '../../base/ids.ts'
import { rangesHave, rangesValues, type Ranges } from '../../base/ranges.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import { nothingRan, verdictOf, type TaskReport } from '../../rules/jobs/run.ts'
import type { HomeTask, HomeTranche } from '../model/home-records.ts'
import type { Ack, MessageOf, Report } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { awardNext, tellLosers } from './auction.ts'
import { acceptIfDue, noteUsage } from './claims.ts'
import { leaseUntil } from './leases.ts'
import { endOwnTranche } from './local-work.ts'
import {
  changeJob,
  closeContract,
  isCheckpoint,
  isOver,
  isTakenBack,
  placeAgain,
  withoutTree,
} from './records.ts'
import { noteGivenBack, placeRefused } from './refusals.ts'
import { askResult, finish, freeIfLocalDone } from './results.ts'
import { noteRan } from './sharing.ts'
import { movedBy, standsStill } from './stall-timeout.ts'
import { freeReservation, removeOpenTasks, renew, takeBackTasks } from './tranches.ts'
import { noteJobStart } from './users/notices.ts'

/** Reasons that have a counter of their own. Any other text of a host counts as `other`. */
const declineReasons: ReadonlySet<string> = new Set([
  'bid_expired',
  'contract_closed',
  'draining',
  'no_room',
  'credit',
  'amount',
  'id_taken',
  'exposure',
  'frozen',
  'unanswered',
  'closed',
])

/** The host has taken the hold: its lease begins, and our acknowledgement lets it start. */
export function onHeld(turn: Turn, from: SiteName, hold: Sid): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from || tranche.state.kind !== 'awarded') return
  startLease(turn, tranche)
}

/**
 * [TRANCHE-6] An attempt counts from here. A host that declines or never answers has tried nothing.
 */
function startLease(turn: Turn, tranche: HomeTranche): void {
  renew(turn, tranche)
  for (const task of rangesValues(tranche.tasks)) {
    const key = taskKey(tranche.job, task)
    const known = turn.view.get('homeTasks', key)
    if (known?.tranche !== tranche.id) continue
    change(turn, 'homeTasks', key, { attempts: known.attempts + 1 })
  }
  changeJob(turn, tranche.job, { lastProgressEpochMs: turn.now, idleRounds: 0 })
  tellLosersWhenHeld(turn, tranche)
}

/** Tells the losers of the auction once every winner has answered. */
function tellLosersWhenHeld(turn: Turn, { contract: id, job: jobId }: HomeTranche): void {
  const job = turn.view.get('jobs', jobId)
  const contract = turn.view.get('homeContracts', id)
  const pending = job?.contracts.some((other) =>
    turn.view
      .get('homeContracts', other)
      ?.tranches.some(
        (tranche) => turn.view.get('homeTranches', tranche)?.state.kind === 'awarded',
      ),
  )
  const key = contract && turn.view.get('auctionKeys', contract.auction)
  if (!pending && key !== undefined) tellLosers(turn, key)
}

export function onDeclined(turn: Turn, from: SiteName, hold: Sid, reason: string): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from || tranche.state.kind === 'settled') return
  freeReservation(turn, tranche, 'declined', zeroMicrocredits)
  count(turn, `declined_${declineReasons.has(reason) ? reason : 'other'}`)
  placeElsewhere(turn, tranche, `declined: ${reason}`)
}

/** The open tasks go elsewhere, first to the next best bid of the same auction. */
function placeElsewhere(turn: Turn, tranche: HomeTranche, reason: string): void {
  takeBackTasks(turn, tranche, tranche.open, `${tranche.host} ${reason}`)
  const job = turn.view.get('jobs', tranche.job)
  if (job) changeJob(turn, job.id, { idleRounds: job.idleRounds + 1 })
  const contract = turn.view.get('homeContracts', tranche.contract)
  if (contract) {
    closeContract(turn, contract)
    awardNext(turn, contract, reason)
  }
  tellLosersWhenHeld(turn, tranche)
  turn.toPlace.add(tranche.job)
}

/**
 * [TRANCHE-2] The lease ran out, or the award was not answered: the open tasks are placed again.
 */
export function onLeaseEnd(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche) return
  const { kind } = tranche.state
  if (kind !== 'awarded' && kind !== 'live') return
  const until = leaseUntil(turn.view, tranche)
  if (until > turn.now) return setTimer(turn, `lease/${id}`, until)
  count(turn, kind === 'awarded' ? 'awards_unanswered' : 'leases_lapsed')
  change(turn, 'homeTranches', id, { state: { kind: 'lapsed' } })
  placeUntakenAgain(turn, tranche)
  const why = kind === 'awarded' ? 'did not answer the award' : 'was not heard within its lease'
  placeElsewhere(turn, turn.view.get('homeTranches', id)!, why)
  turn.toAck.add(id)
  if (tranche.hold === '') endOwnTranche(turn, tranche)
  // A claim that was made in time may have waited only for results.
  else acceptIfDue(turn, id)
}

/** An operator has given up a host: its tasks go elsewhere, or are over. */
export function giveUpHost(turn: Turn, host: SiteName): number {
  let given = 0
  for (const [id, tranche] of Array.from(turn.view.entries('homeTranches'))) {
    if (tranche.host !== host || tranche.state.kind === 'settled') continue
    given++
    change(turn, 'homeTranches', id, { state: { kind: 'lapsed' } })
    placeUntakenAgain(turn, tranche)
    placeElsewhere(turn, turn.view.get('homeTranches', id)!, 'was given up')
    const hold = tranche.hold === '' ? undefined : turn.view.get('ledgerHolds', tranche.hold)
    freeReservation(turn, turn.view.get('homeTranches', id)!, 'closed', hold?.accepted ?? 0n)
  }
  return given
}

/** Tasks that have ended at the host, but whose results never arrived, are placed again. */
function placeUntakenAgain(turn: Turn, tranche: HomeTranche): void {
  const untaken: [number, number][] = []
  for (const task of rangesValues(tranche.tasks)) {
    const known = turn.view.get('homeTasks', taskKey(tranche.job, task))
    if (known?.tranche === tranche.id && known.state === 'returning') untaken.push([task, task])
  }
  placeAgain(turn, tranche.job, untaken, `the results did not arrive from ${tranche.host}`)
}

export function onVoid(turn: Turn, from: SiteName, hold: Sid, reason: string): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from || tranche.state.kind === 'settled') return
  freeReservation(turn, tranche, 'void', zeroMicrocredits)
  const left = turn.view.get('homeTranches', tranche.id)?.open ?? []
  if (reason === nothingRan) takeBackTasks(turn, tranche, left, `${from} gave it back: ${reason}`)
  else {
    removeOpenTasks(turn, tranche.id, left)
    placeRefused(turn, tranche, left, reason)
  }
  placeUntakenAgain(turn, tranche)
  turn.toPlace.add(tranche.job)
}

export function onReports(turn: Turn, from: SiteName, message: MessageOf<'reports'>): void {
  for (const report of message.reports) onReport(turn, from, report)
}

function onReport(turn: Turn, from: SiteName, report: Report): void {
  const { view } = turn
  const tranche = view.get('homeTranches', report.tranche)
  if (!tranche || tranche.host !== from) return unknownTranche(turn, from, report)
  turn.toAck.add(tranche.id)
  if (tranche.state.kind === 'lapsed' || tranche.state.kind === 'settled') {
    const revision = Math.max(tranche.revision, report.revision)
    change(turn, 'homeTranches', tranche.id, { revision })
    noteUsage(turn, tranche.id, report)
    return acceptIfDue(turn, tranche.id)
  }
  // Another site has taken the award only when its `held` is in our log.
  const early = tranche.state.kind === 'awarded' && tranche.hold !== ''
  const movedEpochMs = movedBy(turn, tranche, report)
  const unanswered = early || standsStill(turn, { ...tranche, movedEpochMs })
  if (unanswered) return void turn.toAck.delete(tranche.id)
  const revision = Math.max(tranche.revision, report.revision)
  change(turn, 'homeTranches', tranche.id, { revision, movedEpochMs })
  if (tranche.state.kind === 'awarded') startLease(turn, tranche)
  else renew(turn, tranche)
  noteUsage(turn, tranche.id, report)
  const isNewest = report.revision >= tranche.revision
  for (const task of report.tasks) onTaskReport(turn, tranche, task, isNewest)
  changeJob(turn, tranche.job, {})
  freeIfLocalDone(turn, tranche.id)
  acceptIfDue(turn, tranche.id)
  turn.toPlace.add(tranche.job)
}

/** We pay nothing for a tranche that we do not know (any more), so the host may stop. */
function unknownTranche(turn: Turn, to: SiteName, { tranche, revision }: Report): void {
  const ack: Ack = { tranche, revision, directive: 'lapsed', lease_seconds: 0, taken: '' }
  send(turn, to, { kind: 'acks', acks: [ack] })
}

function onTaskReport(
  turn: Turn,
  tranche: HomeTranche,
  report: TaskReport,
  isNewest: boolean,
): void {
  if (!rangesHave(tranche.tasks, report.task)) return count(turn, 'report_foreign_task')
  const key = taskKey(tranche.job, report.task)
  const known = turn.view.get('homeTasks', key)
  if (!known || known.tranche !== tranche.id || isOver(known)) return
  if (known.state === 'returning' || known.state === 'waiting') return
  if (report.state !== 'ended') {
    const isNews = isNewest && known.report?.halt !== report.halt
    if (known.state === report.state || known.state === 'running') {
      return isNews ? noteHalt(turn, key, { ...known, report }) : undefined
    }
    change(turn, 'homeTasks', key, { state: 'running', report, runsSinceEpochMs: turn.now })
    noteJobStart(turn, tranche.job)
    return changeJobProgress(turn, tranche.job)
  }
  // A brief task may end before anybody has seen it run.
  if (report.started_ms > 0) noteJobStart(turn, tranche.job)
  const one: Ranges = [[report.task, report.task]]
  removeOpenTasks(turn, tranche.id, one)
  changeJobProgress(turn, tranche.job)
  const verdict = verdictOf(report)
  if (verdict.kind === 'again' && !isCheckpoint(turn, tranche.job, report)) {
    change(turn, 'homeTasks', key, { report })
    // A host that stops work for reasons of its own gets no more tasks under this contract.
    const contract = turn.view.get('homeContracts', tranche.contract)
    const isOurs = report.how === 'requeued' && wasRequeued(turn, tranche.job, report.task)
    const isTheirs = report.how === 'stopped' || (report.how === 'requeued' && !isOurs)
    if (isTheirs && contract) closeContract(turn, contract)
    const job = turn.view.get('jobs', tranche.job)
    if (report.how === 'stopped' && job) {
      noteGivenBack(turn, job, tranche.host, verdict.detail)
    }
    if (report.how === 'refused') return placeRefused(turn, tranche, one, verdict.detail)
    return placeAgain(turn, tranche.job, one, `${tranche.host}: ${verdict.detail}`)
  }
  if (verdict.kind === 'done') noteRan(turn, tranche.contract, report)
  if (report.tree === '') return finish(turn, withoutTree({ ...known, report }))
  change(turn, 'homeTasks', key, { state: 'returning', report })
  askResult(turn, { ...known, report })
}

/** A waiting task was held or released, or a running one suspended or resumed. */
function noteHalt(turn: Turn, key: string, task: HomeTask): void {
  turn.view.put('homeTasks', key, task)
  changeJob(turn, task.job, {})
}

/** Whether the owner asked for the requeue. */
function wasRequeued(turn: Turn, job: JobId, task: number): boolean {
  return isTakenBack(turn.view.get('jobOrders', job), task)
}

function changeJobProgress(turn: Turn, job: JobId): void {
  changeJob(turn, job, { lastProgressEpochMs: turn.now })
}
