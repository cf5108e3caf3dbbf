// Determines the prices of a bid by category, with the GPUs separate from the cores.

import type { Bid } from '../../../rules/market/bid.ts'
import { currentPriceOf } from '../../../rules/market/offer.ts'
import { bidPricesOf, type BidPrices } from '../../../rules/market/price-limits.ts'
import { pricedTask } from '../../../rules/market/prices.ts'
import type { ConstrainedJob } from '../../model/current-job.ts'
import type { OwnPrice } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'

/** Returns undefined for the home's own bid, unless `own` gives its price. */
export function contractPrices(
  { view, self, now }: Turn,
  document: ConstrainedJob,
  bid: Bid,
  own?: OwnPrice,
): BidPrices | undefined {
  const rates = bid.host === self.site ? own?.rates : view.get('ledgerTariffs', bid.tariff)
  if (!rates) return undefined
  const task = pricedTask(self.site, document)
  const offer = view.get('offers', bid.host)?.offer
  // Without the site's price list, the entire price is attributed to the cores.
  const row = offer && task.gpus > 0 ? currentPriceOf(offer, task, now).row : undefined
  const metered = { ...task, cores: bid.allocated?.cores ?? task.cores }
  return bidPricesOf(rates, own?.factorPermille ?? bid.factor_permille, row, metered)
}
