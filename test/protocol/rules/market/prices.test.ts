// Tests which row of a price list applies to a task, until when, and what its GPUs add to a
// contract's core-hour rate. Covers the manual's examples, then random lists against a reference
// implementation that checks every minute of a week.

import { shaped, unshape } from '../../../../protocol/base/shape.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { parseHours } from '../../../../protocol/rules/jobs/hours.ts'
import { price } from '../../../../protocol/rules/ledger/tariff.ts'
import {
  coresAndGpus,
  loadFactorOf,
  priceEnds,
  priceListShape,
  ratesFor,
  rowFor,
  smallTask,
  type PricedTask,
  type PriceList,
  type PriceRow,
} from '../../../../protocol/rules/market/prices.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'
import { siteNamed } from './notes.ts'

const t = suite('site price lists')
const credits = (count: number): PriceRow['task'] => microcredits(BigInt(count * 1_000_000))
const hourMs = 3_600_000
/** A time in the week that began on Monday, January 5, 1970. */
const at = (day: number, hour: number, minute = 0): number =>
  Date.UTC(1970, 0, 5 + day, hour, minute)

const byDefault: PriceRow = {
  name: 'default',
  task: credits(0),
  core_hour: credits(3),
  gib_hour: credits(0),
  gpu_hour: credits(20),
  factor_permille_max: 2_000,
}
const partner = siteNamed('a.example')
const prices: PriceList = {
  offset_minutes: 60,
  rows: [
    {
      ...byDefault,
      name: 'night',
      hours: ['mon-sun 20:00-07:00'],
      core_hour: credits(1),
      gpu_hour: credits(12),
    },
    { ...byDefault, name: 'partners', homes: [partner], core_hour: credits(2.4) },
    { ...byDefault, name: 'large', memory_mib_min: 262_144, core_hour: credits(5) },
    byDefault,
  ],
}

t("the first row that matches the task's home, hour, GPUs and size applies", () => {
  const name = (day: number, hour: number, task: Partial<PricedTask> = {}): string =>
    rowFor(prices, { ...smallTask, ...task }, at(day, hour)).name
  assert.equal(name(2, 12), 'default')
  assert.equal(name(2, 18), 'default')
  assert.equal(name(2, 19), 'night', 'it is 20:00 in local time')
  assert.equal(name(2, 6), 'default')
  assert.equal(name(2, 12, { home: partner }), 'partners')
  assert.equal(name(2, 22, { home: partner }), 'night', 'the earlier row takes precedence')
  assert.equal(name(2, 12, { memoryMib: 262_144 }), 'large')
  assert.equal(name(2, 12, { memoryMib: 262_143 }), 'default')
  const row = (change: Partial<PriceRow>, task: Partial<PricedTask>): string =>
    rowFor(
      { offset_minutes: 0, rows: [{ ...byDefault, name: 'one', ...change }, byDefault] },
      { ...smallTask, ...task },
      at(0, 0),
    ).name
  assert.equal(row({ gpus: 1 }, { gpus: 4 }), 'one')
  assert.equal(row({ gpus: 1 }, {}), 'default')
  assert.equal(row({ gpus: 0 }, { gpus: 4 }), 'default')
  assert.equal(row({ cores_min: 8, cores_max: 16 }, { cores: 16 }), 'one')
  assert.equal(row({ cores_min: 8, cores_max: 16 }, { cores: 17 }), 'default')
  assert.equal(row({ memory_mib_max: 8 }, { memoryMib: 9 }), 'default')
  assert.equal(row({ walltime_seconds_max: 60 }, { walltimeSeconds: 60 }), 'one')
  assert.equal(row({ walltime_seconds_max: 60 }, { walltimeSeconds: 61 }), 'default')
  assert.equal(
    row({ hours: ['full moon'] }, {}),
    'default',
    'hours in the format of a later version',
  )
})

t(
  "a task's GPU cost is folded into its core-hour rate, with an error below one microcredit per core-hour",
  async () => {
    assert.equal(ratesFor(byDefault, { cores: 4, gpus: 1 }).core_hour, credits(8))
    assert.equal(ratesFor(byDefault, { cores: 4, gpus: 0 }).core_hour, credits(3))
    await always(
      fc.property(
        fc.bigInt(0n, 10n ** 12n),
        fc.bigInt(0n, 10n ** 12n),
        fc.integer({ min: 1, max: 256 }),
        fc.integer({ min: 1, max: 16 }),
        fc.integer({ min: 0, max: 1_000_000 }),
        (core, gpu, cores, gpus, seconds) => {
          const row = { ...byDefault, core_hour: microcredits(core), gpu_hour: microcredits(gpu) }
          const rates = ratesFor(row, { cores, gpus })
          const paid = price(rates, 1_000, { tasks: 1, core_s: cores * seconds, gib_s: 0 })
          const due = (BigInt(seconds) * (core * BigInt(cores) + gpu * BigInt(gpus))) / 3_600n
          const most = due + 1n + BigInt(cores * seconds) / 3_600n
          assert.ok(
            paid >= due && paid <= most,
            'the excess is less than one microcredit per core-hour',
          )
          const apart = coresAndGpus(rates.core_hour, row, { cores, gpus })
          assert.equal([apart.core_hour, apart.gpu_hour], [core, gpu])
        },
      ),
    )
    const dear = { ...byDefault, gpu_hour: microcredits((1n << 63n) - 1n) }
    assert.equal(ratesFor(dear, { cores: 1, gpus: 9 }).core_hour, (1n << 63n) - 1n)
  },
)

t("the part of a bid's core-hour rate above the listed rate is attributed to GPUs", () => {
  const apart = (coreHour: number): number[] =>
    Object.values(coresAndGpus(credits(coreHour), byDefault, { cores: 4, gpus: 2 }))
      .slice(0, 2)
      .map((value) => Number(value) / 1e6)
  assert.equal(apart(10), [3, 14])
  assert.equal(apart(2), [2, 0], 'a site without a GPU price')
})

t(
  'a price expires at the next time when the price list gives different rates for the same task',
  () => {
    const ends = (from: number, task: Partial<PricedTask> = {}): number | undefined =>
      priceEnds(prices, { ...smallTask, ...task }, from)
    assert.equal(ends(at(2, 12)), at(2, 19))
    assert.equal(ends(at(2, 19)), at(3, 6))
    assert.equal(ends(at(2, 23, 30)), at(3, 6))
    const same = { ...byDefault, name: 'same', hours: ['mon 12:00-13:00'] }
    const list = { offset_minutes: 0, rows: [same, byDefault] }
    assert.equal(
      priceEnds(list, smallTask, at(0, 0)),
      undefined,
      'a row with another name and the same rates is the same price',
    )
    assert.equal(priceEnds({ ...list, rows: [byDefault] }, smallTask, at(0, 0)), undefined)
  },
)

const hoursText = fc
  .tuple(fc.constantFrom('mon', 'tue-thu', 'fri-mon', 'sun', 'mon-sun'), fc.nat(95), fc.nat(95))
  .map(([days, from, until]) => {
    const two = (count: number): string => String(count).padStart(2, '0')
    const time = (quarter: number): string => `${two(quarter >> 2)}:${two((quarter & 3) * 15)}`
    return `${days} ${time(from)}-${time(until)}`
  })
const drawnRow = fc
  .record({
    name: fc.constantFrom('a', 'b', 'c'),
    hours: fc.array(hoursText, { minLength: 1, maxLength: 3 }),
    core_hour: fc.constantFrom(credits(1), credits(2)),
  })
  .map((row): PriceRow => ({ ...byDefault, ...row }))
const drawnList = fc.record({
  offset_minutes: fc.constantFrom(-570, 0, 60, 840),
  rows: fc.array(drawnRow, { maxLength: 4 }).map((rows) => [...rows, byDefault]),
})

/** Checks the time against a week that is expanded minute by minute. */
function isIn(hours: readonly string[] | undefined, nowMs: number, offset: number): boolean {
  if (!hours) return true
  const minute = Math.floor((nowMs - Date.UTC(1970, 0, 5)) / 60_000) + offset
  const ofWeek = ((minute % 10_080) + 10_080) % 10_080
  return hours.some((text) => {
    const read = parseHours(text)
    return (
      read.ok &&
      read.value.some(
        ({ from, until }) => (ofWeek >= from && ofWeek < until) || ofWeek + 10_080 < until,
      )
    )
  })
}

t('random price lists match a reference that checks every quarter of an hour', async () => {
  await always(
    fc.property(drawnList, fc.nat(7 * 96 - 1), (list, quarter) => {
      const slow = (now: number): PriceRow =>
        list.rows.find(({ hours }) => isIn(hours, now, list.offset_minutes))!
      const from = at(0, 0) + quarter * 15 * 60_000
      assert.equal(rowFor(list, smallTask, from), slow(from))
      let [end, quarters] = [undefined as number | undefined, 0]
      while (end === undefined && ++quarters <= 7 * 96) {
        const now = from + (quarters * hourMs) / 4
        if (slow(now).core_hour !== slow(from).core_hour) end = now
      }
      assert.equal(priceEnds(list, smallTask, from), end)
    }),
    { numRuns: 300 },
  )
})

t('a price list round-trips', () => {
  const read = shaped(priceListShape, unshape(prices))
  assert.equal(read.ok && read.value, prices)
  assert.ok(!shaped(priceListShape, unshape({ ...prices, rows: [] })).ok)
  assert.ok(!shaped(priceListShape, unshape({ ...prices, rows: Array(18).fill(byDefault) })).ok)
})

t('the price factor rises with the load, up to the maximum in the price list row', () => {
  const factor = (most: number, coresFree: number): number =>
    loadFactorOf(most, { coresTotal: 8, coresFree })
  const factors = [8, 4, 0, -3, 12].map((free) => factor(2_000, free))
  assert.equal(factors, [1_000, 1_500, 2_000, 2_000, 1_000])
  assert.equal(factor(1_000, 0), 1_000)
  assert.equal(loadFactorOf(2_000, { coresTotal: 0, coresFree: 0 }), 1_000)
})
