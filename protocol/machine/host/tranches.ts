// Runs a tranche at its host: waits for the documents and the home's `go`, stages the inputs,
// submits to the scheduler, and tracks it to completion. See README.md for the phases.
//
// Invariants: nothing is submitted without a `go`. A tranche is submitted under its own name, so
// that submitting it twice starts it only once.

import { unreachable } from '../../base/assert.ts'
import { clip } from '../../base/clip.ts'
import type { SiteName, TrancheId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  parseRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { requiredGpuModel } from '../../rules/jobs/gpu-model.ts'
import { readJob, type JobDocument } from '../../rules/jobs/job.ts'
import { unstartedTask, type TaskReport } from '../../rules/jobs/run.ts'
import { trancheTasks } from '../../rules/market/contract.ts'
import { parseLossReason } from '../../rules/market/lost-work.ts'
import type { TaskRefusal } from '../../rules/market/task-refusal.ts'
import { documentNow } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { HostContract, HostTask, HostTranche } from '../model/host-records.ts'
import type { Ack, MessageOf } from '../model/messages.ts'
import { openBidKey, taskKey } from '../model/tables.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { accountOf, assignAccount, isOwners } from './accounts.ts'
import { onAuctionClosed } from './bids.ts'
import { claimIfDue, finishIfAccepted, requestRemoval } from './claims.ts'
import { acceptTranche, openContract, rentalTerms, whyNotBooked } from './contracts.ts'
import { isAtGate, openGate, whyNoGate } from './copies/gates.ts'
import { whyDataDeclined } from './data-checks.ts'
import { whyExcluded } from './excluded-jobs.ts'
import { submitOrWait, watchHours, whyTooLate } from './guest-capacity.ts'
import { storeJob } from './home-limits.ts'
import { noteDiscarded, withDropped } from './lost-work.ts'
import { startMeter } from './meter.ts'
import {
  changeTranche,
  endTask,
  heartbeatMs,
  isLeaseValid,
  releaseSlots,
  retryMsMin,
} from './records.ts'
import { noteAccepted, noteRefused } from './refusals.ts'
import { isRental, rentedTime } from './rentals/bookings.ts'
import { expireCalendar, noteRefusedBooking } from './rentals/calendar-reads.ts'
import { endangersBooking } from './rentals/firmness.ts'
import { awaitsConfirmation, rentalLease, watchBooking } from './rentals/leases.ts'
import { openPeers } from './rentals/peers.ts'
import { showStagingFault } from './staging-progress.ts'
import { heldBack, resumeCommands, runCommands } from './task-control.ts'
import { checkEnd } from './tasks.ts'

const retryMsMax = 60_000
const stagingTriesMax = 10

/** Handles the documents of a credit hold. For local work, they also open the contract. */
export function onDocuments(turn: Turn, from: SiteName, message: MessageOf<'documents'>): void {
  const { view } = turn
  // Check this first: verifying a long note is expensive, and unsolicited ones must not cost that.
  const awaited = view.get('hostTranches', message.tranche)
  const isAwaited =
    awaited?.home === from && awaited.phase === 'waiting' && rangesSize(awaited.tasks) === 0
  if (from !== turn.self.site && !isAwaited) return
  const job = readJob(message.job)
  if (!job.ok) return count(turn, 'documents_malformed')
  if (from === turn.self.site) acceptLocal(turn, message)
  const tranche = view.get('hostTranches', message.tranche)
  const contract = tranche && view.get('hostContracts', tranche.contract)
  if (!tranche || !contract || tranche.home !== from || tranche.phase !== 'waiting') return
  if (rangesSize(tranche.tasks) > 0) return
  const promised = contract.sid === '' ? undefined : view.get('ledgerContracts', contract.sid)
  const isWrongJob = promised !== undefined && promised.terms.job !== job.value.sid
  if (isWrongJob || !isAsBid(contract, job.value.document))
    return count(turn, 'documents_wrong_job')
  const { doc, tasks: size } = tranche.committed
  const tasks =
    doc === '' ? ownTasks(message) : trancheTasks(message.document, { doc, tasks: size })
  if (!tasks) return count(turn, 'documents_wrong_tranche')
  const { salt, inputs } = message.document
  // Nothing below can fail.
  const { document, id } = job.value
  const isStored = storeJob(turn, contract, { note: message.job, document, job: id })
  for (const task of rangesValues(tasks)) {
    const fresh: HostTask = {
      ...unstartedTask,
      task,
      tranche: tranche.id,
      revision: 1,
      seenEpochMs: 0,
    }
    view.put('hostTasks', taskKey(tranche.id, task), fresh)
  }
  const asOwner = from === turn.self.site && view.get('homeTranches', tranche.id)?.asOwner
  // [INHERIT-5] Inputs may be added only if the owner's signed job permits it.
  const isUnauthorized = inputs !== undefined && job.value.document.inherits !== 1
  changeTranche(turn, tranche.id, {
    tasks,
    salt,
    ...(inputs && !isUnauthorized && { inputs }),
    restarts: message.restarts,
    ...(message.checkpoint && { checkpoint: message.checkpoint }),
    ...(message.avoid_nodes && { avoidedNodes: message.avoid_nodes }),
    ...(message.unrecorded === 1 && { isUnrecorded: true }),
    ...(message.children === 1 && { maySubmit: true }),
    ...(message.number && { number: message.number }),
    ...(message.first_task_number && { firstTaskNumber: message.first_task_number }),
    ...(asOwner && { asOwner }),
    ...(message.copy === 1 && { gate: 'closed' }),
  })
  const received = view.get('hostTranches', tranche.id)!
  if (!isStored) {
    count(turn, 'documents_too_many')
    const detail = `${turn.self.site} stores too many scripts and variables for ${from}`
    return refuseTranche(turn, received, { refusal: 'full', detail })
  }
  if (isUnauthorized) {
    count(turn, 'documents_wrong_inputs')
    const detail = 'cannot stage inputs other than the signed ones: the job does not set inherits'
    return finishUnstarted(turn, received, detail)
  }
  const excluded = whyExcluded(turn, tranche)
  if (excluded !== undefined) return finishUnstarted(turn, received, excluded)
  const gateless = whyNoGate(turn, received)
  if (gateless !== undefined) {
    return refuseTranche(turn, received, { refusal: 'full', detail: gateless })
  }
  const declined = whyDataDeclined(turn, contract, job.value, received)
  if (declined === undefined) return proceed(turn, tranche.id)
  finishUnstarted(turn, received, declined)
}

/**
 * Returns whether the job matches the bid: the same size, and the owner of the selected account.
 */
function isAsBid(contract: HostContract, job: JobDocument): boolean {
  return (
    contract.cores === job.cores &&
    contract.memoryMib === job.memory_mib &&
    (contract.gpus ?? 0) === (job.gpus ?? 0) &&
    (contract.gpuModel === undefined || contract.gpuModel === requiredGpuModel(job.requirements)) &&
    isOwners(contract.account, job)
  )
}

function ownTasks(message: MessageOf<'documents'>): Ranges | undefined {
  return parseRanges(message.document.tasks, { last: limits.taskNumberMax })
}

function acceptLocal(turn: Turn, message: MessageOf<'documents'>): void {
  const { view, self } = turn
  if (view.get('hostTranches', message.tranche)) return
  const home = view.get('homeContracts', message.contract)
  const paying = view.get('homeTranches', message.tranche)
  const job = home && documentNow(view, home.job)
  if (!home || !job || !paying || paying.state.kind === 'settled') return
  // Select the account before dropping the bid, so that a pool account stays with its owner.
  const account = accountOf(turn, self.site, { user: job.user, project: job.project ?? '' })
  if (!account.ok) return count(turn, 'contract_not_agreed')
  const known = view.get('hostContracts', message.contract)
  const bid = view.get('openBids', openBidKey(self.site, home.auction))
  // [RENT-2] Without its bid, the time of a rental is no longer booked.
  if (!known && !bid && view.get('jobs', home.job)?.rental) {
    return count(turn, 'contract_not_agreed')
  }
  onAuctionClosed(turn, self.site, home.auction)
  const contract =
    known ??
    openContract(turn, {
      home: self.site,
      sid: '',
      id: message.contract,
      cores: job.cores,
      memoryMib: job.memory_mib,
      walltimeSeconds: job.walltime_seconds,
      leaseSeconds: self.market.leaseSeconds,
      slots: home.slots,
      queueSlots: home.queueSlots,
      tasksMax: limits.tasksPerJob,
      ...(bid?.allocated && { allocated: bid.allocated }),
      ...(job.gpus !== undefined && { gpus: job.gpus }),
      ...(account.value && { account: account.value }),
      ...(bid && rentalTerms(bid, home.slots)),
    })
  const tasks = rangesSize(ownTasks(message) ?? [])
  if (isRental(contract) && whyNotBooked(turn, contract, tasks) !== undefined) {
    return count(turn, 'contract_not_agreed')
  }
  acceptTranche(turn, contract, { hold: '', id: message.tranche, committed: { doc: '', tasks } })
}

/** Handles the home's acknowledgment of a report, which renews the lease or ends the tranche. */
export function onAck(turn: Turn, from: SiteName, ack: Ack): void {
  const { view } = turn
  const tranche = view.get('hostTranches', ack.tranche)
  if (!tranche || tranche.home !== from || tranche.phase === 'settled') return
  const taken = parseRanges(ack.taken, { last: limits.taskNumberMax })
  const dropped = parseRanges(ack.dropped ?? '', { last: limits.taskNumberMax })
  if (!taken || !dropped) return count(turn, 'ack_malformed')
  const loss = parseLossReason(ack.loss)
  // Directives only get stricter: a `go` that arrives after a `stop` has no effect.
  const directive = stricter(tranche.directive, directiveOfAck(turn, tranche, ack))
  // The lease starts at the oldest report that this may acknowledge, so it is never too long.
  const answered = tranche.sentEpochMs > 0 && ack.revision >= tranche.sentRevision
  const leaseUntilEpochMs =
    directive === 'go' && answered
      ? Math.max(tranche.leaseUntilEpochMs, tranche.sentEpochMs + ack.lease_seconds * 1000)
      : tranche.leaseUntilEpochMs
  const ackedRevision = Math.max(tranche.ackedRevision, Math.min(ack.revision, tranche.revision))
  const sentEpochMs = answered ? 0 : tranche.sentEpochMs
  const updated = {
    ...tranche,
    directive,
    leaseUntilEpochMs: Math.max(leaseUntilEpochMs, rentalLease(turn, tranche, ack)),
    ackedRevision,
    sentEpochMs,
    taken: mergeTaken(tranche, taken),
    ...withDropped(turn, tranche, dropped, loss),
  }
  if (directive === 'lapsed' && tranche.directive !== 'lapsed') noteDiscarded(turn, updated, loss)
  view.put('hostTranches', tranche.id, updated)
  if (directive !== 'go' && tranche.directive !== directive) stopTranche(turn, updated)
  if (directive === 'go' && ack.start === 1) openGate(turn, updated)
  proceed(turn, tranche.id)
  finishIfAccepted(turn, tranche.id, ack.directive === 'lapsed')
  scheduleAbandon(turn, tranche.id)
  watchBooking(turn, tranche.id)
  if (answered) stopReporting(turn, tranche.id)
}

/** Stops reporting an acknowledged tranche until something changes. */
function stopReporting(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  if (!tranche || tranche.phase === 'settled' || tranche.revision > tranche.ackedRevision) return
  const next = turn.now + heartbeatMs(turn, tranche.contract)
  const isLeased = tranche.directive === 'go' || tranche.directive === 'stop'
  if (!awaitsConfirmation(turn, tranche) && !isAtGate(turn, tranche)) {
    setTimer(turn, `report/${id}`, isLeased ? undefined : next)
  }
  const heartbeat = `pulse/${tranche.home}` as const
  // An earlier contract with this home may have a longer lease.
  if (isLeased && (turn.view.get('timers', heartbeat) ?? Infinity) > next)
    setTimer(turn, heartbeat, next)
}

/** Fetched results stay fetched, because an older acknowledgment may arrive after a newer one. */
function mergeTaken({ tasks, taken }: HostTranche, more: Ranges): Ranges {
  return subtractRanges(tasks, subtractRanges(subtractRanges(tasks, taken), more))
}

/**
 * Schedules the tranche's abandonment. Acknowledgments do not extend the time of an unstarted or
 * finished tranche, because a home could otherwise occupy slots and storage without paying.
 */
function scheduleAbandon(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  if (!tranche || tranche.phase === 'settled' || tranche.phase === 'waiting') return
  const since = tranche.endedEpochMs > 0 ? tranche.endedEpochMs : turn.now
  setTimer(turn, `keep/${id}`, since + turn.self.keepResultsSeconds * 1000)
}

/**
 * The home's lease outlasts the host's, so it cannot lapse while the host's is valid. If a home
 * claims otherwise in order to pay less, treat it as a stop.
 */
function directiveOfAck(turn: Turn, tranche: HostTranche, { directive }: Ack): Ack['directive'] {
  const early = directive === 'lapsed' && tranche.hold !== '' && isLeaseValid(turn, tranche)
  return early ? 'stop' : directive
}

const strictness = { none: 0, go: 1, stop: 2, lapsed: 3 } as const

function stricter(
  known: HostTranche['directive'],
  received: Ack['directive'],
): HostTranche['directive'] {
  return strictness[received] > strictness[known] ? received : known
}

/** Advances a tranche as far as its state allows. Idempotent. */
export function proceed(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  if (!tranche) return
  if (tranche.phase === 'waiting') {
    if (rangesSize(tranche.tasks) === 0) {
      if (tranche.directive === 'go') requestDocuments(turn, tranche)
      else if (tranche.directive !== 'none') finishUnstarted(turn, tranche)
    } else if (tranche.directive === 'go' && isLeaseValid(turn, tranche)) {
      assignAccount(turn, tranche.contract)
      changeTranche(turn, tranche.id, { phase: 'staging' })
      turn.effects.push({ kind: 'stageTranche', tranche: id })
    } else if (tranche.directive === 'stop' || tranche.directive === 'lapsed') {
      finishUnstarted(turn, tranche)
    }
  }
  claimIfDue(turn, id)
}

function requestDocuments(turn: Turn, tranche: HostTranche): void {
  send(turn, tranche.home, { kind: 'documents_wanted', tranche: tranche.id })
}

function stopTranche(turn: Turn, tranche: HostTranche): void {
  switch (tranche.phase) {
    case 'staging':
      return finishUnstarted(turn, tranche)
    case 'submitting':
    case 'running':
      turn.effects.push({ kind: 'cancelTranche', tranche: tranche.id })
      setTimer(turn, `stop/${tranche.id}`, turn.now + retryMsMin)
      return undefined
    default:
      return undefined
  }
}

/** Ends a tranche that was never submitted to the scheduler. */
export function finishUnstarted(
  turn: Turn,
  tranche: HostTranche,
  detail = '',
  how: TaskReport['how'] = detail === '' ? 'cancelled' : 'refused',
  code: Pick<TaskReport, 'refusal'> = {},
): void {
  for (const task of rangesValues(tranche.tasks)) {
    endTask(turn, tranche.id, task, { how, detail, state: 'ended', ...code })
  }
  const now = turn.view.get('hostTranches', tranche.id) ?? tranche
  releaseSlots(turn, now.contract, now.open, 0)
  changeTranche(turn, now.id, {
    open: 0,
    phase: 'settling',
    detail,
    endedEpochMs: turn.now,
    ...code,
  })
  setTimer(turn, `retry/${tranche.id}`, undefined)
  claimIfDue(turn, tranche.id)
}

export function refuseTranche(turn: Turn, tranche: HostTranche, why: TaskRefusal): void {
  const { refusal, detail } = why
  finishUnstarted(turn, tranche, clip(detail, 500), 'refused', refusal && { refusal })
}

/**
 * [CONTROL-6] Returns an unsubmitted tranche to the home if all of its tasks are to be held or
 * requeued. Once submitted, a task could start before the command takes effect.
 */
export function returnHeldTranche(turn: Turn, from: SiteName, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  const isUnstarted = tranche?.phase === 'waiting' || tranche?.phase === 'staging'
  if (!tranche || !isUnstarted || tranche.home !== from || rangesSize(tranche.tasks) === 0) return
  if (rangesSize(subtractRanges(tranche.tasks, heldBack(turn, id))) > 0) return
  finishUnstarted(turn, tranche, 'held before it was submitted to the scheduler', 'requeued')
  runCommands(turn, id)
}

export function onStaged(turn: Turn, event: EventOf<'trancheStaged'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'staging') return
  if (tranche.tries > 0) showStagingFault(turn, tranche, '')
  const late = whyTooLate(turn, tranche)
  if (late !== undefined) return finishUnstarted(turn, tranche, late, 'stopped')
  if (endangersBooking(turn, tranche)) {
    const waitMs = Math.floor((turn.now - tranche.takenEpochMs) / 2)
    const dueMs = turn.now + Math.min(retryMsMax, Math.max(retryMsMin, waitMs))
    return setTimer(turn, `retry/${tranche.id}`, dueMs)
  }
  watchHours(turn, tranche)
  openPeers(turn, tranche)
  submitOrWait(turn, tranche)
}

export function onStagingFailed(turn: Turn, event: EventOf<'trancheStagingFailed'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'staging') return
  const { detail } = event
  count(turn, 'staging_failed')
  if (event.permanent || tranche.tries >= stagingTriesMax) {
    return refuseTranche(turn, tranche, event)
  }
  retryLater(turn, tranche, detail)
  showStagingFault(turn, tranche, `staging failed and will be retried: ${detail}`)
}

function retryLater(turn: Turn, tranche: HostTranche, detail: string): void {
  const wait = Math.min(retryMsMax, retryMsMin * 2 ** Math.min(10, tranche.tries))
  const tries = tranche.tries + 1
  change(turn, 'hostTranches', tranche.id, { tries, detail: clip(detail, 500) })
  setTimer(turn, `retry/${tranche.id}`, turn.now + wait)
}

export function onRetry(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  const phase = tranche?.phase
  if (phase === 'staging') turn.effects.push({ kind: 'stageTranche', tranche: id })
  if (phase === 'submitting') turn.effects.push({ kind: 'submitTranche', tranche: id })
  if (tranche && phase === 'settled') requestRemoval(turn, tranche)
}

export function onSubmitted(turn: Turn, event: EventOf<'trancheSubmitted'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'submitting') return
  changeTranche(turn, tranche.id, { phase: 'running', tries: 0, detail: event.localId })
  noteAccepted(turn, tranche)
  if (rentedTime(turn, tranche)) expireCalendar(turn)
  startMeter(turn, tranche)
  runCommands(turn, tranche.id)
  if (tranche.directive !== 'go' || tranche.notice !== '') stopTranche(turn, tranche)
  checkEnd(turn, tranche.id)
}

export function onSubmitRefused(turn: Turn, event: EventOf<'trancheSubmitRefused'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'submitting') return
  const why = { ...event, detail: event.detail || 'the scheduler rejected the submission' }
  noteRefusedBooking(turn, tranche, why)
  refuseTranche(turn, tranche, why)
  // [RENT-7] A refused reservation does not indicate a misconfigured site.
  if (!rentedTime(turn, tranche)) noteRefused(turn, why, tranche)
}

/**
 * [RUN-5] Retries a submission whose outcome is unknown under the same name. It never counts as
 * failed.
 */
export function onSubmitFailed(turn: Turn, event: EventOf<'trancheSubmitFailed'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase === 'submitting') retryLater(turn, tranche, event.detail)
}

/** Repeats the interrupted operation of a tranche after startup. */
export function resumeTranche(turn: Turn, tranche: HostTranche): void {
  const { id } = tranche
  switch (tranche.phase) {
    case 'waiting':
      return proceed(turn, id)
    case 'staging':
      return void turn.effects.push({ kind: 'stageTranche', tranche: id })
    case 'submitting':
      // Its tasks may have finished before the scheduler's response arrived.
      turn.effects.push({ kind: 'submitTranche', tranche: id })
      return resumeTasks(turn, tranche)
    case 'running':
      resumeCommands(turn, id)
      return resumeTasks(turn, tranche)
    case 'settling':
      return claimIfDue(turn, id)
    case 'claimed':
      return undefined
    case 'settled':
      if (tranche.open > 0) turn.effects.push({ kind: 'cancelTranche', tranche: id })
      return requestRemoval(turn, tranche)
    default:
      return unreachable(tranche.phase)
  }
}

/**
 * [FAILOVER-10] Returns a tranche whose files a frozen leader may still write. Its tasks are placed
 * again in new directories. A confirmed rental is past this phase [RENT-8].
 */
export function returnAfterTakeover(turn: Turn, tranche: HostTranche): void {
  count(turn, 'staging_taken_over')
  const detail = `a standby took over ${turn.self.site} during staging`
  refuseTranche(turn, tranche, { refusal: 'full', detail })
}

function resumeTasks(turn: Turn, tranche: HostTranche): void {
  const { id } = tranche
  for (const task of rangesValues(tranche.tasks)) {
    if (turn.view.get('hostTasks', taskKey(id, task))?.state !== 'collecting') continue
    turn.effects.push({ kind: 'collectTask', tranche: id, task })
  }
  if (tranche.directive !== 'go' || tranche.notice !== '') stopTranche(turn, tranche)
}

export function onStopRetry(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  if (tranche && (tranche.phase === 'submitting' || tranche.phase === 'running')) {
    stopTranche(turn, tranche)
  }
}
