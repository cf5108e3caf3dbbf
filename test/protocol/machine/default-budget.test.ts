// Tests the default budget of a job that sets none, between sites in memory.

import { microcredits } from '../../../protocol/base/units.ts'
import { defaultBudget } from '../../../protocol/machine/home/prices/default-budget.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { federation, view } from './pair.ts'

const t = suite('default budget of a job')
const cr = (credits: number) => microcredits(BigInt(credits) * 1_000_000n)

/** A core-hour costs this much when the site is idle, and twice that when it is full. */
function selling(credits: number, more: Partial<Self> = {}): Partial<Self> {
  return {
    tariff: {
      task: cr(0),
      coreHour: cr(credits),
      gibHour: cr(0),
      speedPermille: 1_000,
      loadFactorMaxPermille: 2_000,
    },
    credit: { defaultLimit: cr(1_000_000), limits: new Map() },
    ...more,
  }
}

/** Returns budget and need in credits for jobs of 5 cores and 20 hours, unless changed. */
function budgetsAmong(...sites: Partial<Self>[]) {
  const [world, home, ...hosts] = federation(sites.length, sites)
  const { document } = jobWith({ place: 'anywhere', cores: 5, walltime_seconds: 20 * 3_600 })
  const of = (change: Partial<JobDocument> = {}): number[] => {
    const reader = { self: home!.self, view: view(home!), now: world.nowMs }
    const { budget, needed } = defaultBudget(reader, { ...document, tasks: '0', ...change })
    return [budget, needed].map((amount) => Number(amount) / 1e6)
  }
  return { of, home: home!, hosts }
}

const limited = { defaultBudgetMax: cr(5_000) }

t(
  '[JOB-15] the budget covers all tasks at full-load prices, within a minimum and a maximum',
  () => {
    const { of } = budgetsAmong(limited, selling(1))
    assert.equal(of(), [200, 200])
    assert.equal(of({ walltime_seconds: 3_600 }), [100, 10])
    assert.equal(of({ tasks: '1-10' }), [2_000, 2_000])
    assert.equal(of({ tasks: '1-100' }), [5_000, 20_000])
    assert.equal(of({ place: 'home' }), [100, 0])
  },
)

t(
  '[JOB-15] the budget is 100 credits if no maximum is configured, and a lower maximum caps it',
  () => {
    assert.equal(budgetsAmong({}, selling(1)).of(), [100, 200])
    assert.equal(budgetsAmong({ defaultBudgetMax: cr(20) }, selling(1)).of(), [20, 200])
  },
)

t('[JOB-15] an expensive site raises the budget only for jobs that must run there', () => {
  const { of, hosts } = budgetsAmong(limited, selling(1), selling(20))
  assert.equal(of(), [200, 200])
  assert.equal(of({ sites: [hosts[1]!.name] }), [4_000, 4_000])
  assert.equal(of({ requirements: `site == "${hosts[1]!.name}"` }), [4_000, 4_000])
})

t(
  '[JOB-15] the low prices of a site that extends no credit to the home do not lower the budget',
  () => {
    const closed = selling(1, { credit: { defaultLimit: cr(0), limits: new Map() } })
    assert.equal(budgetsAmong(limited, closed, selling(3)).of(), [600, 600])
  },
)

t('[JOB-15] the budget covers the most expensive hour of the week', () => {
  const rates = { task: cr(0), gib_hour: cr(0), gpu_hour: cr(0), factor_permille_max: 1_000 }
  const rows = [
    { name: 'peak', hours: ['wed 03:00-04:00'], core_hour: cr(7), ...rates },
    { name: 'wide', cores_min: 6, core_hour: cr(40), ...rates },
  ]
  const host = selling(1, { prices: { offset_minutes: 0, rows } })
  assert.equal(budgetsAmong(limited, host).of(), [700, 700])
})

t("[JOB-15] until other sites' offers arrive, the budget is based on the home's own prices", () => {
  const { of, home, hosts } = budgetsAmong(selling(2, limited), selling(1))
  home.tables.get('offers')!.delete(hosts[0]!.name)
  assert.equal(of(), [400, 400])
})

t(
  '[JOB-15] before the home publishes its first offer, the budget uses its configured prices',
  () => {
    const { of, home } = budgetsAmong(selling(2, limited), selling(1))
    home.tables.get('offers')!.clear()
    assert.equal(of(), [400, 400])
    assert.equal(of({ place: 'home' }), [100, 0])
  },
)

t(
  "[JOB-15] before the home's first offer, the budget uses the higher of its queue and default prices",
  () => {
    const rates = { task: cr(0), gib_hour: cr(0), gpu_hour: cr(0), factor_permille_max: 1_000 }
    const budgets = [1, 7].map((credits) => {
      const rows = [{ name: 'short', queue: 'short', core_hour: cr(credits), ...rates }]
      const own = selling(2, { ...limited, prices: { offset_minutes: 0, rows } })
      const { of, home } = budgetsAmong(own, selling(1))
      home.tables.get('offers')!.clear()
      return of()[0]
    })
    assert.equal(budgets, [400, 700])
  },
)
