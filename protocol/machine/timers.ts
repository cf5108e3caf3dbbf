// Routes each expired timer to its handler.

import { unreachable } from '../base/assert.ts'
import type { ContractId, JobId, Sid, SiteName, TrancheId } from '../base/ids.ts'
import * as peers from './federation/members.ts'
import { onReconcileDue } from './federation/reconcile.ts'
import * as recovery from './federation/recovery.ts'
import { onPurgeDue } from './home/archive/purge.ts'
import { onSweepDue } from './home/archive/sweep.ts'
import { closeAuction } from './home/auction.ts'
import { answerClause } from './home/clause.ts'
import { onReviewDue } from './home/failures/review.ts'
import { onProofDue } from './home/proofs.ts'
import { onDispatchDue } from './home/queue/dispatch.ts'
import { closeQuote } from './home/quotes.ts'
import { onLeaseEnd } from './home/reports.ts'
import { onResultRetry } from './home/results.ts'
import { resendControl } from './home/task-control.ts'
import { onStuckDue } from './home/users/notices.ts'
import { onTokenDue } from './home/users/tokens.ts'
import { onKeyEnded } from './home/users/users.ts'
import { onWaitDue } from './home/waiting.ts'
import { checkWalltime } from './home/walltime-notices.ts'
import { onCheckDue } from './host/allocations.ts'
import { onBidderLate, onBidExpiry, resumeRentalCalls, resumeTestedCalls } from './host/bids.ts'
import { claimIfDue, onRetentionEnded } from './host/claims.ts'
import { onIdle } from './host/contracts.ts'
import { onExclusionEnded } from './host/excluded-jobs.ts'
import { onHoursOver } from './host/guest-hours.ts'
import { onHeartbeatDue } from './host/heartbeat.ts'
import { onMeter } from './host/meter.ts'
import { onBookingDue } from './host/rentals/deadlines.ts'
import { onPeersDue } from './host/rentals/peers.ts'
import { runCommands } from './host/task-control.ts'
import { onRetry, onStopRetry } from './host/tranches.ts'
import { archiveLedger } from './ledger/archiving.ts'
import * as days from './ledger/daily.ts'
import { resend } from './ledger/delivery.ts'
import * as evidence from './ledger/evidence.ts'
import { onChallengeDue } from './ledger/heads.ts'
import * as receipts from './ledger/receipts.ts'
import { isTimerKind, type TimerKind } from './model/timer-names.ts'
import { count, dueTimers, type Turn } from './model/turn.ts'
import { refresh } from './refresh.ts'
import { onPublicDue } from './restart.ts'

/** Removes and handles each expired timer. A handler that needs another timer sets it itself. */
export function onWoken(turn: Turn): void {
  for (const name of dueTimers(turn)) {
    turn.view.remove('timers', name)
    const slash = name.indexOf('/')
    const kind = name.slice(0, slash)
    // Another version may have stored a timer kind that this version does not know.
    if (isTimerKind(kind)) onTimer(turn, kind, name.slice(slash + 1))
    else count(turn, 'timer_unknown')
  }
}

function onTimer(turn: Turn, kind: TimerKind, name: string): void {
  switch (kind) {
    case 'deliver':
      return resend(turn, name as SiteName)
    case 'recover':
      return recovery.onRetry(turn, name as SiteName)
    case 'exchange':
      return peers.onExchange(turn)
    case 'challenge':
      return onChallengeDue(turn, name)
    case 'speak':
      return onPublicDue(turn)
    case 'proof':
      return onProofDue(turn, name as Sid)
    case 'check':
      return onCheckDue(turn, name as Sid)
    case 'evidence':
      return evidence.onEvidenceDue(turn, name)
    case 'day':
      return days.onDay(turn)
    case 'ledger':
      return archiveLedger(turn)
    case 'receipts':
      return receipts.onReceiptsDue(turn, name as SiteName)
    case 'wanted':
      return receipts.onWantedDue(turn, name as SiteName)
    case 'offer':
      return refresh(turn)
    case 'invite':
      return peers.onInviteExpiry(turn, name)
    case 'key':
      return turn.view.get('keys', name)?.token ? onTokenDue(turn, name) : onKeyEnded(turn, name)
    case 'dispatch':
      return onDispatchDue(turn)
    case 'doubt':
      return onReviewDue(turn)
    case 'late':
    case 'race':
    case 'rental':
      return void turn.toPlace.add(name as JobId)
    case 'stuck':
      return onStuckDue(turn, name as JobId)
    case 'walltime':
      return checkWalltime(turn, name as JobId)
    case 'window':
      return closeAuction(turn, name)
    case 'quote':
      return closeQuote(turn, name)
    case 'wait':
      return onWaitDue(turn, name as JobId)
    case 'control':
      return resendControl(turn, name as TrancheId)
    case 'order':
      return runCommands(turn, name as TrancheId)
    case 'lease':
      return onLeaseEnd(turn, name as TrancheId)
    case 'result':
      return onResultRetry(turn, name)
    case 'forget':
      return onPurgeDue(turn, name as JobId)
    case 'archive':
    case 'retain':
      return onSweepDue(turn)
    case 'bid':
      return onBidExpiry(turn, name)
    case 'bidder':
      return onBidderLate(turn, name)
    case 'booking':
      return onBookingDue(turn, name as TrancheId)
    case 'calendar':
      return resumeRentalCalls(turn)
    case 'request':
      return resumeTestedCalls(turn)
    case 'idle':
      return onIdle(turn, name as ContractId)
    case 'peers':
      return onPeersDue(turn, name as ContractId)
    case 'report':
      return void turn.toReport.add(name as TrancheId)
    case 'pulse':
      return onHeartbeatDue(turn, name as SiteName)
    case 'guest':
      return onExclusionEnded(turn, name)
    case 'hours':
      return onHoursOver(turn, name as TrancheId)
    case 'keep':
      return onRetentionEnded(turn, name as TrancheId)
    case 'meter':
      return onMeter(turn, name as TrancheId)
    case 'clause':
      return answerClause(turn, name as TrancheId)
    case 'reconcile':
      return onReconcileDue(turn, name as SiteName)
    case 'claim':
      return claimIfDue(turn, name as TrancheId)
    case 'retry':
      return onRetry(turn, name as TrancheId)
    case 'stop':
      return onStopRetry(turn, name as TrancheId)
    default:
      return unreachable(kind)
  }
}
