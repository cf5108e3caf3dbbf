// Computes which sites would have won the tasks of a round under other policies, given the same
// bids.

import type { Microcredits } from '../../../protocol/base/units.ts'
import type { Auction } from '../../../protocol/machine/model/home-records.ts'
import type { Policy } from '../../../protocol/rules/jobs/job.ts'
import { allot, rankBids, type RankedBid } from '../../../protocol/rules/market/award.ts'

const policies: readonly Policy[] = ['balanced', 'cheapest', 'soonest']

interface OtherPolicy {
  readonly policy: string
  readonly sites: readonly { readonly site: string; readonly tasks: number }[]
}

/** Omits the policies that would have produced the same award. */
export function otherPolicies(
  { entries }: Pick<Auction, 'entries'>,
  policy: Policy,
): readonly OtherPolicy[] {
  const bids: RankedBid[] = []
  let tasks = 0
  for (const entry of Object.values(entries)) {
    if (entry.kind !== 'bid' || entry.leftOut) continue
    // The schedulers decide where such a task runs, whatever the ranking.
    if (entry.copies) return []
    tasks += entry.awarded
    bids.push({ ...entry, rank: 0n, affordable: Infinity })
  }
  // The number of tasks awarded in the round is known to be within the budget, so no limit is
  // applied.
  const by = (one: Policy) =>
    allot(rankBids(one, bids), tasks, (10n ** 18n) as Microcredits, one).map(
      ({ host: site, tasks: count }) => ({ site, tasks: count }),
    )
  const text = (sites: OtherPolicy['sites']): string =>
    sites
      .map(({ site, tasks: count }) => `${site} ${count}`)
      .toSorted()
      .join()
  const own = text(by(policy))
  return policies
    .filter((one) => one !== policy)
    .map((one) => ({ policy: one, sites: by(one) }))
    .filter(({ sites }) => text(sites) !== own)
}
