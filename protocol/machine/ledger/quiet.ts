// Detects when two sites have exchanged no statements for 30 s, so that they can reconcile their
// ledgers.

import type { SiteName } from '../../base/ids.ts'
import { lastIssued, nextExpected } from '../../rules/ledger/ledger.ts'
import type { ReconcileRecord } from '../model/trust-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'

export const quietMs = 30_000

/** Returns the latest sequence numbers in both directions. */
export function positionOf({ view, self }: Turn, peer: SiteName) {
  return {
    issued: lastIssued(view, self.site, peer),
    received: nextExpected(view, peer, self.site) - 1,
  }
}

export function reconcileRecord(turn: Turn, peer: SiteName): ReconcileRecord {
  return (
    turn.view.get('reconciles', peer) ?? {
      epochMs: 0,
      issued: 0,
      received: 0,
      tries: 0,
      offeredEpochMs: 0,
      seenIssued: 0,
      seenReceived: 0,
    }
  )
}

/** Schedules an idle check after a statement was exchanged with the peer. */
export function scheduleReconcile(turn: Turn, peer: SiteName): void {
  const isPlanned = turn.view.get('timers', `reconcile/${peer}`) !== undefined
  if (!isPlanned) checkQuietAgain(turn, peer, quietMs)
}

export function checkQuietAgain(turn: Turn, peer: SiteName, inMs: number): void {
  const { issued, received } = positionOf(turn, peer)
  const record = reconcileRecord(turn, peer)
  turn.view.put('reconciles', peer, { ...record, seenIssued: issued, seenReceived: received })
  setTimer(turn, `reconcile/${peer}`, turn.now + inMs)
}
