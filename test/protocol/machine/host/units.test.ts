// Tests bids, credit holds and charges where the scheduler allocates more than a task requests, and
// the price of a GPU model, between two state machines.

import { microcredits } from '../../../../protocol/base/units.ts'
import { withGpuModel } from '../../../../protocol/rules/jobs/gpu-model.ts'
import type { AllocationUnit } from '../../../../protocol/rules/market/allocation-unit.ts'
import { inFullJobs } from '../../../../protocol/rules/market/contract.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  homeTranches,
  pass,
  runOpen,
  selfOf,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { openResponseTo } from './calls.ts'

const t = suite('units of allocation at a host')
const plain = selfOf({} as never, '' as never)
const credits = (count: number) => microcredits(BigInt(count) * 1_000_000n)
const wholeNodes = { cores: 1, nodes: [{ cores: 4, memory_mib: 4_096 }] }

/** The host has 8 cores. A core-second costs 1 credit, a GPU-second 10, and one of a slice 2. */
function two(unit: AllocationUnit): [World, Site, Site] {
  const free = { task: credits(0), gib_hour: credits(0), core_hour: credits(3_600) }
  const slice = {
    ...free,
    name: 'slice',
    gpu_model: 'a100_1g.10gb',
    gpu_hour: credits(7_200),
    factor_permille_max: 1_000,
  }
  const tariff = {
    ...plain.tariff,
    task: credits(0),
    gibHour: credits(0),
    coreHour: credits(3_600),
    gpuHour: credits(36_000),
    loadFactorMaxPermille: 1_000,
  }
  const credit = { ...plain.credit, defaultLimit: credits(1e6) }
  const [world, home, host] = federation(2, [
    {},
    { tariff, credit, prices: { offset_minutes: 0, rows: [slice] } },
  ])
  const routes = [
    { queue: 'main', conditions: [], limits: [], nodeLimits: [], coresFree: 8, gpusFree: 8, unit },
  ]
  const attributes = [{ name: 'gpu_models', value: 'a100_1g.10gb,a100_80gb' }]
  const more = {
    abilities: ['gpus' as const],
    nodesTotal: 2,
    gpusTotal: 8,
    gpusFree: 8,
    licences: [],
    queues: [],
    attributes,
  }
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ routes, more }) })
  pass(world, 60_000)
  return [world, home!, host!]
}

/** Runs a job whose tasks take 1 s of 100. Returns its holds, core-seconds and cost in credits. */
function run(
  [world, home, host]: [World, Site, Site],
  change: Parameters<typeof jobWith>[0],
): number[] {
  const job = {
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    cores: 1,
    memory_mib: 64,
    walltime_seconds: 100,
  } as const
  submitJob(world, home, jobWith({ ...job, budget: credits(1e6), tasks: '0', ...change }))
  for (let round = 0; round < 3; round++) {
    runOpen(world, host)
    takeAll(world, home)
    carry(world)
  }
  assert.ok(homeTranches(home).every(({ trouble }) => trouble === ''))
  const holds = [...view(host).entries('ledgerHolds')].map(([, hold]) => hold)
  const sum = (pick: (hold: (typeof holds)[number]) => number): number =>
    holds.reduce((total, hold) => total + pick(hold), 0)
  return [
    sum(({ amount }) => Number(amount) / 1e6),
    sum(({ used }) => used.core_s),
    sum(({ accepted }) => Number(accepted) / 1e6),
  ]
}

t('[UNIT-1] a bid has the slots that the allocated cores leave, and reserves those cores', () => {
  const slots = (unit: AllocationUnit, ...calls: readonly number[]): unknown[] => {
    const [world, home, host] = two(unit)
    return calls.map((tasks) => {
      const bid = openResponseTo(world, [home, host], { tasks })
      return bid?.kind === 'bid' ? bid.slots : 0
    })
  }
  assert.equal(slots({ cores: 2 }, 20), [4])
  assert.equal(slots(wholeNodes, 20), [8])
  assert.equal(slots(wholeNodes, 1, 20, 1), [1, 4, 0])
})

t('[UNIT-2] [UNIT-3] the credit hold and the charge cover the allocated cores', () => {
  assert.equal(run(two({ cores: 2 }), {}), [200, 2, 2])
  assert.equal(run(two(wholeNodes), {}), [400, 4, 4])
  assert.equal(run(two(wholeNodes), { tasks: '1-8', array: 1 }), [800, 8, 8])
  assert.equal(run(two({ cores: 1, memory_mib_per_core: 16 }), {}), [400, 4, 4])
})

t('[UNIT-5] a home refills whole nodes, except with its last tasks or an idle contract', () => {
  const allocated = { cores: 4, tasks: 4, millicores: 1_000 }
  const refill = (count: number, waiting: number, outstanding: number): number =>
    inFullJobs(count, waiting, { allocated, outstanding })
  assert.equal(
    [refill(7, 50, 4), refill(3, 50, 4), refill(3, 3, 4), refill(3, 50, 0)],
    [4, 0, 3, 3],
  )
})

t('[PRICE-10] a slice has its own price, and further cores do not multiply that of a GPU', () => {
  const withModel = (model: string) => ({ gpus: 1, requirements: withGpuModel(undefined, model) })
  assert.equal(run(two({ cores: 2 }), withModel('a100')), [1_200, 2, 12])
  assert.equal(run(two({ cores: 2 }), withModel('1g.10gb')), [400, 2, 4])
  const [, home, host] = two({ cores: 2 })
  const { prices } = view(home).get('offers', host.name)!.offer
  assert.equal(prices?.rows.length, 2)
})
