// Combines bids into plans for a whole job: which sites take how many of its tasks, by when all are
// done, and what that costs at the most. Leaves out the plans that another one beats.
//
// A site ends as many tasks at once as it has slots, and each takes its whole walltime at the
// site's speed. A site without a free slot begins after the wait that it states.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { microcredits, type Microcredits } from '../../base/units.ts'
import { sitesAtOnceMax } from '../jobs/constraints.ts'
import type { Policy } from '../jobs/job.ts'
import type { RankedBid } from './award.ts'

export interface PlanBid extends Omit<RankedBid, 'note'> {
  /** The site has no task of others after that, counted from now; absent: it always may. */
  readonly untilSeconds?: number | undefined
}

export interface PlanConstraint {
  readonly tasks: number
  readonly budget: Microcredits
  /** 1 to 3. */
  readonly sitesMax: number
  /** How many tasks may run at once; 0: no limit. */
  readonly tasksAtOnce?: number
  /** No task may end later, counted from now; absent: there is no deadline. */
  readonly deadlineSeconds?: number
}

export interface Share {
  readonly host: SiteName
  readonly tasks: number
}

export interface Plan {
  /** By name. */
  readonly shares: readonly Share[]
  /** When the first task starts at the latest, counted from now. */
  readonly startSeconds: number
  /** When the last task has ended. */
  readonly doneSeconds: number
  /** The most that all tasks can cost. */
  readonly cost: Microcredits
  /** The value of the job's own `rank` expression at the site where it is least. */
  readonly rank: bigint
}

export const planSitesMax = sitesAtOnceMax

/** What one site can do for the job. */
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
 * [QUOTE-2] The soonest plan of each set of bidders, and with a deadline the cheapest one that is
 * in time; the cheapest first. Plans that others beat are among them.
 */
export function plansFor(bids: readonly PlanBid[], constraint: PlanConstraint): Plan[] {
  // The cheapest first: so every set of them is in that order, too.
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
    // Where a site of the set gets nothing, the smaller set has the same plan.
    plans.push(...new Set([soonest, cheapest].filter(({ shares }) => shares.length === set.length)))
  }
  return plans.sort(comparePlans)
}

/** [QUOTE-3] Whether `other` is as good in price, time and number of sites, and better in one. */
export function isBeaten(plan: Plan, other: Plan): boolean {
  const [more, later, wider] = differences(plan, other)
  return more >= 0 && later >= 0 && wider >= 0 && more + later + wider > 0
}

/** [QUOTE-3] The plans that no other one beats, and of equal ones the first. */
export function unbeaten(plans: readonly Plan[]): Plan[] {
  return plans.filter(
    (plan, at) =>
      !plans.some(
        (other, place) =>
          isBeaten(plan, other) ||
          (place < at && !differences(plan, other).some((one) => one !== 0)),
      ),
  )
}

const shownMax = 6

/**
 * [QUOTE-3] All plans in an order to show them: first at most six that no other one beats, with the
 * cheapest and the soonest among them, and `best`, whose place is told.
 */
export function plansToShow(
  all: readonly Plan[],
  best: Plan | undefined,
): { readonly plans: readonly Plan[]; readonly shown: number; readonly best: number } {
  const front = unbeaten(all)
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
 * The plan with the sites that would get tasks if nobody chose a plan; where there is none, the
 * best one by the policy.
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

/** The plan that the job's policy takes. */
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

/** A site of a plan while its tasks are placed. */
export interface PlannedSite {
  readonly taskCap: Microcredits
  /** Its tasks by the plan, and those that it has got. */
  readonly planned: number
  readonly given: number
}

/**
 * [QUOTE-6] How many more tasks a site may get, so that all cost no more than by the plan. A site
 * may take over tasks of dearer ones, but not of cheaper ones.
 */
export function roomInPlan(
  sites: readonly PlannedSite[],
  { taskCap: cap }: Pick<PlannedSite, 'taskCap'>,
): number {
  const leftFrom = (least: Microcredits): number =>
    sites.reduce(
      (sum, { taskCap, planned, given }) => (taskCap < least ? sum : sum + planned - given),
      0,
    )
  const rooms = sites
    .filter(({ taskCap }) => taskCap <= cap)
    .map(({ taskCap }) => leftFrom(taskCap))
  return Math.max(0, Math.min(...rooms))
}

/** The cheapest first, then the soonest, then that with the fewest sites, then by their names. */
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
  rank,
  taskCap,
  completionSeconds,
  affordable,
  untilSeconds = Infinity,
}: PlanBid): Worker {
  const waitSeconds = bid.slots > 0 ? 0 : bid.queue_seconds
  return {
    host: bid.host,
    waitSeconds,
    taskSeconds: Math.max(1, completionSeconds - waitSeconds),
    lanes: bid.slots > 0 ? bid.slots : bid.queue_slots,
    taskCap,
    tasksMax: affordable,
    untilSeconds,
    rank,
  }
}

function* setsOf(workers: readonly Worker[], most: number): Generator<Worker[]> {
  for (const [at, first] of workers.entries()) {
    yield [first]
    if (most < 2) continue
    for (const rest of setsOf(workers.slice(at + 1), most - 1)) yield [first, ...rest]
  }
}

/** Where the job limits how many tasks run at once, the fastest sites run them. */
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

/** The soonest plan of the set within the budget and the deadline, if there is any. */
function soonestPlan(set: readonly Worker[], constraint: PlanConstraint): Plan | undefined {
  const alone = set.map((one) =>
    one.lanes === 0
      ? 0
      : one.waitSeconds + Math.ceil(constraint.tasks / one.lanes) * one.taskSeconds,
  )
  let [tooEarly, inTime] = [0, constraint.deadlineSeconds ?? Math.max(...alone)]
  if (!canEndBy(set, constraint, inTime)) return undefined
  // More time never makes a set dearer: its cheapest sites can take more of the tasks.
  while (inTime - tooEarly > 1) {
    const middle = tooEarly + Math.floor((inTime - tooEarly) / 2)
    if (canEndBy(set, constraint, middle)) inTime = middle
    else tooEarly = middle
  }
  return planBy(set, constraint, inTime)
}

/** How many tasks a site can end by then. */
function tasksBy(worker: Worker, seconds: number): number {
  const { waitSeconds, taskSeconds, lanes, tasksMax, untilSeconds } = worker
  const left = Math.min(seconds, untilSeconds) - waitSeconds
  return lanes === 0 ? 0 : Math.min(tasksMax, lanes * Math.max(0, Math.floor(left / taskSeconds)))
}

/** How many tasks the site of a bid can take at all. */
export function tasksAtMost(bid: PlanBid): number {
  return tasksBy(workerOf(bid), Infinity)
}

/** Whether `planBy` has a plan. */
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
 * The cheapest way to end all tasks by then; undefined: the set cannot, or not for the budget.
 *
 * @param set the cheapest first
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
