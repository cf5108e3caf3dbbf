// Reprices the bids of a quote for a job that starts later. A bid is valid only now, so the price
// comes from the site's price list for that hour at full load, which is an upper limit.

import type { SiteName } from '../../../base/ids.ts'
import type { Microcredits } from '../../../base/units.ts'
import { perRequestedCore } from '../../../rules/market/allocation-unit.ts'
import { completionSeconds } from '../../../rules/market/award.ts'
import type { Bid } from '../../../rules/market/bid.ts'
import { pricesOf } from '../../../rules/market/offer.ts'
import { bidPricesOf, tooExpensive } from '../../../rules/market/price-limits.ts'
import { pricedTask, ratesFor, rowFor, type PriceRow } from '../../../rules/market/prices.ts'
import { unknownWaitSeconds } from '../../../rules/market/queue-wait.ts'
import type { ConstrainedJob } from '../../model/current-job.ts'
import type { Turn } from '../../model/turn.ts'
import type { BidEntry } from './bid-entry.ts'
import { ownTaskCap } from './local-price.ts'
import { taskCapOf } from './task-cap.ts'

/**
 * [QUOTE-7] Returns the entry as it would be at `atBegin.now`.
 *
 * @param waitSeconds time from the bid until then
 */
export function entryAtBegin(
  atBegin: Turn,
  document: ConstrainedJob,
  entry: BidEntry,
  waitSeconds: number,
): BidEntry {
  const { self } = atBegin
  const { queue_seconds: seconds } = entry.bid
  const left = seconds < unknownWaitSeconds ? Math.max(0, seconds - waitSeconds) : seconds
  const bid = { ...entry.bid, queue_seconds: left }
  const task = pricedTask(self.site, document)
  const row = bid.host === self.site ? undefined : rowAt(atBegin, document, bid.host)
  // The load at that time is unknown, so only the idle price rules a site out.
  const detail =
    row &&
    document.at_most &&
    tooExpensive(
      document.at_most,
      perRequestedCore(bidPricesOf(ratesFor(row, task), 1_000, row, task), {
        cores: task.cores,
        allocated: bid.allocated,
      }),
    )
  return {
    ...entry,
    bid,
    taskCap: capAtBegin(atBegin, document, bid) ?? entry.taskCap,
    completionSeconds: completionSeconds(bid, document.walltime_seconds, entry.transfer),
    ...(detail !== undefined && { leftOut: { reason: 'too_dear', detail } }),
  }
}

/**
 * Returns the maximum cost of one task at that time, or undefined if the site's offer is unknown.
 */
export function capAtBegin(
  atBegin: Turn,
  document: ConstrainedJob,
  { host: site, allocated }: Bid,
): Microcredits | undefined {
  if (site === atBegin.self.site) return ownTaskCap(atBegin, document, allocated)
  const row = rowAt(atBegin, document, site)
  const task = pricedTask(atBegin.self.site, document)
  const metered = { ...task, cores: allocated?.cores ?? task.cores }
  return row && taskCapOf(document, ratesFor(row, metered), row.factor_permille_max, allocated)
}

function rowAt(
  { view, self, now }: Turn,
  document: ConstrainedJob,
  site: SiteName,
): PriceRow | undefined {
  const offer = view.get('offers', site)?.offer
  return offer && rowFor(pricesOf(offer), pricedTask(self.site, document), now)
}
