// Claims payment for a tranche when its work has finished, or voids the credit hold if there is
// nothing to claim. Then waits for the home to accept, and deletes the tranche's records and files.

import { clip } from '../../base/clip.ts'
import { sha256Hex } from '../../base/crypto.ts'
import { trancheIdOf, type Hash, type Sid, type SiteName, type TrancheId } from '../../base/ids.ts'
import { addRanges, rangesHave, rangesValues, subtractRanges } from '../../base/ranges.ts'
import {
  chargeable,
  maxUsage,
  meterCommitment,
  type TaskReport,
  type UsageTotal,
} from '../../rules/jobs/run.ts'
import { chargeFor } from '../../rules/ledger/holds.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import { isSourceFailure, nothingRan, voidReasonOf } from '../../rules/market/task-refusal.ts'
import { issue } from '../ledger/delivery.ts'
import { noteFinalUsage } from '../ledger/notices.ts'
import { retainDocuments } from '../ledger/retained-documents.ts'
import type { HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, isUp, setTimer, type Turn } from '../model/turn.ts'
import { noteAccountUsed } from './accounts.ts'
import { unwatchClaim, watchClaim } from './clause.ts'
import { closeIfOver } from './contracts.ts'
import { noteDiscarded } from './lost-work.ts'
import { isLeaseValid, reportOfTask, resultsTaken } from './records.ts'
import { rentedTime } from './rentals/bookings.ts'
import { deleteCommands } from './task-control.ts'

/** `issue`, or `issueUnchecked` for a peer that an operator has abandoned. */
type Issue = typeof issue

const retentionRetryMs = 60_000
const claimRetryMs = 30_000
const removalRetryMs = 300_000
const trancheTimers = [
  'report',
  'keep',
  'retry',
  'stop',
  'meter',
  'claim',
  'order',
  'booking',
] as const

/** Claims, voids or finishes the tranche, as far as its state allows. Idempotent. */
export function claimIfDue(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  if (tranche?.phase !== 'settling') return
  if (tranche.hold === '') {
    // A home that is its own host is not charged. The tranche ends once the home has fetched or
    // dismissed all of its tasks.
    const allTaken = subtractRanges(tranche.tasks, tranche.taken).length === 0
    if (allTaken || tranche.directive === 'lapsed') finishTranche(turn, tranche)
    return
  }
  // [CONTRACT-4] Claim only under a valid lease, or after the home has ended the lease.
  const mayClaim =
    isLeaseValid(turn, tranche) || tranche.directive === 'stop' || tranche.directive === 'lapsed'
  // [ADOPT-8] The home may place the tasks again before it can fetch their results.
  const isEarly = tranche.directive === 'go' && !isUp(turn, tranche.home)
  if (mayClaim && !(isEarly && !resultsTaken(turn, tranche))) claim(turn, tranche, tranche.hold)
}

function claim(turn: Turn, tranche: HostTranche, hold: Sid): void {
  const record = turn.view.get('ledgerHolds', hold)
  if (!record || record.state !== 'held') return finishTranche(turn, tranche)
  const tasks = tasksToClaim(turn, tranche)
  const ran = chargeable(tasks)
  if (record.claims.length === 0 && ran.tasks === 0) {
    // The void would overtake the report, and the owner would not learn why the tasks were lost.
    if (tranche.directive === 'go' && hasUnreportedLoss(turn, tranche)) return
    // [RUN-14] It would also end the tranche before the checkpoint of a lost task is fetched.
    const done = addRanges(tranche.taken, tranche.dropped ?? [])
    const isUnfetched = tasks.some(({ task, tree }) => tree !== '' && !rangesHave(done, task))
    if (tranche.directive === 'go' && isUnfetched) return reportAgainLater(turn, tranche)
    const why = tasks.some(({ how }) => how === 'refused') ? voidReasonOf(tranche) : ''
    const issued = voidHold(turn, tranche, hold, why || nothingRan)
    return issued ? finishTranche(turn, tranche) : claimLater(turn, tranche)
  }
  const issued =
    record.claimedFinal === 1 ||
    claimFinally(turn, tranche, { record, ran, meter: meterCommitment(tranche.salt, tasks) })
  if (!issued) return claimLater(turn, tranche)
  retainDocuments(turn, tranche, tasks)
  setTimer(turn, `claim/${tranche.id}`, undefined)
  change(turn, 'hostTranches', tranche.id, { phase: 'claimed' })
  turn.toReport.add(tranche.id)
  finishIfAccepted(turn, tranche.id)
}

function hasUnreportedLoss(turn: Turn, tranche: HostTranche): boolean {
  const { id, contract, tasks, ackedRevision } = tranche
  const isRental = turn.view.get('hostContracts', contract)?.startEpochMs !== undefined
  return [...rangesValues(tasks)].some((task) => {
    const known = turn.view.get('hostTasks', taskKey(id, task))
    if (!known || known.revision <= ackedRevision) return false
    if (isRental && known.how === 'stopped') return true
    if (known.setup_failed) return true
    return known.how === 'lost' || isSourceFailure(known)
  })
}

/** Repeats the report at intervals, because the acknowledgment of a fetch may be lost. */
function reportAgainLater(turn: Turn, tranche: HostTranche): void {
  if (turn.view.get('timers', `claim/${tranche.id}`) !== undefined) return
  turn.toReport.add(tranche.id)
  claimLater(turn, tranche)
}

/** Schedules a retry for a statement that cannot be issued now. */
function claimLater(turn: Turn, { id }: HostTranche): void {
  setTimer(turn, `claim/${id}`, turn.now + claimRetryMs)
}

/**
 * [CLAIM-1] [CLAIM-5] Issues the final claim. Returns false if it cannot be issued to the home now.
 */
function claimFinally(
  turn: Turn,
  { home }: { readonly home: SiteName },
  {
    record,
    ran,
    meter,
    issueBy = issue,
  }: {
    readonly record: HoldRecord
    readonly ran: UsageTotal
    readonly meter: Hash
    readonly issueBy?: Issue
  },
): boolean {
  const { view } = turn
  const usage = maxUsage(ran, record.used)
  const amount = chargeFor(view, record, usage)
  const issued = issueBy(turn, {
    kind: 'usage',
    to: home,
    hold: record.sid,
    amount,
    final: 1,
    ...usage,
    meter,
  })
  if (!issued.ok) {
    count(turn, `usage_refused_${issued.refusal.reason}`)
    return false
  }
  watchClaim(turn, record.sid, issued.value.index)
  noteFinalUsage(turn, record, { sid: issued.value.sid, used: usage, amount })
  const earned = chargeFor(view, record, ran)
  const due = earned > record.accepted ? earned : record.accepted
  if (due < amount) {
    const forgiven = issueBy(turn, {
      kind: 'resolve',
      to: home,
      side: 'forgive',
      hold: record.sid,
      amount: due,
    })
    if (!forgiven.ok) count(turn, `resolve_refused_${forgiven.refusal.reason}`)
  }
  return true
}

/** [CLAIM-2] [ADOPT-6] Returns the reports of the tasks to claim for. */
function tasksToClaim(turn: Turn, tranche: HostTranche): TaskReport[] {
  const reports: TaskReport[] = []
  for (const task of rangesValues(subtractRanges(tranche.tasks, tranche.unpaid ?? []))) {
    const known = turn.view.get('hostTasks', taskKey(tranche.id, task))
    if (!known) continue
    if (tranche.directive === 'lapsed' && !rangesHave(tranche.taken, task)) continue
    reports.push(reportOfTask(known))
  }
  return reports
}

/** Returns false if no statement can be issued to the home now. */
function voidHold(
  turn: Turn,
  { home }: { readonly home: SiteName },
  hold: Sid,
  reason: string,
  issueBy: Issue = issue,
): boolean {
  const issued = issueBy(turn, { kind: 'void', to: home, hold, reason: clip(reason, 200) })
  if (!issued.ok) count(turn, `void_refused_${issued.refusal.reason}`)
  return issued.ok
}

/** Handles the home's `accept`. A final one ends the credit hold. */
export function onAccept(turn: Turn, from: SiteName, hold: Sid, final: 0 | 1): void {
  const tranche = turn.view.get('hostTranches', trancheIdOf(hold))
  if (tranche?.home === from) finishIfAccepted(turn, tranche.id, final === 1)
}

/**
 * Finishes a tranche whose credit hold has ended. Unless a final `accept` ended it (an earlier one
 * may have been issued before the home received the claim), the results are retained until the home
 * fetches or dismisses them.
 */
export function finishIfAccepted(turn: Turn, id: TrancheId, isConfirmed = false): void {
  const tranche = turn.view.get('hostTranches', id)
  if (!tranche || tranche.phase !== 'claimed' || tranche.hold === '') return
  const hold = turn.view.get('ledgerHolds', tranche.hold)
  if (hold && hold.endedIndex === 0) return
  unwatchClaim(turn, tranche.hold)
  const isDone = isConfirmed || tranche.directive === 'lapsed'
  if (isDone || resultsTaken(turn, tranche)) finishTranche(turn, tranche)
}

/** Checks a peer's tranches, because a dispute statement may have ended their credit holds. */
export function finishResolvedOf(turn: Turn, peer: SiteName): void {
  for (const [, { id }] of turn.view.having('hostTranches', claimedFrom, peer)) {
    finishIfAccepted(turn, id)
  }
}

function claimedFrom({ home, phase }: HostTranche): string | undefined {
  return phase === 'claimed' ? home : undefined
}

function finishTranche(turn: Turn, tranche: HostTranche): void {
  if (tranche.phase === 'settled') return
  change(turn, 'hostTranches', tranche.id, { phase: 'settled' })
  for (const name of trancheTimers) setTimer(turn, `${name}/${tranche.id}`, undefined)
  requestRemoval(turn, tranche)
}

/** Requests deletion of the tranche's files, and retries until it succeeds. */
export function requestRemoval(turn: Turn, { id, contract }: HostTranche): void {
  setTimer(turn, `retry/${id}`, turn.now + removalRetryMs)
  turn.effects.push({ kind: 'removeTranche', tranche: id, contract })
}

/** Deletes the records of a tranche after its directories have been deleted. */
export function onTrancheRemoved(turn: Turn, id: TrancheId): void {
  const { view } = turn
  const tranche = view.get('hostTranches', id)
  if (tranche?.phase !== 'settled') return
  setTimer(turn, `retry/${id}`, undefined)
  let running = 0
  for (const task of rangesValues(tranche.tasks)) {
    if (view.get('hostTasks', taskKey(id, task))?.state === 'running') running++
    view.remove('hostTasks', taskKey(id, task))
  }
  view.remove('hostTranches', id)
  deleteCommands(turn, id)
  const contract = view.get('hostContracts', tranche.contract)
  if (!contract) return
  noteAccountUsed(turn, contract.id)
  change(turn, 'hostContracts', contract.id, {
    tranches: contract.tranches - 1,
    outstanding: contract.outstanding - tranche.open,
    running: contract.running - running,
  })
  closeIfOver(turn, contract.id)
}

/** [CLAIM-3] Abandons a tranche whose home has been silent for too long or has not paid. */
export function onRetentionEnded(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  if (!tranche || tranche.phase === 'settled') return
  const lastSeenEpochMs = turn.view.get('pulsesAnswered', tranche.home)?.sentEpochMs ?? 0
  // [RENT-8] A confirmed rental does not need its home before it ends.
  const sinceEpochMs = Math.max(lastSeenEpochMs, rentedTime(turn, tranche)?.endEpochMs ?? 0)
  const until = sinceEpochMs + turn.self.keepResultsSeconds * 1000
  if (tranche.phase !== 'waiting' && tranche.endedEpochMs === 0 && until > turn.now) {
    return setTimer(turn, `keep/${id}`, until)
  }
  // The scheduler may still start the tasks, so their files must stay for now.
  if (tranche.phase === 'submitting')
    return setTimer(turn, `keep/${id}`, turn.now + retentionRetryMs)
  if (tranche.directive !== 'lapsed') noteDiscarded(turn, tranche, 'home_silent')
  abandon(turn, tranche, 'the home stopped responding')
}

/**
 * Ends a tranche whose home is unreachable, and leaves its credit hold in a state that both sites
 * can close.
 */
export function abandon(
  turn: Turn,
  tranche: HostTranche,
  reason: string,
  issueBy: Issue = issue,
): void {
  count(turn, 'tranches_abandoned')
  const runs = tranche.phase === 'submitting' || tranche.phase === 'running'
  if (runs) turn.effects.push({ kind: 'cancelTranche', tranche: tranche.id })
  finishTranche(turn, tranche)
  if (tranche.hold !== '') endUnusedHold(turn, tranche.hold, reason, issueBy)
}

/**
 * [CLAIM-6] Ends a credit hold that has no tranche: declines it if only requested, voids it if
 * unclaimed, and otherwise makes the last claim final. Returns true if a statement was issued.
 */
export function endUnusedHold(
  turn: Turn,
  sid: Sid,
  reason: string,
  issueBy: Issue = issue,
): boolean {
  const hold = turn.view.get('ledgerHolds', sid)
  if (!hold || hold.host !== turn.self.site || hold.endedIndex > 0) return false
  const to = hold.home
  if (hold.state === 'asked') {
    return issueBy(turn, { kind: 'declined', to, hold: sid, reason: 'unanswered' }).ok
  }
  if (hold.claimedFinal === 1) return false
  if (hold.claims.length === 0) return voidHold(turn, { home: to }, sid, reason, issueBy)
  const meter = sha256Hex('gridnode/v1/meter\n', sid)
  if (!claimFinally(turn, { home: to }, { record: hold, ran: hold.used, meter, issueBy })) {
    return false
  }
  // Only the home's final `accept` is missing, and the home is not available to issue it.
  if (hold.accepted >= hold.claimed) {
    issueBy(turn, { kind: 'resolve', to, side: 'forgive', hold: sid, amount: hold.accepted })
  }
  return true
}
