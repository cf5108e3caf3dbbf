// Computes the outcome of a round's bids under other policies: the winning sites, the price and the
// completion time.

import type { WhyResponse } from '../../../../../protocol/api/jobs.ts'

type Round = WhyResponse['rounds'][number]

export interface PolicyRow {
  readonly policy: string
  readonly isOwn: boolean
  readonly sites: readonly { readonly site: string; readonly tasks: number }[]
  /** Maximum cost of all tasks, in microcredits; absent if a bid has no price. */
  readonly price?: string
  readonly seconds?: number
}

/**
 * Returns one row per policy, the job's own first, or none if all policies give the same result.
 */
export function policyRows({ policy, rows, otherPolicies = [] }: Round): readonly PolicyRow[] {
  if (otherPolicies.length === 0) return []
  const own = rows
    .filter(({ awardedTasks = 0 }) => awardedTasks > 0)
    .map(({ site, awardedTasks = 0 }) => ({ site, tasks: awardedTasks }))
  return [{ policy, sites: own }, ...otherPolicies].map((one, index) => {
    const bids = one.sites.map(({ site, tasks }) => ({
      tasks,
      bid: rows.find((row) => row.site === site),
    }))
    const prices = bids.map(({ tasks, bid }) =>
      bid?.taskPrice === undefined ? undefined : BigInt(bid.taskPrice) * BigInt(tasks),
    )
    const times = bids.map(({ bid }) => bid?.completionInSeconds)
    return {
      policy: one.policy,
      isOwn: index === 0,
      sites: one.sites,
      ...(!prices.includes(undefined) && {
        price: String(prices.reduce<bigint>((sum, price) => sum + price!, 0n)),
      }),
      ...(!times.includes(undefined) && { seconds: Math.max(0, ...times.map((time) => time!)) }),
    }
  })
}
