// Tests plans for a whole job against an exhaustive search of the ways to split its tasks.

import { microcredits } from '../../../../protocol/base/units.ts'
import {
  bestPlan,
  capacityInPlan,
  isDominated,
  plansFor,
  tasksAtMost,
  undominated,
  type Plan,
  type PlanBid,
  type PlanConstraint,
} from '../../../../protocol/rules/market/plans.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'
import { goodBid, siteNamed } from './notes.ts'

const t = suite('placement plans for quotes')

interface Terms {
  readonly cap: number
  readonly runs: number
  readonly slots: number
  readonly queue: number
  readonly wait: number
  readonly affordable: number
}

function bidOf(name: string, terms: Partial<Terms>): PlanBid {
  const { cap = 1, runs = 10, slots = 1, queue = 0, wait = 0, affordable = 100 } = terms
  const bid = goodBid({
    host: siteNamed(`${name}.example`),
    slots,
    queue_slots: queue,
    queue_seconds: wait,
  })
  const completionSeconds = runs + (slots > 0 ? 0 : wait)
  return { bid, rank: 0n, taskCap: microcredits(BigInt(cap)), completionSeconds, affordable }
}

function wishOf(
  wish: Partial<Omit<PlanConstraint, 'budget'>> & { readonly budget?: number },
): PlanConstraint {
  const { tasks = 1, budget = 1_000, sitesMax = 3, ...rest } = wish
  return { tasks, budget: microcredits(BigInt(budget)), sitesMax, ...rest }
}

function texts(plans: readonly Plan[]): string[] {
  return plans.map(
    ({ shares, cost, startSeconds, doneSeconds }) =>
      `${shares.map(({ host, tasks }) => `${host[0]}${tasks}`).join(' ')}: ` +
      `${startSeconds}-${doneSeconds} for ${cost}`,
  )
}

t('[QUOTE-2] a plan gives its cheapest sites as many tasks as they can finish in time', () => {
  const bids = [
    bidOf('b', { cap: 20, runs: 60, slots: 4 }),
    bidOf('c', { cap: 12, runs: 80, slots: 3 }),
  ]
  assert.equal(texts(plansFor(bids, wishOf({ tasks: 8 }))), [
    'c8: 0-240 for 96',
    'b5 c3: 0-120 for 136',
    'b8: 0-120 for 160',
  ])
  // The same sites are cheaper when there is more time.
  assert.equal(texts(plansFor(bids, wishOf({ tasks: 8, deadlineSeconds: 200 }))), [
    'b2 c6: 0-160 for 112',
    'b5 c3: 0-120 for 136',
    'b8: 0-120 for 160',
  ])
  assert.equal(texts(plansFor(bids, wishOf({ tasks: 8, budget: 130, sitesMax: 2 }))), [
    'c8: 0-240 for 96',
    'b2 c6: 0-160 for 112',
  ])
  assert.equal(texts(plansFor(bids, wishOf({ tasks: 8, budget: 95 }))), [])
  assert.equal(texts(plansFor(bids, wishOf({ tasks: 8, deadlineSeconds: 119 }))), [])
})

t('[QUOTE-2] a site without a free slot starts after its queue wait', () => {
  const bids = [bidOf('a', { slots: 0, queue: 2, wait: 7 }), bidOf('b', { affordable: 2 })]
  assert.equal(texts(plansFor(bids, wishOf({ tasks: 3 }))), ['a2 b1: 0-17 for 3', 'a3: 7-27 for 3'])
})

t('[QUOTE-2] a site gets only as many tasks as can finish within its guest hours', () => {
  const closing = { ...bidOf('a', { slots: 2 }), untilSeconds: 29 }
  assert.equal(tasksAtMost(closing), 4)
  assert.equal(texts(plansFor([closing], wishOf({ tasks: 5 }))), [])
  const both = plansFor([closing, bidOf('b', { cap: 2 })], wishOf({ tasks: 6 }))
  assert.equal(texts(both), ['a4 b2: 0-20 for 8', 'b6: 0-60 for 12'])
})

t('[QUOTE-2] a site without tasks takes no part of the concurrency limit', () => {
  const others = [bidOf('b', { cap: 0, affordable: 2 }), bidOf('c', { slots: 2, affordable: 2 })]
  for (const idle of [{ affordable: 0 }, { slots: 0, queue: 1, wait: 100, cap: 9 }]) {
    const bids = [bidOf('a', { runs: 1, ...idle }), ...others]
    const plans = plansFor(bids, wishOf({ tasks: 3, budget: 2, tasksAtOnce: 3 }))
    assert.equal(texts(plans), ['b1 c2: 0-10 for 2'])
  }
})

t('[QUOTE-3] a plan is dropped if another is at least as good in every criterion', () => {
  const plan = (cost: number, doneSeconds: number, ...names: string[]): Plan => ({
    shares: names.map((name) => ({ host: siteNamed(`${name}.example`), tasks: 1 })),
    startSeconds: 0,
    doneSeconds,
    cost: microcredits(BigInt(cost)),
    rank: 0n,
  })
  assert.ok(isDominated(plan(5, 9, 'a'), plan(5, 8, 'b')))
  assert.ok(isDominated(plan(5, 9, 'a', 'b'), plan(5, 9, 'b')))
  assert.ok(!isDominated(plan(5, 9, 'a'), plan(5, 9, 'b')), 'equal')
  assert.ok(!isDominated(plan(5, 9, 'a'), plan(4, 10, 'b')), 'cheaper and later')
  const plans = [plan(1, 9, 'a'), plan(1, 9, 'b'), plan(2, 9, 'c'), plan(2, 3, 'd')]
  assert.equal(undominated(plans), [plans[0]!, plans[3]!], 'the first of equal plans is kept')
})

t(
  "the job's policy selects the cheapest, soonest or balanced plan, unless its rank expression overrides it",
  () => {
    const bids = [
      bidOf('a', { cap: 1, runs: 100 }),
      bidOf('b', { cap: 4, runs: 20 }),
      bidOf('c', { cap: 9 }),
    ]
    const best = (policy: Parameters<typeof bestPlan>[0], from = bids): string =>
      texts([bestPlan(policy, plansFor(from, wishOf({ sitesMax: 1 })))!])[0]!
    assert.equal(best('cheapest'), 'a1: 0-100 for 1')
    assert.equal(best('soonest'), 'c1: 0-10 for 9')
    // (cost + 1) × (seconds + 1): 202, 105, 110.
    assert.equal(best('balanced'), 'b1: 0-20 for 4')
    const ranked = [{ ...bids[0]!, rank: -1n }, bids[1]!, bids[2]!]
    assert.equal(best('cheapest', ranked), 'b1: 0-20 for 4')
    assert.equal(bestPlan('cheapest', []), undefined)
  },
)

t('[QUOTE-6] in any order of sites, all tasks are placed within the quoted cost', async () => {
  const site = fc.record({ cap: fc.integer({ min: 0, max: 5 }), planned: fc.nat({ max: 4 }) })
  const order = fc.array(fc.nat({ max: 2 }), { maxLength: 40 })
  await always(
    fc.property(fc.array(site, { minLength: 1, maxLength: 3 }), order, (terms, turns) => {
      const sites = terms.map(({ cap, planned }) => ({
        taskCap: microcredits(BigInt(cap)),
        planned,
        given: 0,
      }))
      const costOf = (tasks: 'planned' | 'given'): bigint =>
        sites.reduce((sum, one) => sum + one.taskCap * BigInt(one[tasks]), 0n)
      const all = sites.reduce((sum, { planned }) => sum + planned, 0)
      const given = (): number => sites.reduce((sum, one) => sum + one.given, 0)
      for (const turn of turns) {
        const one = sites[turn % sites.length]!
        if (capacityInPlan(sites, one) > 0) one.given++
        assert.ok(given() === all || sites.some((other) => capacityInPlan(sites, other) > 0))
      }
      for (const one of sites) one.given += capacityInPlan(sites, one)
      assert.equal(given(), all)
      assert.ok(costOf('given') <= costOf('planned'))
    }),
  )
})

interface Found {
  readonly cost: number
  readonly seconds: number
  readonly sites: number
}

/** Every way to distribute this many tasks. */
function splits(tasks: number, sites: number): number[][] {
  if (sites === 0) return tasks === 0 ? [[]] : []
  return Array.from({ length: tasks + 1 }, (_, first) =>
    splits(tasks - first, sites - 1).map((rest) => [first, ...rest]),
  ).flat()
}

/** The total duration if each task runs on the first free slot. */
function secondsOf({ runs, slots, queue, wait }: Terms, tasks: number, limit: number): number {
  const lanes = Array<number>(Math.min(slots || queue, limit)).fill(slots > 0 ? 0 : wait)
  if (tasks > 0 && lanes.length === 0) return Infinity
  for (let task = 0; task < tasks; task++) {
    lanes.sort((a, b) => a - b)
    lanes[0]! += runs
  }
  return tasks === 0 ? 0 : Math.max(...lanes)
}

/** The number of concurrent tasks of each site. The fastest sites are filled first. */
function limitsOf(sites: readonly Terms[], isIn: readonly boolean[], atOnce = 0): number[] {
  const given = sites.map(() => 0)
  for (let left = atOnce || Infinity; left > 0; left--) {
    const open = sites
      .map((_, at) => at)
      .filter((at) => isIn[at] && given[at]! < (sites[at]!.slots || sites[at]!.queue))
      .sort((a, b) => sites[a]!.runs - sites[b]!.runs || a - b)
    if (open.length === 0) break
    given[open[0]!]!++
  }
  return given
}

/** Finds the fastest and the cheapest timely split for each set of sites, then the best overall. */
function slowSearch(sites: readonly Terms[], wish: PlanConstraint): Found[] {
  const found: Found[] = []
  for (let set = 1; set < 2 ** sites.length; set++) {
    const isIn = sites.map((_, at) => (set >> at) % 2 === 1)
    const size = isIn.filter(Boolean).length
    if (size > wish.sitesMax) continue
    const most = limitsOf(sites, isIn, wish.tasksAtOnce)
    const able = splits(wish.tasks, sites.length)
      .filter((split) =>
        split.every((tasks, at) => tasks === 0 || (isIn[at] && tasks <= sites[at]!.affordable)),
      )
      .map((split) => ({
        cost: split.reduce((sum, tasks, at) => sum + tasks * sites[at]!.cap, 0),
        seconds: Math.max(...split.map((tasks, at) => secondsOf(sites[at]!, tasks, most[at]!))),
        sites: split.filter((tasks) => tasks > 0).length,
      }))
      .filter(
        ({ cost, seconds }) =>
          cost <= wish.budget &&
          seconds < Infinity &&
          seconds <= (wish.deadlineSeconds ?? Infinity),
      )
    const soonest = able.toSorted(
      (a, b) => a.seconds - b.seconds || a.cost - b.cost || a.sites - b.sites,
    )
    const cheapest = able.toSorted(
      (a, b) => a.cost - b.cost || a.seconds - b.seconds || a.sites - b.sites,
    )
    const chosen = [soonest[0], wish.deadlineSeconds === undefined ? undefined : cheapest[0]]
    // A site without tasks takes no part of the concurrency limit, so the smaller set decides.
    found.push(...chosen.filter((one): one is Found => one?.sites === size))
  }
  const best = found.filter(
    (one) =>
      !found.some(
        (other) =>
          other.cost <= one.cost &&
          other.seconds <= one.seconds &&
          other.sites <= one.sites &&
          other.cost + other.seconds + other.sites < one.cost + one.seconds + one.sites,
      ),
  )
  return best
    .sort((a, b) => a.cost - b.cost || a.seconds - b.seconds || a.sites - b.sites)
    .filter((one, at, all) => at === 0 || JSON.stringify(one) !== JSON.stringify(all[at - 1]))
}

t('[QUOTE-2] [QUOTE-3] the plans match an exhaustive search of all splits', async () => {
  const small = (min: number, max: number): fc.Arbitrary<number> => fc.integer({ min, max })
  const site = fc.record({
    cap: small(0, 5),
    runs: small(1, 6),
    slots: small(0, 3),
    queue: small(0, 2),
    wait: small(0, 9),
    affordable: small(0, 7),
  })
  const wish = fc.record({
    tasks: small(1, 6),
    budget: small(0, 25),
    sitesMax: small(1, 3),
    tasksAtOnce: small(0, 3),
    deadlineSeconds: fc.option(small(1, 20), { nil: undefined }),
  })
  await always(
    fc.property(fc.array(site, { minLength: 1, maxLength: 4 }), wish, (sites, said) => {
      const { deadlineSeconds, ...rest } = said
      const asked = wishOf({ ...rest, ...(deadlineSeconds !== undefined && { deadlineSeconds }) })
      const plans = undominated(
        plansFor(
          sites.map((one, at) => bidOf('abcd'[at]!, one)),
          asked,
        ),
      )
      assert.equal(
        plans.map(({ cost, doneSeconds, shares }) => ({
          cost: Number(cost),
          seconds: doneSeconds,
          sites: shares.length,
        })),
        slowSearch(sites, asked),
      )
    }),
    { numRuns: 1_500 },
  )
})
