// Quotes between sites in memory: what the caller is told, that nothing stays reserved and that no
// record is left.

import { viewOf } from '../../../node/loop/tables.ts'
import { microcredits, type Microcredits } from '../../../protocol/base/units.ts'
import { quotesOpenMax } from '../../../protocol/machine/home/quotes.ts'
import { dealings, reputationOf } from '../../../protocol/machine/home/reputation.ts'
import type { ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { Estimated, Quoted } from '../../../protocol/machine/model/quote-records.ts'
import { volatileTables, type Self } from '../../../protocol/machine/model/tables.ts'
import { parseHours } from '../../../protocol/rules/jobs/hours.ts'
import { assert, isQuick, suite } from '../../harness.ts'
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

const t = suite('quotes')
let asked = 0

/** A core-hour costs so many credits; a task runs so many thousandths as fast as elsewhere. */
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

/** Twenty tasks of an hour that leave home. */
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

/** How many records of each kind are on the disk. */
function stored(site: Site): Record<string, number> {
  return Object.fromEntries(
    [...site.tables]
      .filter(([name, rows]) => !volatileTables.has(name) && rows.size > 0)
      .map(([name, rows]) => [name, rows.size]),
  )
}

t('[QUOTE-1] [QUOTE-3] sites and sets of sites, the cheapest first', () => {
  const [world, home] = federation(3, [{}, selling(1), selling(2, 2_000)])
  const quoted = quote(world, home!, work())
  assert.equal(texts(quoted).slice(0, quoted.shown), ['b20 3h 20', 'b8 c12 1h 32', 'c20 1.5h 40'])
  // Without a choice free slots of both would get tasks.
  assert.equal([quoted.shown, quoted.best, quoted.all], [3, 1, 3])
  assert.equal(quote(world, home!, work({ tasks: '1-8' })).best, 0)
  assert.equal(quote(world, home!, work({ tasks: '1-8', policy: 'soonest' })).best, 1)
  assert.equal(texts(quote(world, home!, work({ sites_max: 1 }))), ['b20 3h 20', 'c20 1.5h 40'])
  assert.equal(texts(quote(world, home!, work({ budget: microcredits(19_000_000n) }))), [])
  const soon = quote(world, home!, work({ deadline_ms: world.nowMs + 2 * 3_600_000 + 15_000 }))
  assert.equal(texts(soon), ['b16 c4 2h 24', 'b8 c12 1h 32', 'c20 1.5h 40'])
})

t('[QUOTE-1] after a quote nothing is reserved, and a thousand leave no record', () => {
  const [world, home, host] = federation(2)
  const sites = [home!, host!]
  const before = sites.map(stored)
  const rounds = isQuick ? 100 : 1_000
  for (let round = 0; round < rounds; round++) quote(world, home!, work({ tasks: '1-8' }))
  assert.equal(sites.map(stored), before)
  // All 8 cores are there for a job.
  assert.equal(quote(world, home!, work()).plans[0]!.doneSeconds, 3 * 3_600)
})

t('[QUOTE-1] a site that does not answer is named, and its late bid is told of the end', () => {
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
})

t('what nobody can run is answered at once, with every reason', () => {
  const [world, home, host] = federation(2)
  const { entries, plans } = quote(world, home!, work({ cores: 9 }))
  assert.equal(plans, [])
  const entry = entries[host!.name]!
  assert.equal(entry.kind === 'unfit' ? entry.reason : entry.kind, 'cores')
})

t('[QUOTE-7] a later begin is priced by the list for that hour, and counts for a deadline', () => {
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
  const [world, home] = federation(2, [{}, { ...selling(1), prices: { offset_minutes: 0, rows } }])
  // The world starts at 15:06 UTC.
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
  assert.equal([of(ceiling).plans.length, of({ ...ceiling, begin_ms: begin }).plans.length], [1, 0])
})

t('an estimate comes at once from the offers, and no site is asked', () => {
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
})

t('[QUOTE-4] a site has a bounded number of open quotes', () => {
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

t('the usual cost is that of earlier tasks of the name', () => {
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
  // 599.5 s at twice the speed are 1,199 on the reference core, and rounded up 1,200.
  assert.equal(quote(world, home!, work()).plans[0]!.usual, (20n * 600n * 3_000_000n) / 3_600n)
  assert.equal(quote(world, home!, work({ name: 'other' })).plans[0]!.usual, undefined)
})

t('what a site has run, was paid and was not due counts for and against it', () => {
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
})

t('a price list that is a quarter cheaper later in the day is named', () => {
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
  // Tomorrow's price is that of now, without the load.
  const [third, buyer, full] = federation(2, [{}, night(1, '15:00-07:00', 4_000)])
  dispatch(third, full!, { kind: 'capacityObserved', capacity: capacity({ coresFree: 1 }) })
  const { plans, later } = quote(third, buyer!, work())
  assert.equal([plans[0]!.cost > amount(60), later], [true, undefined])
})

t('[QUOTE-2] a site gets no task that could not end while guests may be there', () => {
  // It is 15:06 UTC: there is time for two tasks on each of 8 cores.
  const hours = parseHours('06:00-17:10')
  const guests = { hours: hours.ok ? hours.value : [], offsetMinutes: 0, cores: 0 }
  const [world, home, host] = federation(2, [{}, { ...selling(1), guests }])
  const { plans, takes } = quote(world, home!, work())
  assert.equal([plans, takes], [[], { [host!.name]: 16 }])
  assert.equal(texts(quote(world, home!, work({ tasks: '1-16' }))), ['b16 2h 16'])
})

t('a site that sells nothing is no part of a plan, and one without a link is asked later', () => {
  const [world, home, host] = federation(2)
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ reachable: false }) })
  const { entries } = quote(world, home!, work())
  const entry = entries[host!.name]!
  assert.equal(entry.kind === 'refused' ? entry.reason : entry.kind, 'scheduler_unknown')
})
