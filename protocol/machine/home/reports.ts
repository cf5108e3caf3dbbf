// Handles a host's messages about a tranche: `held`, `declined`, `void` and task reports. Also
// handles lease expiry when the host stops responding.

import { trancheIdOf, type JobId, type Sid, type SiteName, type TrancheId } from '../../base/ids.ts'
import { rangesHave, rangesValues, type Ranges, subtractRanges } from '../../base/ranges.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import { asMultiNode, spansNodes } from '../../rules/jobs/metrics/task-metrics.ts'
import { verdictOf, type TaskReport, unstartedTask } from '../../rules/jobs/run.ts'
import { nothingRan, readVoidReason } from '../../rules/market/task-refusal.ts'
import type { HomeTask, HomeTranche } from '../model/home-records.ts'
import type { Ack, MessageOf, Report } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { notifyLosers } from './auction.ts'
import { awardNext } from './award.ts'
import { acceptIfDue, noteUsage } from './claims.ts'
import { isReturnedForCopy, noteCededReport } from './copies/races.ts'
import { forgetDeclines, noteDecline } from './failures/declines.ts'
import { noteSetupFailure } from './failures/outcomes.ts'
import { noteReturnedTasks } from './failures/refusers.ts'
import { notePreemption } from './interruptible/preemption.ts'
import { leaseUntil } from './leases.ts'
import { endOwnTranche } from './local-work.ts'
import { noteStaging } from './locality/staging.ts'
import { backOff } from './queue/classes.ts'
import {
  changeJob,
  closeContract,
  isCheckpoint,
  isOver,
  isRecalled,
  placeAgain,
  withoutTree,
  documentOf,
} from './records.ts'
import {
  fallBack,
  mishap,
  noteRefusedCopy,
  placeRefused,
  unstartedTasks,
  type Refusal,
} from './refusals.ts'
import { noteMachineReport } from './rentals/confirmation.ts'
import { awaitsResult, fetchResult, finish, freeIfLocalDone } from './results.ts'
import { countDiscardedRun, countRun } from './run-usage.ts'
import { noteRan } from './sharing.ts'
import { cancelRecalls, endAdoption, onHostReturned, reviewAdoption } from './silence/adoption.ts'
import { saveRuns } from './silence/lapsed-runs.ts'
import { waitsUntil, unfinishedTasks } from './silence/waiting-time.ts'
import { placeAfterSourceFailure, reportsSourceFailure } from './source-failures.ts'
import { isStalled, lastProgressAt } from './stall-timeout.ts'
import { freeReservation, recallTasks, removeOpenTasks, renew } from './tranches.ts'
import { noteJobStart } from './users/notices.ts'

/** Reasons that have their own counter. Any other reason from a host is counted as `other`. */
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

/**
 * Starts the lease once the host accepts the credit hold. The acknowledgment lets the host start
 * tasks.
 */
export function onHeld(turn: Turn, from: SiteName, hold: Sid): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from || tranche.state.kind !== 'awarded') return
  forgetDeclines(turn, tranche)
  startLease(turn, tranche)
}

/** [TRANCHE-6] An attempt starts here, so a declined or unanswered award is not an attempt. */
function startLease(turn: Turn, tranche: HomeTranche): void {
  renew(turn, tranche)
  for (const task of rangesValues(tranche.tasks)) {
    const key = taskKey(tranche.job, task)
    const known = turn.view.get('homeTasks', key)
    if (known?.tranche !== tranche.id) continue
    change(turn, 'homeTasks', key, { attempts: known.attempts + 1 })
  }
  changeJob(turn, tranche.job, { lastProgressEpochMs: turn.now, idleRounds: 0 })
  notifyLosersWhenHeld(turn, tranche)
}

/** Notifies the losing bidders once every winner has responded. */
function notifyLosersWhenHeld(turn: Turn, { contract: id, job: jobId }: HomeTranche): void {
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
  if (!pending && key !== undefined) notifyLosers(turn, key)
}

export function onDeclined(turn: Turn, from: SiteName, hold: Sid, reason: string): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from || tranche.state.kind === 'settled') return
  freeReservation(turn, tranche, 'declined', zeroMicrocredits)
  count(turn, `declined_${declineReasons.has(reason) ? reason : 'other'}`)
  noteDecline(turn, tranche, reason)
  placeElsewhere(turn, tranche, `declined: ${reason}`)
}

/** Places the open tasks elsewhere, starting with the next best bid of the same auction. */
function placeElsewhere(turn: Turn, tranche: HomeTranche, reason: string): void {
  recallTasks(turn, tranche, tranche.open, `${tranche.host} ${reason}`)
  const job = turn.view.get('jobs', tranche.job)
  const contract = turn.view.get('homeContracts', tranche.contract)
  // The task of a copy falls back on its original.
  if (job && contract && !tranche.copy) {
    changeJob(turn, job.id, { idleRounds: job.idleRounds + 1 })
    closeContract(turn, contract)
    awardNext(turn, contract, reason)
  }
  notifyLosersWhenHeld(turn, tranche)
  backOff(turn, tranche.job)
  turn.toPlace.add(tranche.job)
}

/** [TRANCHE-2] Requeues the open tasks when the lease expires or the award times out. */
export function onLeaseEnd(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche) return
  const { kind } = tranche.state
  const nextEpochMs = turn.now + turn.self.market.leaseSeconds * 1000
  if (kind === 'lapsed' && tranche.adoption) {
    // A job that expires is not marked again, and a claim may be waiting for the decision.
    setTimer(turn, `lease/${id}`, nextEpochMs)
    return reviewAdoption(turn, id)
  }
  if (kind !== 'awarded' && kind !== 'live') return
  const until = leaseUntil(turn.view, tranche)
  if (until > turn.now) return setTimer(turn, `lease/${id}`, until)
  const waitsUntilEpochMs = waitsUntil(turn, tranche)
  if (waitsUntilEpochMs > turn.now) {
    // A heartbeat does not move this timer, and may withdraw a downtime.
    setTimer(turn, `lease/${id}`, Math.min(waitsUntilEpochMs, nextEpochMs))
    return waitForHost(turn, tranche, waitsUntilEpochMs)
  }
  count(turn, kind === 'awarded' ? 'awards_unanswered' : 'leases_lapsed')
  // [JOB-7] The tasks were placed until now, however long ago they started.
  if (kind === 'live' && !isStalled(turn, tranche)) changeJobProgress(turn, tranche.job)
  markLapsed(turn, tranche)
  requeueUnfetched(turn, tranche)
  // A silent host may have started the tasks.
  if (kind === 'live' && isUp(turn, tranche.host) && isStalled(turn, tranche)) {
    recallUnstarted(turn, tranche, { reason: 'it stayed in the queue', isTemporary: false })
  }
  const why =
    kind === 'awarded' ? 'did not respond to the award' : 'did not report before its lease expired'
  placeElsewhere(turn, turn.view.get('homeTranches', id)!, why)
  turn.toAck.add(id)
  if (kind === 'live') setTimer(turn, `lease/${id}`, nextEpochMs)
  if (tranche.hold === '') {
    endAdoption(turn, id, 'host_gave_up')
    return endOwnTranche(turn, tranche)
  }
  if (tranche.machine) endAdoption(turn, id, 'ended')
  else if (!tranche.stop && isUp(turn, tranche.host) && isStalled(turn, tranche)) {
    endAdoption(turn, id, 'stalled')
  }
  // A claim that arrived in time may have been waiting only for results.
  acceptIfDue(turn, id)
}

/** [ADOPT-1] Keeps the tasks at a silent host. The job's other tasks go elsewhere. */
function waitForHost(turn: Turn, tranche: HomeTranche, waitsUntilEpochMs: number): void {
  const { id, job, hold, state } = tranche
  if (hold === '' || state.kind !== 'live') return
  const leaseUntilEpochMs = leaseUntil(turn.view, tranche)
  const isSame = state.leaseUntilEpochMs === leaseUntilEpochMs
  if (isSame && state.waitsUntilEpochMs === waitsUntilEpochMs) return
  change(turn, 'homeTranches', id, { state: { ...state, leaseUntilEpochMs, waitsUntilEpochMs } })
  const contract = turn.view.get('homeContracts', tranche.contract)
  if (contract) closeContract(turn, contract)
  changeJob(turn, job, {})
  turn.toPlace.add(job)
}

/**
 * Requeues or ends the tasks at a host that an operator has abandoned. Returns the tranche count.
 */
export function abandonHost(turn: Turn, host: SiteName): number {
  let abandoned = 0
  for (const [id, tranche] of Array.from(turn.view.entries('homeTranches'))) {
    if (tranche.host !== host || tranche.state.kind === 'settled') continue
    abandoned++
    markLapsed(turn, tranche)
    requeueUnfetched(turn, tranche)
    placeElsewhere(turn, turn.view.get('homeTranches', id)!, 'was abandoned by an administrator')
    endAdoption(turn, id as TrancheId, 'abandoned')
    const hold = tranche.hold === '' ? undefined : turn.view.get('ledgerHolds', tranche.hold)
    freeReservation(turn, turn.view.get('homeTranches', id)!, 'closed', hold?.accepted ?? 0n)
  }
  return abandoned
}

/** The tasks of an award that the host never confirmed do not count as lost. */
function markLapsed(turn: Turn, tranche: HomeTranche): void {
  cancelRecalls(turn, tranche)
  if (tranche.copy?.isGranted && tranche.hold !== '') presumeStarted(turn, tranche)
  if (tranche.state.kind === 'live') saveRuns(turn, tranche)
  change(turn, 'homeTranches', tranche.id, { state: { kind: 'lapsed' } })
}

/** [COPY-5] A task that is not rerunnable must not start elsewhere if its copy may have started. */
function presumeStarted(turn: Turn, tranche: HomeTranche): void {
  if (documentOf(turn, tranche.job).rerun !== 0) return
  for (const { job, task } of unfinishedTasks(turn, tranche)) {
    const report = { ...unstartedTask, task, started_ms: tranche.movedEpochMs }
    change(turn, 'homeTasks', taskKey(job, task), { report })
  }
}

/** Requeues tasks that finished at the host but whose results never arrived. */
function requeueUnfetched(turn: Turn, tranche: HomeTranche): void {
  const unfetched: [number, number][] = []
  for (const task of rangesValues(tranche.tasks)) {
    const known = turn.view.get('homeTasks', taskKey(tranche.job, task))
    if (awaitsResult(known, tranche.id)) unfetched.push([task, task])
  }
  placeAgain(turn, tranche.job, unfetched, `the results did not arrive from ${tranche.host}`)
}

export function onVoid(turn: Turn, from: SiteName, hold: Sid, reason: string): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from || tranche.state.kind === 'settled') return
  freeReservation(turn, tranche, 'void', zeroMicrocredits)
  if (reason === nothingRan && tranche.state.kind === 'live') {
    recallUnstarted(turn, tranche, withdrawal(turn, tranche, reason))
  }
  const left = turn.view.get('homeTranches', tranche.id)?.open ?? []
  if (reason === nothingRan)
    recallTasks(turn, tranche, left, `${from} returned the task: ${reason}`)
  else {
    removeOpenTasks(turn, tranche.id, left)
    const why = readVoidReason(reason)
    noteRefusedCopy(turn, tranche, why)
    placeRefused(turn, tranche, subtractRanges(left, tranche.ceded ?? []), why)
  }
  requeueUnfetched(turn, tranche)
  turn.toPlace.add(tranche.job)
}

/** [TRANCHE-10] Leaves the other open tasks in the tranche, and all if the job cannot run at its home. */
function recallUnstarted(turn: Turn, tranche: HomeTranche, refusal: Refusal): void {
  const tasks = unstartedTasks(turn, tranche, subtractRanges(tranche.open, tranche.ceded ?? []))
  if (fallBack(turn, tranche, tasks, refusal)) removeOpenTasks(turn, tranche.id, tasks)
}

/** A host withdraws tasks before their start when it drains, for example. */
function withdrawal(turn: Turn, tranche: HomeTranche, reason: string): Refusal {
  const isForwarded = !!turn.view.get('jobs', tranche.job)?.proxy
  return isForwarded ? mishap(turn, tranche, reason) : { reason, isTemporary: true }
}

/** Returns the refusal that a report amounts to, if the task has ended before its command began. */
function failedLaunch(
  turn: Turn,
  tranche: HomeTranche,
  report: TaskReport,
  reason: string,
): Refusal | undefined {
  // [FAIL-11] The host tries another node next time.
  if (report.setup_failed) return { reason, isTemporary: true }
  const isQueued = unstartedTasks(turn, tranche, [[report.task, report.task]]).length > 0
  if (!isQueued || report.started_ms > 0) return undefined
  if (report.how === 'stopped') return withdrawal(turn, tranche, reason)
  return report.how === 'lost' ? mishap(turn, tranche, reason) : undefined
}

export function onReports(turn: Turn, from: SiteName, message: MessageOf<'reports'>): void {
  for (const report of message.reports) onReport(turn, from, report)
}

function onReport(turn: Turn, from: SiteName, report: Report): void {
  const { view } = turn
  const before = view.get('homeTranches', report.tranche)
  if (!before || before.host !== from) return unknownTranche(turn, from, report)
  if (before.adoption && before.state.kind !== 'settled') onHostReturned(turn, before.id, report)
  const tranche = view.get('homeTranches', before.id)!
  turn.toAck.add(tranche.id)
  if (tranche.state.kind === 'lapsed' || tranche.state.kind === 'settled') {
    const revision = Math.max(tranche.revision, report.revision)
    change(turn, 'homeTranches', tranche.id, { revision })
    noteUsage(turn, tranche.id, report)
    return acceptIfDue(turn, tranche.id)
  }
  // A remote host has accepted the award only once its `held` statement is in the local log.
  const early = tranche.state.kind === 'awarded' && tranche.hold !== ''
  const movedEpochMs = lastProgressAt(turn, tranche, report)
  const unanswered = early || isStalled(turn, { ...tranche, movedEpochMs })
  if (unanswered) return void turn.toAck.delete(tranche.id)
  // The host must repeat the reports of undecided tasks, which are ignored until their adoption.
  const revision = tranche.adoption ? tranche.revision : Math.max(tranche.revision, report.revision)
  change(turn, 'homeTranches', tranche.id, { revision, movedEpochMs })
  if (tranche.state.kind === 'awarded') startLease(turn, tranche)
  else renew(turn, tranche)
  noteMachineReport(turn, tranche, report)
  noteUsage(turn, tranche.id, report)
  const isNewest = report.revision >= tranche.revision
  const hasSourceFailure = reportsSourceFailure(turn, tranche, report.tasks)
  if (isNewest) noteStaging(turn, tranche, report)
  const isMultiNode = spansNodes(view.get('jobNotes', tranche.job)?.document.chunks)
  for (const sent of report.tasks) {
    const task = isMultiNode && sent.state === 'ended' ? asMultiNode(sent) : sent
    if (!rangesHave(tranche.ceded ?? [], task.task)) {
      onTaskReport(turn, tranche, task, { isNewest, hasSourceFailure })
    } else if (task.state === 'ended') {
      if (task.how === 'refused') noteRefusedCopy(turn, tranche, task)
      removeOpenTasks(turn, tranche.id, [[task.task, task.task]])
    } else if (isNewest) noteCededReport(turn, tranche, task)
  }
  changeJob(turn, tranche.job, {})
  freeIfLocalDone(turn, tranche.id)
  acceptIfDue(turn, tranche.id)
  turn.toPlace.add(tranche.job)
}

/** Tells the host to stop an unknown or purged tranche, for which this site pays nothing. */
function unknownTranche(turn: Turn, to: SiteName, { tranche, revision }: Report): void {
  const ack: Ack = { tranche, revision, directive: 'lapsed', lease_seconds: 0, taken: '' }
  send(turn, to, { kind: 'acks', acks: [ack] })
}

function onTaskReport(
  turn: Turn,
  tranche: HomeTranche,
  report: TaskReport,
  { isNewest, hasSourceFailure }: Readonly<Record<'isNewest' | 'hasSourceFailure', boolean>>,
): void {
  if (!rangesHave(tranche.tasks, report.task)) return count(turn, 'report_foreign_task')
  const key = taskKey(tranche.job, report.task)
  const known = turn.view.get('homeTasks', key)
  if (!known || known.tranche !== tranche.id || isOver(known)) return
  if (known.state === 'returning' || known.state === 'waiting') return
  if (tranche.copy && report.started_ms > 0) {
    const { copy: _, ...started } = turn.view.get('homeTranches', tranche.id)!
    turn.view.put('homeTranches', tranche.id, started)
  }
  if (report.state !== 'ended') {
    const { halt, detail = '', expected_ms } = known.report ?? {}
    const isNews =
      isNewest &&
      (halt !== report.halt || detail !== report.detail || expected_ms !== report.expected_ms)
    if (known.state === report.state || known.state === 'running') {
      return isNews ? noteHalt(turn, key, { ...known, report }) : undefined
    }
    change(turn, 'homeTasks', key, { state: 'running', report, runsSinceEpochMs: turn.now })
    // A task that was cancelled in the queue is also reported as `collecting`.
    if (report.started_ms > 0) noteJobStart(turn, tranche.job)
    return changeJobProgress(turn, tranche.job)
  }
  // A short task may finish before it is ever reported as running.
  if (report.started_ms > 0) noteJobStart(turn, tranche.job)
  const one: Ranges = [[report.task, report.task]]
  removeOpenTasks(turn, tranche.id, one)
  const preempted = notePreemption(turn, known, report)
  if (preempted) changeJob(turn, tranche.job, { preempted })
  changeJobProgress(turn, tranche.job)
  const verdict = verdictOf(report)
  const isSaved = isCheckpoint(turn, tranche.job, report)
  if (verdict.kind === 'again') {
    change(turn, 'homeTasks', key, { report })
    if (report.setup_failed) noteSetupFailure(turn, known, report)
    // A host that stops work on its own initiative receives no more tasks under this contract.
    const contract = turn.view.get('homeContracts', tranche.contract)
    const isOurs = report.how === 'requeued' && wasRequeued(turn, known)
    const isTheirs = report.how === 'stopped' || (report.how === 'requeued' && !isOurs && !isSaved)
    if (isTheirs && contract) closeContract(turn, contract)
    if (report.how === 'refused') {
      if (hasSourceFailure && placeAfterSourceFailure(turn, tranche, report)) return
      return placeRefused(turn, tranche, one, { ...report, detail: verdict.detail })
    }
    const refusal = isSaved ? undefined : failedLaunch(turn, tranche, report, verdict.detail)
    if (refusal && fallBack(turn, tranche, one, refusal)) return
    const job = turn.view.get('jobs', tranche.job)
    if (report.how === 'stopped' && job) {
      noteReturnedTasks(turn, job, tranche.host, verdict.detail)
    }
    // A run with a checkpoint is counted when the checkpoint arrives.
    if (preempted && !isSaved) {
      countRun(turn, { ...known, report })
      countDiscardedRun(turn, { ...known, report })
    }
    if (!isSaved) {
      const isAttempt = !job || !isReturnedForCopy(job, report)
      return placeAgain(turn, tranche.job, one, `${tranche.host}: ${verdict.detail}`, { isAttempt })
    }
  }
  if (verdict.kind === 'done') noteRan(turn, tranche.contract, report)
  if (report.tree === '') return finish(turn, withoutTree({ ...known, report }))
  change(turn, 'homeTasks', key, { state: 'returning', report })
  fetchResult(turn, { ...known, report })
}

/** Records that a queued task was held or released, or a running task suspended or resumed. */
function noteHalt(turn: Turn, key: string, task: HomeTask): void {
  turn.view.put('homeTasks', key, task)
  changeJob(turn, task.job, {})
}

/** Returns whether the home requested the requeue. */
function wasRequeued(turn: Turn, { job, task, recall }: HomeTask): boolean {
  return recall !== undefined || isRecalled(turn.view.get('jobOrders', job), task)
}

function changeJobProgress(turn: Turn, job: JobId): void {
  changeJob(turn, job, { lastProgressEpochMs: turn.now })
}
