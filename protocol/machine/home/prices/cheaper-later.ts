// Uses the price lists of sites to determine whether a job would be much cheaper later in the day.

import type { SiteName } from '../../../base/ids.ts'
import { clampMicrocredits, dayMs, type Microcredits } from '../../../base/units.ts'
import { pricesOf } from '../../../rules/market/offer.ts'
import { pricedTask, priceEnds, ratesFor, rowFor } from '../../../rules/market/prices.ts'
import type { ConstrainedJob } from '../../model/current-job.ts'
import type { Quoted } from '../../model/quote-records.ts'
import type { Turn } from '../../model/turn.ts'
import { taskCapOf } from './task-cap.ts'

/** Maximum number of price changes examined per day. */
const changesMax = 32

/**
 * Returns the cheapest site and time in the next 24 hours, if the tasks would then cost at least
 * 25% less than `cost`. This is the list price of an idle site, not a bid. High load may end
 * sooner, so the list price itself must be lower then than it is now.
 */
export function cheaperLater(
  { view, self, now }: Turn,
  document: ConstrainedJob,
  {
    tasks,
    cost,
    sites,
  }: {
    readonly tasks: number
    readonly cost: Microcredits
    readonly sites: readonly SiteName[]
  },
): Quoted['later'] {
  let best: Quoted['later']
  const task = pricedTask(self.site, document)
  const latest = Math.min(now + dayMs, document.deadline_ms || Infinity)
  for (const site of sites) {
    const offer = view.get('offers', site)?.offer
    if (!offer || site === self.site) continue
    const prices = pricesOf(offer)
    const capAt = (at: number): Microcredits =>
      taskCapOf(document, ratesFor(rowFor(prices, task, at), task), 1_000)
    const today = capAt(now)
    let at: number | undefined = now
    for (let change = 0; change < changesMax; change++) {
      at = priceEnds(prices, task, at)
      if (at === undefined || at > latest) break
      const each = capAt(at)
      const all = clampMicrocredits(each * BigInt(tasks))
      if (each < today && all * 4n <= cost * 3n && (!best || all < best.cost)) {
        best = { site, epochMs: at, cost: all }
      }
    }
  }
  return best
}
