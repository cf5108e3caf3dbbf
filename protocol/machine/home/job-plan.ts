// Implements all-or-nothing placement: either the first round finds a plan for all tasks within the
// budget, or the job ends before anything has run. No site then receives more tasks than planned,
// so that the budget also covers the last task.

import { rangesSize } from '../../base/ranges.ts'
import { formatCredits, formatDuration, microcredits, microcreditsMax } from '../../base/units.ts'
import {
  bestPlan,
  capacityInPlan,
  plansFor,
  type Plan,
  type PlannedSite,
  type Share,
} from '../../rules/market/plans.ts'
import { unknownWaitSeconds } from '../../rules/market/queue-wait.ts'
import type { HomeContract, Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { planBids, planConstraint } from './planning.ts'
import { budgetLeft, closeContract, documentOf, openContracts, runningAuction } from './records.ts'
import type { Entries } from './shortlist.ts'

/** Returns whether the job still needs a plan for all of its tasks. */
export function wantsPlan(turn: Turn, job: Job): boolean {
  return (documentOf(turn, job.id).whole ?? 0) > 0 && job.contracts.length === 0
}

/** [QUOTE-6] Returns the number of tasks per site in the fastest plan within the budget. */
export function completePlan(turn: Turn, job: Job, entries: Readonly<Entries>): readonly Share[] {
  return bestPlan('soonest', plansOf(turn, job, entries))?.shares ?? []
}

function plansOf(
  turn: Turn,
  job: Job,
  entries: Readonly<Entries>,
  { isBound = true } = {},
): Plan[] {
  const document = documentOf(turn, job.id)
  // The owner has already chosen, so ranks are ignored.
  const bids = planBids(turn, document, entries).map((bid) => ({ ...bid, rank: 0n }))
  const budget = isBound ? budgetLeft(turn, job) : microcredits(microcreditsMax)
  const constraint = planConstraint(turn, document, { tasks: rangesSize(job.waiting), budget })
  const { deadlineSeconds: _, ...unbound } = constraint
  return plansFor(bids, isBound ? constraint : unbound)
}

/** Returns why the job ends without having run, or undefined if it continues. */
export function whyNoPlan(turn: Turn, job: Job): string | undefined {
  const isOver = job.round > 0 && wantsPlan(turn, job) && !runningAuction(turn, job)
  return isOver ? `${job.note}; no tasks ran and nothing was charged` : undefined
}

/** Returns the job note for a round that received bids but found no plan. */
export function noPlanNote(turn: Turn, job: Job, entries: Readonly<Entries>): string {
  const plans = plansOf(turn, job, entries, { isBound: false })
  const soonest = bestPlan('soonest', plans)
  const size = rangesSize(job.waiting)
  const tasks = size === 1 ? 'the task' : `all ${size} tasks`
  if (!soonest) return `the bidding sites combined cannot run ${tasks}`
  const { cost, doneSeconds } = soonest
  const time = doneSeconds < unknownWaitSeconds ? formatDuration(doneSeconds) : 'an unknown time'
  return (
    `no plan for ${tasks} meets the quoted cost and time; the fastest costs at most ` +
    `${formatCredits(cost)} and takes ${time}`
  )
}

function plannedSites(contracts: readonly HomeContract[]): PlannedSite[] {
  return contracts.flatMap(({ taskCap, planned, committed }) =>
    planned === undefined ? [] : [{ taskCap, planned, given: committed }],
  )
}

/** Returns how many more tasks the plan allows at a host, or Infinity without a plan. */
export function leftInPlan(turn: Turn, job: Job, contract: HomeContract): number {
  return contract.planned === undefined
    ? Infinity
    : capacityInPlan(plannedSites(openContracts(turn, job)), contract)
}

/** Returns whether an open contract belongs to a plan and still has planned tasks to receive. */
export function followsPlan(turn: Turn, job: Job): boolean {
  return plannedSites(openContracts(turn, job)).some(({ planned, given }) => planned > given)
}

/**
 * Abandons a fully assigned plan. Tasks that are still pending were returned by a host, and are
 * auctioned like those of any other job.
 */
export function leavePlan(turn: Turn, job: Job): void {
  const contracts = openContracts(turn, job)
  const sites = plannedSites(contracts)
  const left = sites.reduce((sum, { planned, given }) => sum + planned - given, 0)
  if (sites.length === 0 || left > 0) return
  for (const contract of contracts) {
    if (contract.planned !== undefined) closeContract(turn, contract)
  }
}
