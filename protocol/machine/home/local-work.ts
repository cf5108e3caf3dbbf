// Ends tranches at home. The site owes itself nothing, so what its own people pay for them stands
// in the books of usage alone, and in no statement [ALLOW-4].

import { zeroMicrocredits } from '../../base/units.ts'
import { price } from '../../rules/ledger/tariff.ts'
import { countOwnWork } from '../ledger/usage-months.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { freeReservation } from './tranches.ts'

/** A home that is its own host claims nothing: its people pay for the tasks that have ended. */
export function endOwnTranche(turn: Turn, tranche: HomeTranche): void {
  const own = turn.view.get('homeContracts', tranche.contract)?.ownPrice
  const worth = own ? price(own.rates, own.factorPermille, tranche.reported) : zeroMicrocredits
  const paid = worth < tranche.cap ? worth : tranche.cap
  if (paid > 0n) countOwnWork(turn, tranche.job, paid)
  freeReservation(turn, tranche, 'local', paid)
}
