// Determines whether a job's credit, allocation, allowance and budget can pay a site for one task.

import { formatCredits } from '../../base/units.ts'
import { allocationNamed, slicedProject } from '../../rules/jobs/users/allowance.ts'
import type { Obstacle } from '../../rules/jobs/wait-reason.ts'
import { balanceOf, creditLimit } from '../../rules/ledger/ledger.ts'
import type { Candidate } from '../../rules/market/announce.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { grantFor } from './records.ts'
import { allowanceObstacle } from './users/allowances.ts'

/** Credit holds of running tasks count as available, because most of a hold is usually released. */
export function costObstacle(
  turn: Turn,
  document: ConstrainedJob,
  job: Job | undefined,
  candidate: Candidate,
): Obstacle | undefined {
  const spent = job?.spent ?? 0n
  const {
    taskCap,
    offer: { site },
  } = candidate
  const needs = `needs up to ${formatCredits(taskCap)} for one task at ${site}`
  const less = 'request less walltime or fewer cores'
  const payable = payableAt(turn, document, candidate)
  if (payable !== undefined && payable < taskCap) {
    const allocation = allocationNamed(turn.self.people, document)
    const has = formatCredits(payable > 0n ? payable : 0n)
    // [STANDING-1] A host issues no credit statement to a site that it has not approved.
    const isPartner = turn.view.get('ledgerCredits', `${site}>${turn.self.site}`) !== undefined
    return allocation === undefined
      ? {
          reason: 'credit',
          detail: `${needs}, where this site has ${has} of credit`,
          advice: isPartner
            ? `${less}, or ask your administrator to obtain more credit from ${site}`
            : `the administrator of ${site} must approve this site and grant it credit`,
        }
      : {
          reason: 'allowance',
          detail: `${needs}; ${allocation} has ${has}`,
          advice: `${less}, or ask your administrator for a larger allocation`,
        }
  }
  const budget = document.budget - spent
  if (taskCap <= budget) return allowanceObstacle(turn, document, taskCap)
  const enough = (spent + taskCap + 999_999n) / 1_000_000n
  const how = job ? `(gridnode job alter ${job.id} --budget ${enough})` : `to ${enough} cr`
  return {
    reason: 'budget',
    detail: `${needs}; its budget ${spent > 0n ? 'has only' : 'is'} ${formatCredits(budget)}`,
    advice: `raise the budget ${how}, or ${less}`,
  }
}

/**
 * Returns the maximum that the job could pay a host, or undefined if unlimited or not yet known.
 */
function payableAt(
  turn: Turn,
  document: ConstrainedJob,
  { offer: { site }, creditLeft, apart }: Candidate,
): bigint | undefined {
  const { view, self } = turn
  if (creditLeft === undefined || apart !== undefined) return undefined
  const project = slicedProject(self.people, document)
  if (project !== undefined) return view.get('projects', project)?.most
  if (document.allocation !== undefined) {
    const grant = grantFor(turn, document)
    return grant ? grant.amount - grant.spent : 0n
  }
  if (creditLeft === 0n && !view.get('heardPeers', site)) return undefined
  const withoutHolds = creditLimit(view, site, self.site) + balanceOf(view, self.site, site)
  return withoutHolds > creditLeft ? withoutHolds : creditLeft
}
