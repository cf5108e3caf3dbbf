// Scores a home's payment history from the local ledger, as input for the site's pricing program.

import type { SiteName } from '../../base/ids.ts'
import { microcredits } from '../../base/units.ts'
import { directionKey, type HoldRecord } from '../../rules/ledger/tables.ts'
import { holdWeightMax, scoreOf, weighByAge } from '../../rules/market/reputation.ts'
import type { Turn } from '../model/turn.ts'

/** The score of a longer history than this is reused for `scoreValidMs`. */
const rescoredHoldsMax = 200
const scoreValidMs = 60_000

const homeAndHostOf = ({ home, host }: HoldRecord): string => directionKey(home, host)

/**
 * Returns 0 to 1,000, or 500 for an unknown home. Accepted claims raise the score; claims neither
 * accepted nor disputed in time lower it.
 */
export function payerReputationOf(turn: Turn, home: SiteName): number {
  const { view, self, now } = turn
  const known = view.get('payerScores', home)
  if (known && Math.abs(now - known.epochMs) < scoreValidMs) return known.score
  const holds = view.having('ledgerHolds', homeAndHostOf, directionKey(home, self.site))
  let [kept, failed] = [0n, 0n]
  for (const [, hold] of holds) {
    const ageMs = Math.max(0, now - hold.claimedEpochMs)
    if (hold.state === 'done') kept += weighByAge(bounded(hold.accepted), ageMs)
    else if (isOverdue(turn, hold)) failed += weighByAge(bounded(hold.asks - hold.accepted), ageMs)
  }
  const score = scoreOf({ kept: microcredits(kept), failed: microcredits(failed) })
  if (holds.length > rescoredHoldsMax) view.put('payerScores', home, { epochMs: now, score })
  return score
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
