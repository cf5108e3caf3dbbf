// Tests price rows with hours, between two state machines: a row that must cover the whole
// walltime, daylight saving time, and how homes read both in the offer.

import { pricesResponse } from '../../../../node/views/site/prices-view.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { pricesOf } from '../../../../protocol/rules/market/offer.ts'
import {
  priceEnds,
  rowFor,
  rowsAtAnyTime,
  smallTask,
  type PriceList,
  type PriceRow,
} from '../../../../protocol/rules/market/prices.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  selfOf,
  submitJob,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { bidFor } from './calls.ts'

const t = suite('time-of-day prices')
const plain = selfOf({} as never, '' as never)
const hourMs = 3_600_000
const sunday = (hour: number, minute = 0): number => Date.UTC(2025, 5, 15, hour, minute)

const cheap: PriceRow = {
  name: 'cheap',
  hours: ['15:00-18:00'],
  whole_walltime: {},
  task: microcredits(0n),
  core_hour: microcredits(1_000_000n),
  gib_hour: microcredits(0n),
  gpu_hour: microcredits(0n),
  factor_permille_max: 1_000,
}

/** It is 15:06:40 UTC on a Sunday. */
function two(change: Partial<PriceList> = {}): [World, Site, Site] {
  const credit = { ...plain.credit, defaultLimit: microcredits(10n ** 12n) }
  const prices = { offset_minutes: 0, rows: [cheap], ...change }
  const [world, home, host] = federation(2, [{}, { credit, prices }])
  return [world, home!, host!]
}

const offerAt = (home: Site, host: Site) => view(home).get('offers', host.name)!.offer
const taskOf = (walltimeSeconds: number) => ({ ...smallTask, walltimeSeconds })

t('[PRICE-7] a time-of-day price applies only to a task that would end within its hours', () => {
  const [world, home, host] = two()
  const rate = (walltime_seconds: number): bigint | undefined => {
    const answer = bidFor(world, [home, host], { walltime_seconds })
    return answer.kind === 'bid' ? view(host).get('ledgerTariffs', answer.tariff)?.core_hour : 0n
  }
  assert.equal([rate(10_000), rate(10_400), rate(80_000)], [1_000_000n, 3_600_000n, 3_600_000n])
  pass(world, hourMs)
  assert.equal([rate(6_000), rate(10_000)], [1_000_000n, 3_600_000n])
})

t(
  '[PRICE-7] a home derives the applicable price from the offer, for now and for a later start',
  () => {
    const [world, home, host] = two({ rows: [{ ...cheap, walltime_seconds_max: 9_000 }] })
    pass(world, hourMs)
    const list = pricesOf(offerAt(home, host))
    const tomorrow = sunday(15) + 24 * hourMs
    assert.equal(rowFor(list, taskOf(8_000), world.nowMs).name, 'default')
    assert.equal(priceEnds(list, taskOf(8_000), world.nowMs), tomorrow)
    assert.equal(rowFor(list, taskOf(8_000), tomorrow).name, 'cheap')
    assert.equal(rowFor(list, taskOf(9_001), tomorrow).name, 'default')
    assert.equal(priceEnds(list, taskOf(3_600), world.nowMs), sunday(16, 59))
    const [shown] = pricesResponse(home.tables, home.name, host.name, world.nowMs)!.rows
    assert.equal([shown?.wholeWalltime, shown?.walltimeSecondsMax], [true, 9_000])
  },
)

t('[PRICE-7] a default budget ignores a price whose time window is too short for the task', () => {
  const [, home, host] = two()
  const names = (seconds: number): string[] =>
    rowsAtAnyTime(pricesOf(offerAt(home, host)), taskOf(seconds)).map(({ name }) => name)
  assert.equal([names(10_000), names(11_000)], [['cheap', 'default'], ['default']])
})

t(
  "[PRICE-7] a queued task returns to the home if it can no longer finish within its price's time window",
  () => {
    const [world, home, host] = two()
    submitJob(
      world,
      home,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        budget: microcredits(10n ** 12n),
        tasks: '1-2',
        array: 1,
        walltime_seconds: 3_600,
      }),
    )
    pass(world, 2_000)
    const { id: tranche } = hostTranches(host)[0]!
    dispatch(world, host, { kind: 'trancheStaged', tranche })
    dispatch(world, host, { kind: 'trancheSubmitted', tranche, localId: '1' })
    const status = { kind: 'running', startedEpochMs: world.nowMs } as const
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task: 1, status }] })
    carry(world)
    const cancelled = (): unknown[] =>
      host.effects.flatMap((one) => (one.kind === 'cancelTranche' ? [one.tasks] : []))
    pass(world, sunday(16, 59) - world.nowMs)
    assert.equal(cancelled(), [])
    pass(world, 20_000)
    assert.equal(cancelled(), [[[2, 2]]])
  },
)

t(
  "[PRICE-7] a task whose inputs arrive too late to end within its price's hours is not submitted",
  () => {
    const [world, home, host] = two()
    submitJob(
      world,
      home,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        budget: microcredits(10n ** 12n),
        walltime_seconds: 10_200,
      }),
    )
    pass(world, 180_000)
    dispatch(world, host, { kind: 'trancheStaged', tranche: hostTranches(host)[0]!.id })
    assert.ok(host.effects.every(({ kind }) => kind !== 'submitTranche'))
    assert.equal(
      [...view(host).entries('hostTasks')].map(([, { how }]) => how),
      ['stopped'],
    )
  },
)

t('[PRICE-8] the offer has the current UTC offset and its next changes', () => {
  const offset_changes = [-10, 16, 5_000, 9_000].map((hour, at) => ({
    at_ms: sunday(hour),
    offset_minutes: at % 2 === 0 ? 120 : 60,
  }))
  const [world, , host] = two({ offset_minutes: 60, offset_changes })
  const offered = (): unknown[] => {
    const { prices } = offerAt(host, host)
    return [prices?.offset_minutes, prices?.offset_changes]
  }
  assert.equal(offered(), [120, offset_changes.slice(1, 3)])
  pass(world, sunday(16) + 1_000 - world.nowMs)
  assert.equal(offered(), [60, offset_changes.slice(2)])
})
