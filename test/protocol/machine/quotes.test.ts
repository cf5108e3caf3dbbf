// Tests quotes between in-memory sites: the response, and that no reservation or record remains.

import { viewOf } from '../../../node/loop/tables.ts'
import { microcredits, type Microcredits } from '../../../protocol/base/units.ts'
import { quotesOpenMax } from '../../../protocol/machine/home/quotes.ts'
import { dealings, reputationOf } from '../../../protocol/machine/home/reputation.ts'
import type { ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { Estimated, Quoted } from '../../../protocol/machine/model/quote-records.ts'
import { volatileTables, type Self } from '../../../protocol/machine/model/tables.ts'
import { parseHours } from '../../../protocol/rules/jobs/hours.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  pass,
  runAll,
  submitJob,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('price quotes for jobs')
let asked = 0

/** Sets the price of a core-hour in credits, and the site's relative speed in thousandths. */
function selling(credits: number, speedPermille = 1_000): Partial<Self> {
  return {
    tariff: {
      task: microcredits(0n),
      coreHour: microcredits(BigInt(credits) * 1_000_000n),
      gibHour: microcredits(0n),
      speedPermille,
      loadFactorMaxPermille: 1_000,
    },
  }
}

/** Twenty remote tasks of one hour each. */
function work(change: Partial<ConstrainedJob> = {}): ConstrainedJob {
  const { document } = jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    tasks: '1-20',
    array: 1,
    walltime_seconds: 3_600,
  })
  return { ...document, ...change }
}

function ask(world: World, home: Site, document: ConstrainedJob): void {
  dispatch(world, home, { kind: 'quoteRequested', request: `q${++asked}`, document })
}

function answersOf(home: Site): MachineResponse[] {
  const told = home.effects.flatMap((effect) =>
    effect.kind === 'answer' && effect.request.startsWith('q') ? [effect.answer] : [],
  )
  home.effects.length = 0
  return told
}

function quote(world: World, home: Site, document: ConstrainedJob): Quoted {
  ask(world, home, document)
  carry(world)
  const [answer, ...more] = answersOf(home)
  assert.equal(more, [])
  assert.equal(answer?.kind, 'quoted')
  return answer as Quoted
}

function texts({ plans }: Quoted): string[] {
  return plans.map(({ shares, doneSeconds, cost }) => {
    const parts = shares.map(({ host, tasks }) => `${host['site-'.length]}${tasks}`)
    return `${parts.join(' ')} ${doneSeconds / 3_600}h ${cost / 1_000_000n}`
  })
}

/** Counts the records of each kind on disk. */
function stored(site: Site): Record<string, number> {
  return Object.fromEntries(
    [...site.tables]
      .filter(([name, rows]) => !volatileTables.has(name) && rows.size > 0)
      .map(([name, rows]) => [name, rows.size]),
  )
}

t('[QUOTE-1] [QUOTE-3] a quote lists plans for sites and sets of sites, cheapest first', () => {
  const [world, home] = federation(3, [{}, selling(1), selling(2, 2_000)])
  const quoted = quote(world, home!, work())
  assert.equal(texts(quoted).slice(0, quoted.shown), ['b20 3h 20', 'b8 c12 1h 32', 'c20 1.5h 40'])
  // If no plan is selected, the free slots of both sites would get tasks.
  assert.equal([quoted.shown, quoted.best, quoted.all], [3, 1, 3])
  assert.equal(quote(world, home!, work({ tasks: '1-8' })).best, 0)
  assert.equal(quote(world, home!, work({ tasks: '1-8', policy: 'soonest' })).best, 1)
  assert.equal(texts(quote(world, home!, work({ sites_max: 1 }))), ['b20 3h 20', 'c20 1.5h 40'])
  assert.equal(texts(quote(world, home!, work({ budget: microcredits(19_000_000n) }))), [])
  const soon = quote(world, home!, work({ deadline_ms: world.nowMs + 2 * 3_600_000 + 15_000 }))
  assert.equal(texts(soon), ['b16 c4 2h 24', 'b8 c12 1h 32', 'c20 1.5h 40'])
})

t('[QUOTE-1] a quote reserves nothing, and 1,000 quotes leave no record', () => {
  const [world, home, host] = federation(2)
  const sites = [home!, host!]
  const before = sites.map(stored)
  const rounds = 1_000
  for (let round = 0; round < rounds; round++) quote(world, home!, work({ tasks: '1-8' }))
  assert.equal(sites.map(stored), before)
  // All 8 cores are available to a job.
  assert.equal(quote(world, home!, work()).plans[0]!.doneSeconds, 3 * 3_600)
})

t(
  '[QUOTE-1] a quote marks a site that does not respond in time as silent, and releases its late bid',
  () => {
    const [world, home, host, other] = federation(3)
    ask(world, home!, work())
    carry(world, (message, from) => message.kind === 'answer' && from === other)
    const bid = view(other!).get('openBids', [...view(other!).entries('openBids')][0]![0])!
    pass(world, 1_000)
    const [answer] = answersOf(home!)
    assert.equal((answer as Quoted).entries[other!.name], { kind: 'silent' })
    other!.out.push({ to: home!.name, message: { kind: 'answer', note: bid.note, tariff: '' } })
    carry(world)
    assert.equal([...view(other!).entries('openBids')], [])
    assert.equal(answersOf(home!), [])
    assert.equal([...view(host!).entries('openBids')], [])
  },
)

t('a quote for a job that no site can run returns immediately, with every reason', () => {
  const [world, home, host] = federation(2)
  const { entries, plans } = quote(world, home!, work({ cores: 9 }))
  assert.equal(plans, [])
  const entry = entries[host!.name]!
  assert.equal(entry.kind === 'unfit' ? entry.reason : entry.kind, 'cores')
})

t(
  '[QUOTE-7] a quote for a deferred job uses the price at its begin time, and checks its deadline from then',
  () => {
    const free = microcredits(0n)
    const rows = [
      {
        name: 'peak',
        hours: ['mon-sun 20:00-23:00'],
        task: free,
        gib_hour: free,
        gpu_hour: free,
        core_hour: microcredits(3_000_000n),
        factor_permille_max: 1_500,
      },
    ]
    const [world, home] = federation(2, [
      {},
      { ...selling(1), prices: { offset_minutes: 0, rows } },
    ])
    // The simulated clock starts at 15:06 UTC.
    const begin = world.nowMs + 6 * 3_600_000
    const of = (change: Partial<ConstrainedJob>): Quoted =>
      quote(world, home!, work({ tasks: '1', ...change }))
    const [now, later] = [of({}), of({ begin_ms: begin })]
    assert.equal([now.beginsEpochMs, now.plans[0]?.cost], [undefined, 1_000_000n])
    assert.equal([later.beginsEpochMs, later.plans[0]?.cost], [begin, 4_500_000n])
    assert.equal(of({ begin_ms: begin, deadline_ms: begin - 60_000 }).plans, [])
    assert.equal(of({ begin_ms: begin, deadline_ms: begin + 1_800_000 }).plans, [])
    assert.equal(of({ begin_ms: begin, deadline_ms: begin + 7_200_000 }).plans.length, 1)
    const ceiling = { at_most: { core_hour: microcredits(2_000_000n) } }
    assert.equal(
      [of(ceiling).plans.length, of({ ...ceiling, begin_ms: begin }).plans.length],
      [1, 0],
    )
  },
)

t(
  'a cost estimate is computed immediately from stored site offers, without contacting any site',
  () => {
    const [world, home, cheap, dear] = federation(3, [{}, selling(1), selling(2, 2_000)])
    const estimate = (change: Partial<ConstrainedJob>): Estimated => {
      dispatch(world, home!, { kind: 'estimateRequested', request: 'q', document: work(change) })
      assert.equal(home!.out, [])
      return answersOf(home!)[0] as Estimated
    }
    const { sites, highest, unfit, budget } = estimate({})
    assert.equal(
      sites.map(({ site, cost, slots }) => [site, cost, slots]),
      [
        [cheap!.name, 20_000_000n, 8],
        [dear!.name, 40_000_000n, 8],
      ],
    )
    assert.equal(
      [highest, unfit.map(({ site, reason }) => [site, reason])],
      [40_000_000n, [[home!.name, 'placement']]],
    )
    assert.equal(estimate({ budget: microcredits(30_000_000n) }).highest, 30_000_000n)
    const none = estimate({ cores: 9 })
    assert.equal([none.sites, none.highest, none.unfit.length], [[], budget, 3])
    assert.equal([none.obstacle?.reason, none.obstacle?.most], ['cores', 8])
  },
)

t('[QUOTE-4] a quote is refused as busy when the limit of quotes in progress is reached', () => {
  const [world, home] = federation(2)
  for (let open = 0; open < quotesOpenMax; open++) ask(world, home!, work())
  assert.equal(answersOf(home!), [])
  ask(world, home!, work())
  const [answer] = answersOf(home!)
  assert.match(
    answer?.kind === 'refused' ? `${answer.code}: ${answer.detail}` : '',
    /^busy: too many quotes in progress \(100\)/,
  )
})

t("a quote's typical cost is derived from earlier tasks with the same job name", () => {
  const [world, home, host] = federation(2, [{}, selling(3, 2_000)])
  assert.equal(quote(world, home!, work()).plans[0]!.usual, undefined)
  const done = jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    tasks: '1-4',
    array: 1,
    walltime_seconds: 3_600,
  })
  submitJob(world, home!, done)
  runAll(world, host!, 599_500)
  // 599.5 s at twice the speed equal 1,199 s on the reference core, rounded up to 1,200 s.
  assert.equal(quote(world, home!, work()).plans[0]!.usual, (20n * 600n * 3_000_000n) / 3_600n)
  assert.equal(quote(world, home!, work({ name: 'other' })).plans[0]!.usual, undefined)
})

t(
  "a host's reputation rises if the home paid its charges, and falls if the home refused most of them",
  () => {
    const done = { home: 'a', host: 'b', state: 'done', claimedEpochMs: 0, tasks: 4 }
    const holds = [
      { ...done, claimed: 9_000_000n, accepted: 9_000_000n },
      { ...done, host: 'c', claimed: 5_000_000n, accepted: 1_000_000n },
      { ...done, state: 'held' },
      { ...done, home: 'c' },
      { ...done, host: 'a' },
    ].entries()
    const kept = [...holds].map(([at, hold]) => [String(at), hold] as const)
    const view = viewOf(new Map([['ledgerHolds', new Map(kept)]]) as never)
    const reader = { view, self: { site: 'a' }, now: 0 } as never
    assert.equal(
      [...dealings(reader)].map(([site, one]) => [
        site,
        one.standing,
        one.tasks,
        one.accepted,
        one.refused,
      ]),
      [
        ['b', 655, 4, 9_000_000n, 0n],
        ['c', 440, 4, 1_000_000n, 4_000_000n],
      ],
    )
    assert.equal(
      ['a', 'b', 'd'].map((site) => reputationOf(reader, site as never)),
      [1_000, 655, 500],
    )
  },
)

t('a quote points out that a site will be 25% cheaper later in the day', () => {
  const amount = (credits: number): Microcredits => microcredits(BigInt(credits) * 1_000_000n)
  const night = (credits: number, hours = '20:00-07:00', factorMax = 1_000): Partial<Self> => {
    const others = { task: amount(0), gib_hour: amount(0), gpu_hour: amount(0) }
    const row = {
      ...others,
      name: 'night',
      hours: [hours],
      core_hour: amount(credits),
      factor_permille_max: factorMax,
    }
    return { ...selling(4), prices: { offset_minutes: 0, rows: [row] } }
  }
  // It is 15:06 UTC.
  const [world, home, , host] = federation(3, [{}, night(4), night(3)])
  const evening = Math.floor(world.nowMs / 86_400_000) * 86_400_000 + 20 * 3_600_000
  assert.equal(quote(world, home!, work()).later, {
    site: host!.name,
    epochMs: evening,
    cost: 60_000_000n,
  })
  assert.equal(quote(world, home!, work({ deadline_ms: evening - 1 })).later, undefined)
  const [other, near] = federation(2, [{}, night(4)])
  assert.equal(quote(other, near!, work()).later, undefined)
  // Tomorrow's price is the current price without the load factor.
  const [third, buyer, full] = federation(2, [{}, night(1, '15:00-07:00', 4_000)])
  dispatch(third, full!, { kind: 'capacityObserved', capacity: capacity({ coresFree: 1 }) })
  const { plans, later } = quote(third, buyer!, work())
  assert.equal([plans[0]!.cost > amount(60), later], [true, undefined])
})

t(
  "[QUOTE-2] a quote gives a site no task that cannot finish within the site's hours for remote jobs",
  () => {
    // It is 15:06 UTC: there is time for two tasks on each of 8 cores.
    const hours = parseHours('06:00-17:10')
    const guests = { hours: hours.ok ? hours.value : [], offsetMinutes: 0, cores: 0 }
    const [world, home, host] = federation(2, [{}, { ...selling(1), guests }])
    const { plans, takes } = quote(world, home!, work())
    assert.equal([plans, takes], [[], { [host!.name]: 16 }])
    assert.equal(texts(quote(world, home!, work({ tasks: '1-16' }))), ['b16 2h 16'])
  },
)

t('a quote lists a site with an unreachable scheduler as refusing', () => {
  const [world, home, host] = federation(2)
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ reachable: false }) })
  const { entries } = quote(world, home!, work())
  const entry = entries[host!.name]!
  assert.equal(entry.kind === 'refused' ? entry.reason : entry.kind, 'scheduler_unknown')
})

t('[STANDING-1] a quote calls no unapproved site, although it is cheaper', () => {
  const [world, home, , cheap] = federation(3, [{}, selling(2), selling(1)])
  home!.tables.set('arrivals', new Map([[cheap!.name, { state: 'unapproved', sinceEpochMs: 1 }]]))
  ask(world, home!, work())
  assert.equal(
    home!.out.map(({ to }) => to),
    ['site-b.example'],
  )
})
