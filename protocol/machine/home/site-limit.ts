// Keeps a job at few sites: counts where it is, and chooses the bidders that may join.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { rangesSize } from '../../base/ranges.ts'
import type { RankedBid } from '../../rules/market/award.ts'
import { bestPlan, plansFor } from '../../rules/market/plans.ts'
import type { Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { planConstraint } from './planning.ts'
import { budgetLeft, documentOf, openContracts } from './records.ts'

/** Sites that take its tasks, or have some that have not ended. */
function sitesOf(turn: Turn, job: Job): ReadonlySet<SiteName> {
  return new Set(
    job.contracts.flatMap((id) => {
      const contract = turn.view.get('homeContracts', id)
      return contract && (contract.open || contract.outstanding > 0) ? [contract.host] : []
    }),
  )
}

/** Whether no further site may join, and those where the job is still take tasks. */
export function hasAllSites(turn: Turn, job: Job): boolean {
  const { sites_max: most = 0 } = documentOf(turn, job.id)
  return most > 0 && openContracts(turn, job).length > 0 && sitesOf(turn, job).size >= most
}

/**
 * [AWARD-8] The bids that may get tasks: of sites where the job is, and of the best plan for the
 * waiting tasks with as many further sites as are allowed.
 */
export function ofFewSites(
  turn: Turn,
  job: Job,
  ranked: readonly RankedBid[],
): readonly RankedBid[] {
  const document = documentOf(turn, job.id)
  const { sites_max: most = 0, policy } = document
  if (most === 0) return ranked
  const here = sitesOf(turn, job)
  const unauthenticated = ranked.filter(({ bid }) => !here.has(bid.host))
  // As ever, a free slot anywhere comes before a place in a queue [AWARD-3].
  const free = unauthenticated.filter(({ bid }) => bid.slots > 0)
  const others = free.length > 0 ? free : unauthenticated
  const left = Math.max(0, most - here.size)
  if (unauthenticated.length <= left) return ranked
  const constraint = planConstraint(turn, document, {
    tasks: rangesSize(job.waiting),
    budget: budgetLeft(turn, job),
  })
  // A call by gossip may bring hundreds of bids.
  const best = others.slice(0, limits.shortlistSites)
  const plans = left === 0 ? [] : plansFor(best, { ...constraint, sitesMax: left })
  // No plan for all tasks: the best sites do what they can.
  const joining =
    bestPlan(policy, plans)?.shares.map(({ host }) => host) ??
    others.slice(0, left).map(({ bid }) => bid.host)
  return ranked.filter(({ bid }) => here.has(bid.host) || joining.includes(bid.host))
}
