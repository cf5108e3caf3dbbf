// Computes how a home has paid this site, from this site's own ledger, for the site's own program
// for prices.

import type { SiteName } from '../../base/ids.ts'
import { microcredits } from '../../base/units.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import { holdWeightMax, scoreOf, weighByAge } from '../../rules/market/reputation.ts'
import type { Turn } from '../model/turn.ts'

/**
 * 0 to 1,000; 500 for an unknown home. What it has accepted counts for it; what it has neither
 * accepted nor disputed in time, against it.
 */
export function payerStandingOf(turn: Turn, home: SiteName): number {
  const { view, self, now } = turn
  let [kept, failed] = [0n, 0n]
  for (const [, hold] of view.entries('ledgerHolds')) {
    if (hold.home !== home || hold.host !== self.site) continue
    const ageMs = Math.max(0, now - hold.claimedEpochMs)
    if (hold.state === 'done') kept += weighByAge(bounded(hold.accepted), ageMs)
    else if (isOverdue(turn, hold)) failed += weighByAge(bounded(hold.asks - hold.accepted), ageMs)
  }
  return scoreOf({ kept: microcredits(kept), failed: microcredits(failed) })
}

function isOverdue({ view, now }: Turn, hold: HoldRecord): boolean {
  if (hold.state !== 'held' || hold.claimedFinal === 0 || hold.disputed !== '') return false
  const terms = view.get('ledgerContracts', hold.contract)?.terms
  return terms !== undefined && now > hold.claimedEpochMs + terms.accept_s * 1000
}

function bounded(value: bigint): bigint {
  if (value < 0n) return 0n
  return value < holdWeightMax ? value : holdWeightMax
}
