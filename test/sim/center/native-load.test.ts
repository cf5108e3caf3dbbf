// Placement under native load, on small synthetic workloads.

import { assert, suite } from '../../harness.ts'
import { seededRandom } from '../random.ts'
import type { GuestOrder } from '../swf/easy-scheduler.ts'
import type { TraceJob } from '../swf/workload.ts'
import { measuresOf, waitMinutes } from './native-load.ts'
import { replayProduction } from './native-production.ts'
import { replayModel, type MixedLoad } from './native-replay.ts'
import { hourMs, minuteMs } from './new-sites.ts'
import { fewerMessages } from './traces.ts'

const t = suite('placement under native load')
const options = { seed: 1, size: 1, cpuSecondsMax: Infinity }

/** Its walltime is three times its run time. */
function job(site: number, minute: number, minutes: number, cores = 8): TraceJob {
  const times = { submitMs: minute * minuteMs, runMs: minutes * minuteMs }
  return { site, cores, ...times, walltimeSeconds: 180 * minutes }
}

function loadOf(grid: TraceJob[], native: TraceJob[], guests: GuestOrder): MixedLoad {
  const workloads = [0, 1, 2].map((at) => ({
    processors: 8,
    jobs: [...native, ...grid].filter(({ site }) => site === at),
  }))
  return { workloads, gridJobs: new Set(grid), guests, untilMs: 12 * hourMs }
}

function measure(load: MixedLoad) {
  const all = measuresOf(load, replayProduction(load, options, fewerMessages))
  return (name: string) => all.find((one) => one.name === name)!
}

t('a job starts where cores are free first, and keeps its place at home', () => {
  const ours = job(0, 20, 5)
  const native = [job(0, 0, 60), job(0, 21, 200), job(1, 0, 40), job(1, 30, 200), job(2, 0, 200)]
  for (const [guests, minutes] of [
    ['in order', 20],
    ['last', 40],
  ] as const) {
    const load = loadOf([ours], native, guests)
    assert.equal(waitMinutes(replayModel(load, 'at home'), ours), 40)
    assert.equal(waitMinutes(replayModel(load, 'everywhere'), ours), minutes)
    const of = measure(load)
    assert.equal(Math.floor(of('mean wait').value), minutes)
    assert.equal(
      [of('submissions per job').value, of('cancellations per job').value],
      [2, guests === 'last' ? 2 : 1],
    )
  }
})

t('a forwarded job waits for its proxy, and otherwise as a native job', () => {
  const [toIdle, toBusy, atHome] = [job(0, 20, 5), job(0, 40, 5), job(0, 80, 5)]
  const others = [job(0, 0, 90), job(1, 30, 30), job(1, 70, 200), job(2, 0, 200)]
  const load = loadOf([toIdle, toBusy, atHome], others, 'last')
  const native = replayProduction(load, options, fewerMessages, 'native')
  const overflow = replayProduction(load, options, fewerMessages, 'overflow')
  assert.equal(
    [toIdle, toBusy, atHome].map((one) => overflow.starts.get(one)!.at),
    [1, 1, 0],
  )
  const added = (one: TraceJob): number =>
    60 * (waitMinutes(overflow, one) - waitMinutes(native, one))
  assert.ok(added(toBusy) > 0 && added(toBusy) < 5, `${added(toBusy)} s`)
  assert.equal(added(atHome), 0)
})

t(
  '[BID-16] jobs fill a hole at a host that predicts a late start, behind their own wide ones',
  () => {
    const wide = [job(0, 15, 60), job(0, 16, 60), job(0, 17, 60)]
    const small = [job(0, 20, 10, 1), job(0, 20, 10, 1), job(0, 20, 10, 1)]
    const others = [job(0, 0, 100), job(1, 0, 100, 5), job(1, 1, 100), job(2, 0, 100)]
    const load = { ...loadOf([...wide, ...small], others, 'last'), untilMs: 25 * minuteMs }
    for (const way of ['native', 'overflow'] as const) {
      const { starts } = replayProduction(load, options, fewerMessages, way)
      assert.equal(
        small.map((one) => starts.get(one)?.at),
        [1, 1, 1],
        way,
      )
    }
  },
)

t('a job that has not started counts as late, and its wait as a lower bound', () => {
  const load = loadOf(
    [job(0, 20, 5)],
    [0, 1, 2].map((site) => job(site, 0, 60)),
    'last',
  )
  const of = measure({ ...load, untilMs: 30 * minuteMs })
  assert.equal([of('mean wait').value, of('mean wait').isLowerBound], [10, true])
  assert.equal(of('grid jobs not started').value, 1)
  assert.equal(of('over an hour later than at home').value, 100)
})

t('on a random workload, waits are close to those of the ideal model', () => {
  const random = seededRandom(1, 'native load')
  const jobs = Array.from({ length: 120 }, (_, at) =>
    job(random.pick([0, 0, 1, 2]), 15 + 2 * at, random.between(2, 25), random.pick([1, 2, 4, 8])),
  )
  const grid = jobs.filter((_, at) => at % 10 === 9)
  const of = measure(
    loadOf(
      grid,
      jobs.filter((one) => !grid.includes(one)),
      'last',
    ),
  )
  const { value, peer } = of('mean wait, relative to home')
  assert.ok(value < 1 && value < peer!.value + 0.1, `${value}; ideal: ${peer!.value}`)
  assert.equal(of('over an hour later than at home').value, 0)
  const lost = of('core time lost at gates').value
  assert.ok(lost > 0 && lost < 0.5, `${lost}`)
})
