// Prices what this site's own people run at home, where the config asks them for a part of its
// prices [ALLOW-4].

import { zeroMicrocredits, type Microcredits } from '../../../base/units.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { allocationNamed } from '../../../rules/jobs/users/allowance.ts'
import { askedPrice } from '../../../rules/market/offer.ts'
import { pricedTask } from '../../../rules/market/prices.ts'
import type { OwnPrice } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { taskCapOf } from './task-cap.ts'

/** Undefined: it is free. What an allocation pays is: a site cannot owe itself [SLICE-4]. */
export function ownPrice({ view, self, now }: Turn, document: JobDocument): OwnPrice | undefined {
  const factorPermille = self.people?.ownWorkPermille ?? 0
  const offer = view.get('offers', self.site)?.offer
  const isGranted = allocationNamed(self.people, document) !== undefined
  if (factorPermille === 0 || isGranted || !offer) return undefined
  return { rates: askedPrice(offer, pricedTask(self.site, document), now).rates, factorPermille }
}

/** The most that one task can cost at home. */
export function ownTaskCap(turn: Turn, document: JobDocument): Microcredits {
  const own = ownPrice(turn, document)
  return own ? taskCapOf(document, own.rates, own.factorPermille) : zeroMicrocredits
}
