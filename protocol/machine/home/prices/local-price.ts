// Prices the jobs that local users run at their home, if the site is configured to charge them a
// fraction of its list prices [ALLOW-4].

import { zeroMicrocredits, type Microcredits } from '../../../base/units.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { allocationNamed } from '../../../rules/jobs/users/allowance.ts'
import type { Allocated } from '../../../rules/market/allocation-unit.ts'
import { currentPriceOf } from '../../../rules/market/offer.ts'
import { pricedTask, ratesFor } from '../../../rules/market/prices.ts'
import type { OwnPrice } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { taskCapOf } from './task-cap.ts'

type Reader = Pick<Turn, 'view' | 'self' | 'now'>

/**
 * Returns undefined for free work, including work on an allocation: a site cannot owe itself
 * [SLICE-4].
 */
export function ownPrice(
  { view, self, now }: Reader,
  document: JobDocument,
  allocated?: Allocated,
): OwnPrice | undefined {
  const factorPermille = self.people?.ownWorkPermille ?? 0
  const offer = view.get('offers', self.site)?.offer
  const isGranted = allocationNamed(self.people, document) !== undefined
  if (factorPermille === 0 || isGranted || !offer) return undefined
  const task = pricedTask(self.site, document)
  const { row } = currentPriceOf(offer, task, now)
  return {
    rates: ratesFor(row, { ...task, cores: allocated?.cores ?? task.cores }),
    factorPermille,
  }
}

/** Returns the maximum cost of one task at the home. */
export function ownTaskCap(
  turn: Reader,
  document: JobDocument,
  allocated?: Allocated,
): Microcredits {
  const own = ownPrice(turn, document, allocated)
  return own ? taskCapOf(document, own.rates, own.factorPermille, allocated) : zeroMicrocredits
}
