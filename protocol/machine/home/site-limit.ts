// Enforces a job's limit on the number of sites: counts the sites in use and selects the bidders
// that may be added.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { rangesSize } from '../../base/ranges.ts'
import type { RankedBid } from '../../rules/market/award.ts'
import { bestPlan, plansFor } from '../../rules/market/plans.ts'
import type { Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { planConstraint } from './planning.ts'
import { budgetLeft, documentOf, openContracts } from './records.ts'

/** Returns the sites that accept the job's tasks or still have unfinished ones. */
function sitesOf(turn: Turn, job: Job): ReadonlySet<SiteName> {
  return new Set(
    job.contracts.flatMap((id) => {
      const contract = turn.view.get('homeContracts', id)
      return contract && (contract.open || contract.outstanding > 0) ? [contract.host] : []
    }),
  )
}

/** Returns whether the site limit is reached and the sites in use still accept tasks. */
export function hasAllSites(turn: Turn, job: Job): boolean {
  const { sites_max: limit = 0 } = documentOf(turn, job.id)
  return limit > 0 && openContracts(turn, job).length > 0 && sitesOf(turn, job).size >= limit
}

/**
 * [AWARD-8] Returns the bids that may receive tasks: those of sites already in use, and those in
 * the best plan for the pending tasks within the site limit.
 */
export function withinSiteLimit(
  turn: Turn,
  job: Job,
  ranked: readonly RankedBid[],
): readonly RankedBid[] {
  const document = documentOf(turn, job.id)
  const { sites_max: limit = 0, policy } = document
  if (limit === 0) return ranked
  const here = sitesOf(turn, job)
  const newSites = ranked.filter(({ bid }) => !here.has(bid.host))
  // As always, a free slot at any site ranks above a queue position [AWARD-3].
  const free = newSites.filter(({ bid }) => bid.slots > 0)
  const others = free.length > 0 ? free : newSites
  const left = Math.max(0, limit - here.size)
  if (newSites.length <= left) return ranked
  const constraint = planConstraint(turn, document, {
    tasks: rangesSize(job.waiting),
    budget: budgetLeft(turn, job),
  })
  // A gossiped call may return hundreds of bids.
  const best = others.slice(0, limits.shortlistSites)
  const plans = left === 0 ? [] : plansFor(best, { ...constraint, sitesMax: left })
  // If no plan covers all tasks, use the best-ranked sites.
  const joining =
    bestPlan(policy, plans)?.shares.map(({ host }) => host) ??
    others.slice(0, left).map(({ bid }) => bid.host)
  return ranked.filter(({ bid }) => here.has(bid.host) || joining.includes(bid.host))
}
