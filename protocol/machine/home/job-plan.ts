// Places a job as a whole: its first round finds a plan for all tasks that the budget covers, or
// the job ends before anything has run. Afterwards no site gets more than the plan allows, so that
// the budget covers the last task, too.

import { rangesSize } from '../../base/ranges.ts'
import { formatCredits, formatDuration, microcredits, microcreditsMax } from '../../base/units.ts'
import {
  bestPlan,
  plansFor,
  roomInPlan,
  type Plan,
  type PlannedSite,
  type Share,
} from '../../rules/market/plans.ts'
import type { HomeContract, Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { planBids, planConstraint } from './planning.ts'
import { budgetLeft, closeContract, documentOf, openContracts, runningAuction } from './records.ts'
import type { Entries } from './shortlist.ts'

/** Whether a plan for all tasks is still to be found. */
export function wantsPlan(turn: Turn, job: Job): boolean {
  return (documentOf(turn, job.id).whole ?? 0) > 0 && job.contracts.length === 0
}

/** [QUOTE-6] The soonest plan that the budget covers: how many tasks each site gets in all. */
export function wholePlan(turn: Turn, job: Job, entries: Readonly<Entries>): readonly Share[] {
  return bestPlan('soonest', plansOf(turn, job, entries))?.shares ?? []
}

function plansOf(
  turn: Turn,
  job: Job,
  entries: Readonly<Entries>,
  { isBound = true } = {},
): Plan[] {
  const document = documentOf(turn, job.id)
  // The owner has chosen already: no rank counts.
  const bids = planBids(turn, document, entries).map((bid) => ({ ...bid, rank: 0n }))
  const budget = isBound ? budgetLeft(turn, job) : microcredits(microcreditsMax)
  const constraint = planConstraint(turn, document, { tasks: rangesSize(job.waiting), budget })
  const { deadlineSeconds: _, ...unbound } = constraint
  return plansFor(bids, isBound ? constraint : unbound)
}

/** Why the job ends without having run; undefined: it goes on. */
export function whyNotWhole(turn: Turn, job: Job): string | undefined {
  const isOver = job.round > 0 && wantsPlan(turn, job) && !runningAuction(turn, job)
  return isOver ? `${job.note}; nothing ran, nothing is charged` : undefined
}

/** What a round with bids says that has found no plan. */
export function noPlanNote(turn: Turn, job: Job, entries: Readonly<Entries>): string {
  const plans = plansOf(turn, job, entries, { isBound: false })
  const soonest = bestPlan('soonest', plans)
  const size = rangesSize(job.waiting)
  const tasks = size === 1 ? 'its task' : `its ${size} tasks`
  if (!soonest) return `the sites that bid cannot take ${tasks} together`
  const { cost, doneSeconds } = soonest
  return (
    `no plan for ${tasks} is as cheap and as soon as it was; the soonest costs at most ` +
    `${formatCredits(cost)} and takes ${formatDuration(doneSeconds)}`
  )
}

function plannedSites(contracts: readonly HomeContract[]): PlannedSite[] {
  return contracts.flatMap(({ taskCap, planned, committed }) =>
    planned === undefined ? [] : [{ taskCap, planned, given: committed }],
  )
}

/** How many more tasks the plan allows a host; without a plan there is no bound. */
export function leftInPlan(turn: Turn, job: Job, contract: HomeContract): number {
  return contract.planned === undefined
    ? Infinity
    : roomInPlan(plannedSites(openContracts(turn, job)), contract)
}

/** Whether all open contracts are those of a plan, which still has room for the waiting tasks. */
export function followsPlan(turn: Turn, job: Job): boolean {
  return plannedSites(openContracts(turn, job)).some(({ planned, given }) => planned > given)
}

/**
 * Tasks wait although the plan was given out: a host has returned them. They are auctioned like
 * those of any other job.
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
