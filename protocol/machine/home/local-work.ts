// Settles tranches that ran at the home. A site cannot owe itself, so charges to local users appear
// only in the usage records and never in a statement [ALLOW-4].

import { zeroMicrocredits } from '../../base/units.ts'
import { price } from '../../rules/ledger/tariff.ts'
import { countOwnWork } from '../ledger/usage-months.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { freeReservation } from './tranches.ts'

/** Charges local users for the finished tasks. A home that is its own host issues no claim. */
export function endOwnTranche(turn: Turn, tranche: HomeTranche): void {
  const own = turn.view.get('homeContracts', tranche.contract)?.ownPrice
  const worth = own ? price(own.rates, own.factorPermille, tranche.reported) : zeroMicrocredits
  const paid = worth < tranche.cap ? worth : tranche.cap
  if (paid > 0n) countOwnWork(turn, tranche.job, paid)
  freeReservation(turn, tranche, 'local', paid)
}
