// Reconciles the ledgers of two sites. When no statements are in flight, both sites confirm that
// their accounts agree, after which finished credit holds can be evicted from memory.

import { compareBytes, trancheIdOf, type Sid, type SiteName } from '../../base/ids.ts'
import { agrees, directionOf, pairState } from '../../rules/ledger/pairs.ts'
import { isOpen } from '../../rules/ledger/retention.ts'
import type { StatementOf } from '../../rules/ledger/statement.ts'
import { directionKey } from '../../rules/ledger/tables.ts'
import { saveOutcomes } from '../home/claims.ts'
import { endUnusedHold } from '../host/claims.ts'
import { issue } from '../ledger/delivery.ts'
import { hasEndedHolds } from '../ledger/finished-records.ts'
import {
  checkQuietAgain,
  positionOf,
  quietMs,
  reconcileRecord,
  scheduleReconcile,
} from '../ledger/quiet.ts'
import { reach } from '../links/reach.ts'
import { whyNoWorkWith } from '../links/readiness.ts'
import { count, isUp, setTimer, type Turn } from '../model/turn.ts'

const atLeastMs = 3_600_000
/**
 * With more finished credit holds than this, the pair reconciles without waiting for an hour or for
 * idle.
 */
const endedMax = 1_000

export function onPeerUp(turn: Turn, peer: SiteName): void {
  if (turn.view.get('links', peer)) scheduleReconcile(turn, peer)
}

/**
 * [RECONCILE-1] [RECONCILE-3] Offers to reconcile if the pair is ready, or schedules another check.
 */
export function onReconcileDue(turn: Turn, peer: SiteName): void {
  const { view, now, self } = turn
  const record = reconcileRecord(turn, peer)
  const { issued, received } = positionOf(turn, peer)
  const isSettled = issued === record.issued && received === record.received
  // If the peer is unreachable, its reconnection restarts this check.
  if (!(isSettled ? isUp(turn, peer) : reach(turn, peer)) || whyNoWorkWith(turn, peer)) return
  endOrphanedHolds(turn, peer)
  saveOutcomes(turn, peer)
  if (isSettled) return
  const isFull = hasEndedHolds(turn, peer, endedMax)
  const isQuiet = issued === record.seenIssued && received === record.seenReceived
  // In a steady stream some statement is nearly always unacknowledged, but not one from the last
  // check.
  const isKnown = (view.get('delivery', peer)?.acked ?? 0) >= Math.min(issued, record.seenIssued)
  if (!isKnown || (!isQuiet && !isFull)) return checkQuietAgain(turn, peer, quietMs)
  if (compareBytes(self.site, peer) > 0) return
  // An offer to a busy peer usually fails because a statement crosses it, and waiting does not help.
  if (!isQuiet) return offer(turn, peer, record.tries)
  const waitMs = Math.min(atLeastMs, quietMs * 2 ** Math.min(10, record.tries))
  const earliest = Math.max(
    record.epochMs > 0 && !isFull ? record.epochMs + atLeastMs : 0,
    record.offeredEpochMs > 0 ? record.offeredEpochMs + waitMs : 0,
  )
  if (now < earliest) return checkQuietAgain(turn, peer, earliest - now)
  offer(turn, peer, record.tries + 1)
}

function offer(turn: Turn, peer: SiteName, tries: number): void {
  const { view, self } = turn
  const counted = directionOf(view, self.site, peer)
  const direction = directionKey(self.site, peer)
  const issued = issue(turn, {
    kind: 'reconcile',
    to: peer,
    side: 'offer',
    ...positionOf(turn, peer),
    state: pairState(view, self.site, peer, { direction, counted }),
  })
  count(turn, issued.ok ? 'reconcile_offered' : `reconcile_refused_${issued.refusal.reason}`)
  const record = reconcileRecord(turn, peer)
  view.put('reconciles', peer, { ...record, tries, offeredEpochMs: turn.now })
  checkQuietAgain(turn, peer, quietMs)
}

/** [RECONCILE-2] Agrees if and only if the local ledger matches the state in the offer. */
export function onOffer(turn: Turn, from: SiteName, sid: Sid): void {
  const { view } = turn
  const proposal = view.get('ledgerProposals', sid)
  if (proposal?.kind !== 'reconcile') return
  if (!agrees(view, sid, proposal)) return count(turn, 'reconcile_differs')
  saveOutcomes(turn, from)
  const issued = issue(turn, { kind: 'reconcile', to: from, side: 'agree', reconcile: sid })
  if (issued.ok) agreed(turn, from)
  else count(turn, `reconcile_refused_${issued.refusal.reason}`)
}

export function onReconciled(
  turn: Turn,
  from: SiteName,
  sid: Sid,
  { side }: StatementOf<'reconcile'>,
): void {
  if (side === 'offer') onOffer(turn, from, sid)
  if (side === 'agree') agreed(turn, from)
}

function agreed(turn: Turn, peer: SiteName): void {
  count(turn, 'reconciled')
  const position = positionOf(turn, peer)
  turn.view.put('reconciles', peer, {
    epochMs: turn.now,
    ...position,
    tries: 0,
    offeredEpochMs: 0,
    seenIssued: position.issued,
    seenReceived: position.received,
  })
  setTimer(turn, `reconcile/${peer}`, undefined)
}

/** [RECONCILE-4] Ends credit holds that no longer have a tranche. */
function endOrphanedHolds(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  for (const hold of view.where('ledgerHolds', isOpen)) {
    if (hold.host !== self.site || hold.home !== peer) continue
    const tranche = view.get('hostTranches', trancheIdOf(hold.sid))
    const isFollowed =
      (tranche?.hold === hold.sid && tranche.phase !== 'settled') ||
      view.get('holdChecks', hold.sid) !== undefined
    if (!isFollowed && endUnusedHold(turn, hold.sid, 'the hold has no tranche')) {
      count(turn, 'holds_left_answered')
    }
  }
}
