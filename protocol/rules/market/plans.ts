// Combines bids into plans for an entire job: how many tasks each site runs, when all are finished,
// and the maximum cost. A plan is dominated, and can be filtered out, if another is at least as
// good in cost, time and number of sites.
//
// The model: a site runs as many tasks concurrently as it has slots, and each task uses its full
// walltime at the site's speed. A site without a free slot starts after its stated queue wait.
// The transfer of the inputs delays the start once per site [PLACE-3].

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { microcredits, type Microcredits } from '../../base/units.ts'
import { concurrentSitesMax } from '../jobs/constraints.ts'
import type { Policy } from '../jobs/job.ts'
import { knownStartSeconds, startSeconds as startOf, type RankedBid } from './award.ts'
import { unknownWaitSeconds } from './queue-wait.ts'

export interface PlanBid extends Omit<RankedBid, 'note'> {
  /** Time from now by which guest tasks must finish at the site; absent if unlimited. */
  readonly untilSeconds?: number | undefined
}

export interface PlanConstraint {
  readonly tasks: number
  readonly budget: Microcredits
  /** Maximum number of sites, from 1 to 3. */
  readonly sitesMax: number
  /** Maximum number of concurrent tasks; 0 means unlimited. */
  readonly tasksAtOnce?: number
  /** Time from now by which all tasks must finish; absent if there is no deadline. */
  readonly deadlineSeconds?: number
}

export interface Share {
  readonly host: SiteName
  readonly tasks: number
}

export interface Plan {
  /** Sorted by site name. */
  readonly shares: readonly Share[]
  /** Latest start of the first task, in seconds from now. */
  readonly startSeconds: number
  /** Time until the last task finishes. Both times include `unknownWaitSeconds` for such a wait. */
  readonly doneSeconds: number
  /** Maximum cost of all tasks. */
  readonly cost: Microcredits
  /** The lowest value of the job's `rank` expression among the plan's sites. */
  readonly rank: bigint
}

export const planSitesMax = concurrentSitesMax

/** The capacity and price of one site for the job. */
interface Worker {
  readonly host: SiteName
  readonly waitSeconds: number
  readonly taskSeconds: number
  readonly lanes: number
  readonly taskCap: bigint
  readonly tasksMax: number
  readonly untilSeconds: number
  readonly rank: bigint
}

/**
 * [QUOTE-2] Returns the fastest plan for each set of bidders and, given a deadline, the cheapest
 * plan that meets it. The result is sorted by cost and includes dominated plans.
 */
export function plansFor(bids: readonly PlanBid[], constraint: PlanConstraint): Plan[] {
  // Sort by price, so that every subset is sorted too.
  const workers = bids
    .map(workerOf)
    .filter(({ lanes, tasksMax }) => lanes > 0 && tasksMax > 0)
    .sort(
      (a, b) =>
        sign(a.taskCap - b.taskCap) ||
        a.taskSeconds - b.taskSeconds ||
        compareBytes(a.host, b.host),
    )
  const plans: Plan[] = []
  for (const chosen of setsOf(workers, Math.min(planSitesMax, constraint.sitesMax))) {
    const set = withinLimit(chosen, constraint.tasksAtOnce ?? 0)
    const soonest = soonestPlan(set, constraint)
    if (!soonest) continue
    const { cost: budget } =
      constraint.deadlineSeconds === undefined
        ? soonest
        : planBy(set, constraint, constraint.deadlineSeconds)!
    const cheapest = budget < soonest.cost ? soonestPlan(set, { ...constraint, budget })! : soonest
    // If a site of the set gets no tasks, the plan of the smaller set applies.
    plans.push(...new Set([soonest, cheapest].filter(({ shares }) => shares.length === set.length)))
  }
  return plans.sort(comparePlans)
}

/** [QUOTE-3] Checks whether `other` is no worse in cost, time and site count, and better in one. */
export function isDominated(plan: Plan, other: Plan): boolean {
  const [more, later, wider] = differences(plan, other)
  return more >= 0 && later >= 0 && wider >= 0 && more + later + wider > 0
}

/** [QUOTE-3] Returns the plans that are not dominated, keeping the first of equivalent ones. */
export function undominated(plans: readonly Plan[]): Plan[] {
  return plans.filter(
    (plan, at) =>
      !plans.some(
        (other, otherIndex) =>
          isDominated(plan, other) ||
          (otherIndex < at && !differences(plan, other).some((one) => one !== 0)),
      ),
  )
}

const shownMax = 6

/**
 * [QUOTE-3] Orders all plans for display. At most six come first: `best`, whose index is returned,
 * and undominated plans, including the cheapest and the fastest.
 */
export function plansToShow(
  all: readonly Plan[],
  best: Plan | undefined,
): { readonly plans: readonly Plan[]; readonly shown: number; readonly best: number } {
  const front = undominated(all)
  const soonest = front.toSorted((a, b) => a.doneSeconds - b.doneSeconds)[0]
  const first = [best, front[0], soonest, ...front].filter((plan) => plan !== undefined)
  const chosen = new Set([...new Set(first)].slice(0, shownMax))
  const plans = [
    ...all.filter((plan) => chosen.has(plan)),
    ...all.filter((plan) => !chosen.has(plan)),
  ]
  return { plans, shown: chosen.size, best: best ? plans.indexOf(best) : -1 }
}

/**
 * Returns the plan with the sites that a regular award would select or, if there is none, the best
 * plan under the policy.
 */
export function planOfAward(
  policy: Policy,
  plans: readonly Plan[],
  awarded: readonly Share[],
): Plan | undefined {
  const names = (shares: readonly Share[]): string =>
    shares
      .map(({ host }) => host)
      .sort(compareBytes)
      .join(' ')
  return plans.find(({ shares }) => names(shares) === names(awarded)) ?? bestPlan(policy, plans)
}

/** Returns the best plan under the job's policy. */
export function bestPlan(policy: Policy, plans: readonly Plan[]): Plan | undefined {
  const score = ({ cost, doneSeconds }: Plan): bigint =>
    policy === 'cheapest'
      ? cost
      : policy === 'soonest'
        ? BigInt(doneSeconds)
        : // As with single bids [AWARD-1].
          (cost + 1n) * BigInt(doneSeconds + 1)
  return plans.toSorted(
    (a, b) => sign(b.rank - a.rank) || sign(score(a) - score(b)) || comparePlans(a, b),
  )[0]
}

/** A site of a plan, while its tasks are being placed. */
export interface PlannedSite {
  readonly taskCap: Microcredits
  /** Number of tasks planned for the site, and number placed so far. */
  readonly planned: number
  readonly given: number
}

/**
 * [QUOTE-6] Returns how many more tasks a site may get without exceeding the plan's cost. A site
 * may take over tasks from more expensive sites, but not from cheaper ones.
 */
export function capacityInPlan(
  sites: readonly PlannedSite[],
  { taskCap: cap }: Pick<PlannedSite, 'taskCap'>,
): number {
  const leftFrom = (min: Microcredits): number =>
    sites.reduce(
      (sum, { taskCap, planned, given }) => (taskCap < min ? sum : sum + planned - given),
      0,
    )
  const capacities = sites
    .filter(({ taskCap }) => taskCap <= cap)
    .map(({ taskCap }) => leftFrom(taskCap))
  return Math.max(0, Math.min(...capacities))
}

/** Sorts by cost, then completion time, then number of sites, then site names. */
function comparePlans(left: Plan, right: Plan): number {
  const [more, later, wider] = differences(left, right)
  const names = ({ shares }: Plan): string => shares.map(({ host }) => host).join(' ')
  return more || later || wider || compareBytes(names(left), names(right))
}

function differences(left: Plan, right: Plan): [number, number, number] {
  return [
    sign(left.cost - right.cost),
    Math.sign(left.doneSeconds - right.doneSeconds),
    Math.sign(left.shares.length - right.shares.length),
  ]
}

function sign(value: bigint): number {
  return value > 0n ? 1 : value < 0n ? -1 : 0
}

function workerOf({
  bid,
  transfer,
  rank,
  taskCap,
  completionSeconds,
  affordable,
  untilSeconds = Infinity,
}: PlanBid): Worker {
  const known = knownStartSeconds({ bid, transfer })
  return {
    host: bid.host,
    waitSeconds: known ?? unknownWaitSeconds,
    taskSeconds: Math.max(1, completionSeconds - startOf({ bid, transfer })),
    lanes: bid.slots > 0 ? bid.slots : bid.queue_slots,
    taskCap,
    tasksMax: affordable,
    untilSeconds,
    rank,
  }
}

function* setsOf(workers: readonly Worker[], max: number): Generator<Worker[]> {
  for (const [at, first] of workers.entries()) {
    yield [first]
    if (max < 2) continue
    for (const rest of setsOf(workers.slice(at + 1), max - 1)) yield [first, ...rest]
  }
}

/** Applies the job's concurrency limit, giving slots to the fastest sites first. */
function withinLimit(set: readonly Worker[], tasksAtOnce: number): Worker[] {
  if (tasksAtOnce === 0) return [...set]
  let left = tasksAtOnce
  const given = new Map<Worker, number>()
  const fastestFirst = set.toSorted(
    (a, b) => a.taskSeconds - b.taskSeconds || compareBytes(a.host, b.host),
  )
  for (const worker of fastestFirst) {
    const lanes = Math.min(worker.lanes, left)
    left -= lanes
    given.set(worker, lanes)
  }
  return set.map((worker) => ({ ...worker, lanes: given.get(worker)! }))
}

/** Returns the fastest plan for the set within the budget and the deadline, if any. */
function soonestPlan(set: readonly Worker[], constraint: PlanConstraint): Plan | undefined {
  const alone = set.map((one) =>
    one.lanes === 0
      ? 0
      : one.waitSeconds + Math.ceil(constraint.tasks / one.lanes) * one.taskSeconds,
  )
  let [tooEarly, inTime] = [0, constraint.deadlineSeconds ?? Math.max(...alone)]
  if (!canEndBy(set, constraint, inTime)) return undefined
  // More time never increases the cost, because the cheapest sites can run more tasks.
  while (inTime - tooEarly > 1) {
    const middle = tooEarly + Math.floor((inTime - tooEarly) / 2)
    if (canEndBy(set, constraint, middle)) inTime = middle
    else tooEarly = middle
  }
  return planBy(set, constraint, inTime)
}

/** Returns how many tasks a site can finish within the given time. */
function tasksBy(worker: Worker, seconds: number): number {
  const { waitSeconds, taskSeconds, lanes, tasksMax, untilSeconds } = worker
  const left = Math.min(seconds, untilSeconds) - waitSeconds
  return lanes === 0 ? 0 : Math.min(tasksMax, lanes * Math.max(0, Math.floor(left / taskSeconds)))
}

/** Returns the total number of tasks that a bidder can run. */
export function tasksAtMost(bid: PlanBid): number {
  return tasksBy(workerOf(bid), Infinity)
}

/** Checks whether `planBy` would find a plan. */
function canEndBy(
  set: readonly Worker[],
  { tasks, budget }: PlanConstraint,
  seconds: number,
): boolean {
  let [left, cost] = [tasks, 0n]
  for (const one of set) {
    const taken = Math.min(left, tasksBy(one, seconds))
    left -= taken
    if (taken > 0) cost += one.taskCap * BigInt(taken)
  }
  return left === 0 && cost <= budget
}

/**
 * Returns the cheapest plan that finishes in time within the budget, or undefined if there is none.
 *
 * @param set sorted by price
 */
function planBy(
  set: readonly Worker[],
  { tasks, budget }: PlanConstraint,
  seconds: number,
): Plan | undefined {
  const shares: Share[] = []
  let [left, cost, doneSeconds, startSeconds] = [tasks, 0n, 0, Infinity]
  let rank: bigint | undefined
  for (const one of set) {
    const taken = Math.min(left, tasksBy(one, seconds))
    if (taken === 0) continue
    left -= taken
    cost += one.taskCap * BigInt(taken)
    const ends = one.waitSeconds + Math.ceil(taken / one.lanes) * one.taskSeconds
    doneSeconds = Math.max(doneSeconds, ends)
    startSeconds = Math.min(startSeconds, one.waitSeconds)
    if (rank === undefined || one.rank < rank) rank = one.rank
    shares.push({ host: one.host, tasks: taken })
  }
  if (left > 0 || cost > budget) return undefined
  shares.sort((a, b) => compareBytes(a.host, b.host))
  return { shares, startSeconds, doneSeconds, cost: microcredits(cost), rank: rank ?? 0n }
}
