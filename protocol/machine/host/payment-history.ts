// Scores a home's payment history from the local ledger, as input for the site's pricing program.

import type { SiteName } from '../../base/ids.ts'
import { microcredits } from '../../base/units.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import { holdWeightMax, scoreOf, weighByAge } from '../../rules/market/reputation.ts'
import type { Turn } from '../model/turn.ts'

/**
 * Returns 0 to 1,000, or 500 for an unknown home. Accepted claims raise the score; claims neither
 * accepted nor disputed in time lower it.
 */
export function payerReputationOf(turn: Turn, home: SiteName): number {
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
