// Tests a host's price list, between two state machines: which tariffs the host issues and when,
// what a contract pays when the list changes, and how many tariffs a member can make it issue.

import { rangesValues } from '../../../../protocol/base/ranges.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { tariffsOnDemandMax, tariffsStoredMax } from '../../../../protocol/machine/host/prices.ts'
import type { Self } from '../../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../../protocol/rules/jobs/job.ts'
import type { PriceRow } from '../../../../protocol/rules/market/prices.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  restart,
  selfOf,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { ask, bidFor } from './calls.ts'

const t = suite('the prices of a host')
const plain = selfOf({} as never, '' as never)

const row = (change: Partial<PriceRow>): PriceRow => ({
  name: 'row',
  task: microcredits(0n),
  core_hour: microcredits(1_000_000n),
  gib_hour: microcredits(0n),
  gpu_hour: microcredits(12_000_000n),
  factor_permille_max: 1_000,
  ...change,
})

/** The second site has these rows, and GPUs at 20 credits per hour. */
function two(...rows: PriceRow[]): [World, Site, Site] {
  const tariff = { ...plain.tariff, gpuHour: microcredits(20_000_000n) }
  const credit = { ...plain.credit, defaultLimit: microcredits(10n ** 12n) }
  const [world, home, host] = federation(2, [
    {},
    {
      tariff,
      credit,
      prices: { offset_minutes: 0, rows },
    },
  ])
  dispatch(world, host!, { kind: 'capacityObserved', capacity: small })
  carry(world)
  return [world, home!, host!]
}

const small = capacity({
  coresTotal: 2,
  coresFree: 2,
  more: {
    abilities: ['gpus'],
    nodesTotal: 1,
    gpusTotal: 8,
    gpusFree: 8,
    licences: [],
    queues: [],
    attributes: [],
  },
})

const work = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    budget: microcredits(10n ** 12n),
    ...change,
  })

/** The host's scheduler runs the tasks that have arrived. Each takes a minute. */
function go(world: World, home: Site, host: Site, minutes: number): void {
  for (let minute = 0; minute < minutes; minute++) {
    for (const { id, phase, tasks } of hostTranches(host)) {
      if (phase !== 'staging') continue
      const startedEpochMs = world.nowMs
      dispatch(world, host, { kind: 'trancheStaged', tranche: id })
      dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
      const all = rangesValues(tasks)
      for (const task of all) {
        const status = {
          kind: 'ended',
          how: 'exited',
          exitCode: 0,
          startedEpochMs,
          endedEpochMs: startedEpochMs + 60_000,
        } as const
        dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
        dispatch(world, host, {
          kind: 'taskCollected',
          tranche: id,
          task,
          tree: 'ab'.repeat(32) as never,
          treeBytes: 1,
          missing: [],
        })
      }
    }
    carry(world)
    takeAll(world, home)
    pass(world, 60_000)
  }
}

/** Returns the number of paid tasks for each core-hour price. */
function paid(host: Site): Record<string, number> {
  const tasks: Record<string, number> = {}
  for (const [, hold] of view(host).entries('ledgerHolds')) {
    if (hold.accepted === 0n) continue
    const { terms } = view(host).get('ledgerContracts', hold.contract)!
    const name = String(view(host).get('ledgerTariffs', terms.tariff)!.core_hour)
    tasks[name] = (tasks[name] ?? 0) + hold.tasks
  }
  return tasks
}

const noteOf = (home: Site): string | undefined =>
  [...view(home).entries('jobs')].map(([, job]) => job.note)[0]

const said = (site: Site): bigint[] =>
  [...view(site).entries('ledgerTariffs')]
    .filter(([, one]) => one.site === site.name)
    .map(([, one]) => one.core_hour as bigint)
    .toSorted((a, b) => Number(a - b))

t(
  '[PRICE-4] an array that spans a time-of-day price change pays the old price, and then the new one',
  () => {
    // It is 15:06 on a Sunday.
    const [world, home, host] = two(row({ name: 'late', hours: ['sun 15:10-23:00'] }))
    submitJob(world, home, work({ tasks: '1-40', array: 1 }))
    go(world, home, host, 30)
    assert.equal(Object.keys(paid(host)).toSorted(), ['1000000', '3600000'])
    assert.equal(noteOf(home), '40 of 40 tasks done')
  },
)

t(
  '[PRICE-4] an array that spans a price change in the config pays the old price, and then the new one',
  () => {
    const [world, home, host] = two()
    submitJob(world, home, work({ tasks: '1-40', array: 1 }))
    go(world, home, host, 2)
    const before = [...view(host).entries('ledgerHolds')].reduce(
      (sum, [, { tasks }]) => sum + tasks,
      0,
    )
    const tariff = { ...host.self.tariff, coreHour: microcredits(7_200_000n) }
    configure(world, host, { tariff })
    go(world, home, host, 30)
    assert.equal(noteOf(home), '40 of 40 tasks done')
    const all = paid(host)
    assert.equal(Object.keys(all).toSorted(), ['3600000', '7200000'])
    assert.equal(all['3600000'], before)
  },
)

t(
  '[PRICE-5, PRICE-6] the advertised price changes by time of day, and a partner site pays its special price',
  () => {
    const partner = row({ name: 'partner', homes: ['site-a.example' as never] })
    const [world, home, host] = two(partner, row({ name: 'late', hours: ['sun 15:10-23:00'] }))
    const rate = (): bigint => view(home).get('offers', host.name)!.offer.rate_core_hour
    assert.equal([home.name, rate()], [partner.homes![0], 3_600_000n])
    // The budget covers one core-minute at the partner's price.
    submitJob(world, home, work({ budget: microcredits(20_000n) }))
    go(world, home, host, 2)
    assert.equal(noteOf(home), '1 of 1 task done')
    pass(world, 120_000)
    assert.equal(rate(), 1_000_000n)
  },
)

t('a site with very many attributes omits its price list, so that its offer still fits', () => {
  const [world, home, host] = two()
  const attributes = Array.from({ length: 48 }, (_, at) => ({
    name: `about_${at}`,
    value: 'x'.repeat(256),
  }))
  const homes = Array.from({ length: 16 }, (_, at) => `site-${at}.example` as never)
  const rows = Array.from({ length: 9 }, (_, at) => row({ name: `row-${at}`, homes }))
  configure(world, host, { attributes, prices: { offset_minutes: 0, rows } })
  pass(world, 60_000)
  const { offer } = view(home).get('offers', host.name)!
  assert.equal([offer.attributes.length, offer.prices], [48, undefined])
})

function configure(world: World, site: Site, change: Partial<Self>): void {
  site.self = { ...site.self, ...change }
  dispatch(world, site, { kind: 'configured' })
  carry(world)
}

t('[PRICE-2] each tariff is issued once, across restarts and config changes', () => {
  const rows = [
    row({ hours: ['mon'] }),
    row({ name: 'same', cores_min: 2 }),
    row({ name: 'gpus', gpus: 1 }),
  ]
  const [world, home, host] = two(...rows)
  assert.equal(said(host), [1_000_000n, 3_600_000n])
  const { tariff } = host.self
  for (let times = 0; times < 3; times++) {
    configure(world, host, { tariff: { ...tariff, coreHour: microcredits(5n) } })
    configure(world, host, { tariff })
    restart(world, host)
    dispatch(world, host, { kind: 'peerCameUp', site: home.name })
    dispatch(world, home, { kind: 'peerCameUp', site: host.name })
    carry(world)
    pass(world, 70_000)
  }
  assert.equal(said(host), [5n, 1_000_000n, 3_600_000n])
})

t('[PRICE-2, PRICE-3] GPU tariffs are issued on demand, when a call for bids needs them', () => {
  const [world, home, host] = two(row({ cores_min: 2 }))
  const pair = [home, host] as const
  assert.equal(said(host), [1_000_000n, 3_600_000n])
  assert.match(ask(world, pair, { walltime_seconds: 86_401 }, 1), /^walltime: /)
  assert.equal(said(host).length, 2, 'a refused call needs no tariff')
  assert.equal(ask(world, pair, {}, 1), '23600000')
  assert.equal(ask(world, pair, { cores: 2 }, 1), '7000000')
  assert.equal(ask(world, pair, { cores: 2 }, 2), '13000000')
  assert.equal(ask(world, pair, {}, 1), '23600000', 'the tariff already exists')
  assert.equal(ask(world, pair, {}, 2), '43600000')
  world.nowMs += 1_200_000
  assert.equal(
    ask(world, pair, {}, 3),
    'busy: the price for this size (cores: 1, GPUs: 3) is not published yet; try again in 40m',
  )
  assert.equal(ask(world, pair, {}, 0), '3600000', 'other calls are unaffected')
  assert.equal(ask(world, [host, host], {}, 3), '3600000', "the site's own calls are unaffected")
  assert.equal(said(host).length, 6)
  world.nowMs += 2_400_000
  assert.equal(ask(world, pair, {}, 3), '63600000')
})

function keep(site: Site, table: string, records: Readonly<Record<string, unknown>>): void {
  const tables = site.tables as Map<string, ReadonlyMap<string, unknown>>
  tables.set(table, new Map([...(tables.get(table) ?? []), ...Object.entries(records)]))
}

t(
  '[PRICE-1] a price tied to a queue applies to tasks that fit that queue, and they are submitted to it',
  () => {
    const bigmem = row({
      name: 'large',
      memory_mib_min: 4_096,
      core_hour: microcredits(5_000_000n),
    })
    const [world, home, host] = two({ ...bigmem, queue: 'bigmem' } as PriceRow)
    const large = { memory_mib: 16_384, cores: 4 }
    const pair = [home, host] as const
    assert.match(ask(world, pair, large, 0), /^memory: /, 'the queue has not been observed yet')
    const queue = {
      name: 'bigmem',
      coresTotal: 8,
      coresFree: 8,
      memoryMibTotal: 65_536,
      memoryMibFree: 65_536,
      coresPerTaskMax: 8,
      memoryMibPerTaskMax: 32_768,
      walltimeSecondsMax: 7_200,
      nodesTotal: 2,
      gpusTotal: 0,
      gpusFree: 0,
    }
    const observed = { ...small, memoryMibPerTaskMax: 8_192, coresPerTaskMax: 2 }
    dispatch(world, host, { kind: 'capacityObserved', capacity: { ...observed, queues: [queue] } })
    carry(world)
    assert.equal(ask(world, pair, large, 0), '5000000')
    assert.match(ask(world, pair, { ...large, memory_mib: 40_000 }, 0), /^cores: /)
    assert.equal(ask(world, pair, { memory_mib: 4_096, walltime_seconds: 7_201 }, 0), '3600000')
    assert.equal(bidFor(world, pair, { ...large, tasks: 9 }).kind, 'bid')
    const told = (): unknown => view(home).get('offers', host.name)?.offer.largest
    pass(world, 30_000)
    assert.equal(told(), [
      { cores: 2, memory_mib: 8_192, walltime_seconds: small.walltimeSecondsMax },
      { cores: 8, memory_mib: 32_768, walltime_seconds: 7_200 },
    ])
    const longer = { ...queue, walltimeSecondsMax: small.walltimeSecondsMax }
    dispatch(world, host, { kind: 'capacityObserved', capacity: { ...observed, queues: [longer] } })
    pass(world, 30_000)
    assert.equal(told(), undefined, 'one queue has the maximum of every resource')
    dispatch(world, host, { kind: 'capacityObserved', capacity: { ...observed, queues: [queue] } })
    // The home finds the queue in the offer, and the submission to the scheduler names it.
    pass(world, 30_000)
    submitJob(world, home, work({ ...large, tasks: '1-3', array: 1 }))
    pass(world, 3_000)
    const contracts = [...view(host).entries('hostContracts')].map(([, one]) => one)
    assert.equal(
      contracts.map(({ queue: name, slots }) => [name, slots]),
      [['bigmem', 2]],
    )
    assert.equal(
      ask(world, pair, { tasks: 2 }, 0),
      '3600000',
      "the default queue's cores are all free",
    )
  },
)

t(
  '[PRICE-3] a host refuses to bid once it reaches its hourly or total limit on tariffs issued on demand',
  () => {
    const [world, home, host] = two()
    const recent = Array(tariffsOnDemandMax.all).fill({ home: 'c.example', epochMs: world.nowMs })
    keep(host, 'tariffsAsked', { own: recent })
    assert.match(ask(world, [home, host], {}, 1), /^busy: .* try again in 1h$/)
    world.nowMs += 3_600_000
    const notes = Array.from({ length: tariffsStoredMax }, (_, at) => [String(at), 'a note'])
    keep(host, 'tariffNotes', Object.fromEntries(notes))
    assert.match(
      ask(world, [home, host], {}, 1),
      /^busy: .* the site's ledger has reached its tariff limit$/,
    )
  },
)
