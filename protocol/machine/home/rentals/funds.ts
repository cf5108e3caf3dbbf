// Explains which limit does not cover the cost of a rental. A rental never waits for funds.

import { formatCredits, type Microcredits } from '../../../base/units.ts'
import { freeOf } from '../../../rules/ledger/tables.ts'
import type { ConstrainedJob } from '../../model/current-job.ts'
import type { Turn } from '../../model/turn.ts'
import { grantFor } from '../records.ts'
import { allowanceFor } from '../users/allowances.ts'
import { budgetName, tokenBalance } from '../users/token-budgets.ts'

export interface Unaffordable {
  /** `budget` is the job's own; `funds` is an allowance, a token's budget or an allocation. */
  readonly limit: 'budget' | 'funds'
  readonly detail: string
}

/** Returns the lowest limit below the cost, or undefined if all limits cover it. */
export function whyUnaffordable(
  turn: Turn,
  document: ConstrainedJob,
  cost: Microcredits,
): Unaffordable | undefined {
  const allowance = allowanceFor(turn, document)
  const token = tokenBalance(turn.view, document.key)
  const grant = grantFor(turn, document)
  const funds = [
    allowance && {
      name: `the allocation of ${allowance.payer.name}`,
      left: allowance.standing.left,
    },
    token && { name: budgetName(token.token), left: token.left },
    grant && { name: 'the site allocation', left: freeOf(grant) },
  ]
  const [lowest] = funds
    .flatMap((one) =>
      one?.left !== undefined && one.left < cost ? { ...one, left: one.left } : [],
    )
    .sort((a, b) => Number(a.left - b.left))
  const costs = `the rental costs up to ${formatCredits(cost)}`
  if (lowest) {
    const detail = `${costs}, but ${lowest.name} has ${formatCredits(lowest.left)} left`
    return { limit: 'funds', detail }
  }
  if (cost <= document.budget) return undefined
  return {
    limit: 'budget',
    detail: `${costs}, but its budget is ${formatCredits(document.budget)}`,
  }
}
