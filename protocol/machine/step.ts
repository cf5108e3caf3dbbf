// The entry point of the state machine: routes each event, message and timer to its handler, then
// processes what the handlers have marked. `step` is a pure function: the same tables and event
// produce the same writes and effects on every machine.

import { unreachable } from '../base/assert.ts'
import type { SiteName } from '../base/ids.ts'
import { draft, type Tables, type View, type Write } from '../base/tables.ts'
import { creditNoteOf } from '../rules/ledger/billing-references.ts'
import { directionOf, type Logged } from '../rules/ledger/ledger.ts'
import { everybody, type PairStatement } from '../rules/ledger/statement.ts'
import { onClockAdvanced } from './clock-steps.ts'
import {
  followDecisions,
  onCharter,
  onGrantRequested,
  onPolicyRequested,
} from './federation/charter.ts'
import * as peers from './federation/members.ts'
import { storeOffer, storeVerifiedOffer } from './federation/offers.ts'
import { onPeerUp as quietOnUp, onReconciled } from './federation/reconcile.ts'
import * as recovery from './federation/recovery.ts'
import { onSliceRequested, onUsageReported } from './federation/slices.ts'
import { onCopyBackReported } from './home/archive/copy-back.ts'
import { noteDelivery } from './home/archive/delivery.ts'
import { onTaskNumbersRequested } from './home/archive/job-numbers.ts'
import { restoreWritten } from './home/archive/move-job.ts'
import { scheduleSweep } from './home/archive/sweep.ts'
import { abandonCalls, onBidResponse, sendWaitingCalls } from './home/auction.ts'
import { acceptDueOf, onUsage } from './home/claims.ts'
import { onClause } from './home/clause.ts'
import { onEstimateRequested } from './home/estimate.ts'
import { onCancelRequested, onJobSubmitted } from './home/jobs.ts'
import { onHeartbeat } from './home/leases.ts'
import { onNativeObserved } from './home/native/observation.ts'
import { onNativeUpdated } from './home/native/updates.ts'
import { onHeadShown, proveMarked } from './home/proofs.ts'
import { dispatch as dispatchJobs } from './home/queue/dispatch.ts'
import { wakeAll } from './home/queue/parking.ts'
import { onQuoteRequested } from './home/quotes.ts'
import { closeBarredContracts } from './home/records.ts'
import { onPeersWanted } from './home/rentals/peers.ts'
import { onDeclined, onHeld, onReports, onVoid } from './home/reports.ts'
import { onVerbRequested } from './home/requests.ts'
import { onResultFailed, onResultTaken, retryResultsFrom } from './home/results.ts'
import { adoptMarked } from './home/silence/adoption.ts'
import { onFilesSupplied } from './home/supplied-files.ts'
import { onControlled } from './home/task-control.ts'
import { ackMarked, onDocumentsWanted } from './home/tranches.ts'
import { eraseUser } from './home/users/erase-user.ts'
import { onAllowanceRemoved, onAllowanceSet } from './home/users/stored-allowances.ts'
import { onTokenAdded, onTokenBudgetChanged } from './home/users/tokens.ts'
import {
  onGroupsClaimed,
  onKeyProven,
  onKeyRemoved,
  onProjectReceived,
  onUserRemoved,
} from './home/users/users.ts'
import { onKeysVouched } from './home/users/vouches.ts'
import { onInputsMerged, onInputsMergeFailed } from './home/waiting.ts'
import { onAccountCleaned } from './host/accounts.ts'
import { onHold, onHoldProof, onPayerReplayed } from './host/allocations.ts'
import { offerQueryKey, onOfferPriced } from './host/bidder.ts'
import {
  dropBidsToAccused,
  onAnnounce,
  onAuctionClosed,
  onBidderResponse,
  resumeRentalCalls,
  resumeTestedCalls,
} from './host/bids.ts'
import { finishResolvedOf, onAccept, onTrancheRemoved } from './host/claims.ts'
import { noteTimes } from './host/clause.ts'
import { onContractClosed, onContractOffer } from './host/contracts.ts'
import { onFinding } from './host/failures/local-faults.ts'
import { onGuestsEndRequested } from './host/guests.ts'
import { onHeartbeatAck, onHomeUp } from './host/heartbeat.ts'
import { storeCalendar } from './host/rentals/calendar-reads.ts'
import { onMachineLocated, onPeers } from './host/rentals/peers.ts'
import { reportMarked } from './host/reports.ts'
import { storeCapacity } from './host/requests/estimates.ts'
import { onRequestTested } from './host/requests/tests.ts'
import { onSourcesFailed } from './host/source-failures.ts'
import { onStagingProgressed } from './host/staging-progress.ts'
import { onCommandDone, onCommandFailed, onControl } from './host/task-control.ts'
import { onTaskCollected, onTaskCollectFailed, onTasksObserved } from './host/tasks.ts'
import {
  onAck,
  onDocuments,
  onStaged,
  onStagingFailed,
  onSubmitFailed,
  onSubmitRefused,
  onSubmitted,
  returnHeldTranche,
} from './host/tranches.ts'
import { scheduleArchiving } from './ledger/archiving.ts'
import { isCutOff } from './ledger/credit-limits.ts'
import * as days from './ledger/daily.ts'
import { deliver } from './ledger/delivery.ts'
import { onEntriesRead } from './ledger/evidence-search.ts'
import * as evidence from './ledger/evidence.ts'
import { onCosigned, onHead, onHeadDenied, onHeads, onHeadWanted } from './ledger/heads.ts'
import { onNoticeDelivered } from './ledger/notices.ts'
import * as receipts from './ledger/receipts.ts'
import { onSnapshotRequested } from './ledger/snapshots.ts'
import { onModules, onModulesWanted, prefetchModules } from './links/module-lists.ts'
import { noteProtocol } from './links/protocols.ts'
import { onNotReached } from './links/reach.ts'
import type { Effect } from './model/effects.ts'
import type { Event } from './model/events.ts'
import { decodeMessage, type Message } from './model/messages.ts'
import type { CoreTables, Self } from './model/tables.ts'
import { beginTurn, change, count, isUp, type Turn } from './model/turn.ts'
import { onAdminAction } from './operator/admin-log.ts'
import { onBallots } from './operator/governance/ballots.ts'
import { onOperatorRequest } from './operator/operator.ts'
import { refresh } from './refresh.ts'
import { onConfigured, onDrainRequested, onStarted } from './restart.ts'
import { onWoken } from './timers.ts'

export { wakeAt } from './model/turn.ts'

export interface Stepped {
  /** Must be durable before the first effect is executed. */
  readonly writes: readonly Write[]
  readonly effects: readonly Effect[]
}

/**
 * Handles one event or a batch of events. The marked work is processed once per batch, and the
 * batch succeeds or fails as a whole.
 */
export function step(self: Self, tables: Tables, ...events: readonly [Event, ...Event[]]): Stepped {
  const view = draft<CoreTables>(tables)
  const { at, doubt } = events.at(-1)!
  const turn = beginTurn(self, view, at, doubt)
  const before = issuedToAll(self, view)
  for (const event of events) route(turn, event)
  if (view.changes('council').length > 0) followDecisions(turn)
  dropBidsToAccused(turn)
  closeBarredContracts(turn)
  adoptMarked(turn)
  dispatchJobs(turn)
  proveMarked(turn)
  noteTimes(turn)
  ackMarked(turn)
  reportMarked(turn)
  deliver(turn)
  restoreWritten(turn)
  scheduleSweep(turn)
  scheduleArchiving(turn)
  const effects = [...turn.effects, ...turn.trailing]
  // [DELIVER-7] No peer counts this site's public statements; only the high-water mark does.
  if (issuedToAll(self, view) > before) effects.unshift({ kind: 'raiseMark' })
  return { writes: view.writes(), effects }
}

function issuedToAll(self: Self, view: View<CoreTables>): number {
  return directionOf(view, self.site, everybody).n
}

function route(turn: Turn, event: Event): void {
  const { self } = turn
  switch (event.kind) {
    case 'started':
      return onStarted(turn, event)
    case 'clockAdvanced':
      return onClockAdvanced(turn, event)
    case 'woken':
      return onWoken(turn)
    case 'messageReceived':
      return onMessage(turn, event.from, event.encoded)
    case 'messageDelivered':
      return dispatch(turn, self.site, event.message)
    case 'peerCameUp':
      return onPeerUp(turn, event.site, event.clockAheadMs)
    case 'peerWentDown':
      return peers.onPeerDown(turn, event.site)
    case 'peerNotReached':
      onNotReached(turn, event.site)
      return abandonCalls(turn, event.site)
    case 'offerReceived':
      return storeVerifiedOffer(turn, event.kept)
    case 'callReceived':
      // [ANNOUNCE-12] Thousands of sites may receive the call, so only linked sites respond.
      return isUp(turn, event.from)
        ? onAnnounce(turn, event.from, { kind: 'announce', note: event.note })
        : undefined
    case 'noticeDelivered':
      return onNoticeDelivered(turn, event)
    case 'capacityObserved':
      storeCapacity(turn, event.capacity)
      return refresh(turn)
    case 'calendarRead':
      storeCalendar(turn, event)
      return resumeRentalCalls(turn)
    case 'requestTested':
      onRequestTested(turn, event)
      return resumeTestedCalls(turn)
    case 'bidderAnswered':
      if (event.question !== offerQueryKey) return onBidderResponse(turn, event)
      onOfferPriced(turn, event.answer)
      return refresh(turn)
    case 'configured':
      return onConfigured(turn)
    case 'drainRequested':
      return onDrainRequested(turn, event)
    case 'guestsEndRequested':
      return onGuestsEndRequested(turn, event)
    case 'jobSubmitted':
      return onJobSubmitted(turn, event)
    case 'keyProven':
      return onKeyProven(turn, event)
    case 'tokenAdded':
      return onTokenAdded(turn, event)
    case 'tokenBudgetChanged':
      return onTokenBudgetChanged(turn, event)
    case 'keysVouched':
      return onKeysVouched(turn, event)
    case 'keyRemoved':
      return onKeyRemoved(turn, event)
    case 'projectReceived':
      return onProjectReceived(turn, event)
    case 'allowanceSet':
      return onAllowanceSet(turn, event)
    case 'allowanceRemoved':
      return onAllowanceRemoved(turn, event)
    case 'groupsClaimed':
      return onGroupsClaimed(turn, event)
    case 'userErased':
      return eraseUser(turn, event)
    case 'userRemoved':
      return onUserRemoved(turn, event)
    case 'acted':
      return onAdminAction(turn, event)
    case 'quoteRequested':
      return onQuoteRequested(turn, event)
    case 'estimateRequested':
      return onEstimateRequested(turn, event)
    case 'cancelRequested':
      return onCancelRequested(turn, event)
    case 'copyBackReported':
      return onCopyBackReported(turn, event)
    case 'resultsFetched':
      return noteDelivery(turn, event.job)
    case 'taskNumbersRequested':
      return onTaskNumbersRequested(turn, event)
    case 'nativeObserved':
      return onNativeObserved(turn, event)
    case 'nativeUpdated':
      return onNativeUpdated(turn, event)
    case 'verbRequested':
      return onVerbRequested(turn, event)
    case 'inviteRequested':
      return peers.onInviteRequested(turn, event)
    case 'inviteRevoked':
      return peers.onInviteRevoked(turn, event)
    case 'policyRequested':
      return onPolicyRequested(turn, event)
    case 'grantRequested':
      return onGrantRequested(turn, event)
    case 'sliceRequested':
      return onSliceRequested(turn, event)
    case 'usageReported':
      return onUsageReported(turn, event)
    case 'entriesRead':
      return onEntriesRead(turn, event)
    case 'placeTaken':
      return evidence.noteInclusions(turn, event.first, event.second)
    case 'snapshotRequested':
      return onSnapshotRequested(turn, event)
    case 'snapshotWritten':
      return recovery.onSnapshotWritten(turn, event)
    case 'pruneRequested':
      return days.onPruneRequested(turn, event)
    case 'entriesDropped':
      return days.onEntriesDropped(turn, event)
    case 'joinRequested':
      return peers.onJoinRequested(turn, event)
    case 'creditRequested':
      return peers.onCreditRequested(turn, event)
    case 'operatorRequested':
      return onOperatorRequest(turn, event)
    case 'trancheStagingProgressed':
      return onStagingProgressed(turn, event)
    case 'accountCleaned':
      return onAccountCleaned(turn, event)
    case 'trancheStaged':
      return onStaged(turn, event)
    case 'trancheStagingFailed':
      return onStagingFailed(turn, event)
    case 'trancheSourcesFailed':
      return onSourcesFailed(turn, event)
    case 'trancheSubmitted':
      return onSubmitted(turn, event)
    case 'trancheSubmitRefused':
      onSubmitRefused(turn, event)
      return refresh(turn)
    case 'trancheSubmitFailed':
      return onSubmitFailed(turn, event)
    case 'machineLocated':
      return onMachineLocated(turn, event)
    case 'commandDone':
      return onCommandDone(turn, event)
    case 'commandFailed':
      return onCommandFailed(turn, event)
    case 'tasksObserved':
      onTasksObserved(turn, event)
      return refresh(turn)
    case 'taskCollected':
      return onTaskCollected(turn, event)
    case 'taskCollectFailed':
      return onTaskCollectFailed(turn, event)
    case 'trancheRemoved':
      onTrancheRemoved(turn, event.tranche)
      return refresh(turn)
    case 'headShown':
      return onHeadShown(turn, event)
    case 'headDenied':
      return onHeadDenied(turn, event)
    case 'payerReplayed':
      return onPayerReplayed(turn, event)
    case 'inputsMerged':
      return onInputsMerged(turn, event)
    case 'inputsMergeFailed':
      return onInputsMergeFailed(turn, event)
    case 'filesSupplied':
      return onFilesSupplied(turn, event)
    case 'resultTaken':
      return onResultTaken(turn, event)
    case 'resultFailed':
      return onResultFailed(turn, event)
    default:
      return unreachable(event)
  }
}

function onPeerUp(turn: Turn, site: SiteName, clockAheadMs: number | undefined): void {
  if (isCutOff(turn.view, site)) return
  peers.onPeerUp(turn, site)
  if (turn.view.get('links', site)) {
    if (clockAheadMs) change(turn, 'links', site, { clockAheadMs })
    recovery.onPeerUp(turn, site)
    receipts.onPeerUp(turn, site)
  }
  quietOnUp(turn, site)
  onHomeUp(turn, site)
  retryResultsFrom(turn, site)
  sendWaitingCalls(turn, site)
  prefetchModules(turn, site)
}

function onMessage(turn: Turn, from: SiteName, encoded: string): void {
  if (isCutOff(turn.view, from)) return count(turn, 'message_cut_off')
  const decoded = decodeMessage(encoded)
  // [LAW-7] A malformed message changes nothing but a counter.
  if (!decoded.ok) return count(turn, 'message_malformed')
  const { message, protocol } = decoded.value
  noteProtocol(turn, from, { protocol })
  // [CLOCK-3] A response would be dated. The peer repeats its message, as after a loss.
  if (turn.doubt?.isProvisional && message.kind !== 'offers') return undefined
  return dispatch(turn, from, message)
}

function dispatch(turn: Turn, from: SiteName, message: Message): void {
  switch (message.kind) {
    case 'summary':
      return peers.onSummary(turn, from, message)
    case 'members':
      return peers.onMembers(turn, from, message)
    case 'offers': {
      for (const note of message.notes) storeOffer(turn, note)
      return undefined
    }
    case 'announce':
      return onAnnounce(turn, from, message)
    case 'answer':
      return onBidResponse(turn, from, message)
    case 'auction_closed':
      return onAuctionClosed(turn, from, message.auction)
    case 'statements':
      return recovery.onPeerStatements(turn, from, message, (logged) => onStatement(turn, logged))
    case 'history_wanted':
      return recovery.onHistoryWanted(turn, from, message)
    case 'history':
      return recovery.onHistory(turn, from, message, (logged) => onStatement(turn, logged))
    case 'close_wanted':
      return recovery.onCloseWanted(turn, from, message)
    case 'documents':
      return onDocuments(turn, from, message)
    case 'documents_wanted':
      return onDocumentsWanted(turn, from, message.tranche)
    case 'reports':
      return onReports(turn, from, message)
    case 'acks': {
      for (const ack of message.acks) onAck(turn, from, ack)
      return undefined
    }
    case 'pulse':
      return onHeartbeat(turn, from, message)
    case 'pulse_heard':
      return onHeartbeatAck(turn, from, message)
    case 'ballots':
      return onBallots(turn, from, message)
    case 'charter':
      return onCharter(turn, from, message)
    case 'head_wanted':
      return onHeadWanted(turn, from, message)
    case 'head':
      return onHead(turn, from, message)
    case 'cosigned':
      return onCosigned(turn, from, message)
    case 'heads':
      return onHeads(turn, from, message)
    case 'hold_proof':
      return onHoldProof(turn, from, message)
    case 'receipts':
      return receipts.onReceipts(turn, from, message)
    case 'receipts_wanted':
      return receipts.onReceiptsWanted(turn, from, message)
    case 'evidence':
      return evidence.onEvidence(turn, from, message)
    case 'evidence_known':
      return evidence.onEvidenceKnown(turn, from, message)
    case 'control':
      onControl(turn, from, message)
      return returnHeldTranche(turn, from, message.tranche)
    case 'controlled':
      return onControlled(turn, from, message)
    case 'peers_wanted':
      return onPeersWanted(turn, from, message)
    case 'peers':
      return onPeers(turn, from, message)
    case 'modules_wanted':
      return onModulesWanted(turn, from)
    case 'modules':
      return onModules(turn, from, message)
    case 'contract_closed':
      if (message.finding) onFinding(turn, from, message.finding)
      return onContractClosed(turn, from, message.contract)
    default:
      return unreachable(message)
  }
}

/** Passes a newly logged statement to the role that handles it. */
function onStatement(turn: Turn, logged: Logged<PairStatement>): void {
  const { statement } = logged
  const { from } = statement
  receipts.oweReceipt(turn, logged)
  switch (statement.kind) {
    case 'contract':
      return statement.side === 'offer' ? onContractOffer(turn, logged, statement) : undefined
    case 'hold':
      return onHold(turn, logged, statement)
    case 'held':
      return onHeld(turn, from, statement.hold)
    case 'declined':
      return onDeclined(turn, from, statement.hold, statement.reason)
    case 'usage':
      return onUsage(turn, from, statement.hold, statement.final)
    case 'accept':
      return onAccept(turn, from, statement.hold, statement.final)
    case 'void':
      return onVoid(turn, from, statement.hold, statement.reason)
    case 'resolve':
      acceptDueOf(turn, from)
      finishResolvedOf(turn, from)
      return statement.side === 'clause' ? onClause(turn, from, statement.hold) : undefined
    case 'credit':
    case 'dispute':
      return undefined
    case 'settle':
      // A credit note may have refilled an allowance.
      return statement.side === 'forgive' && creditNoteOf(statement) ? wakeAll(turn) : undefined
    case 'reconcile':
      return statement.side === 'close'
        ? recovery.onClose(turn, from)
        : onReconciled(turn, from, logged.sid, statement)
    default:
      return unreachable(statement)
  }
}
