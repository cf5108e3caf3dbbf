// Tests how routes restrict the bids of a host.

import type { Bid } from '../../../../protocol/rules/market/bid.ts'
import {
  selectRoute,
  taskSizeOf,
  type RouteOption,
} from '../../../../protocol/rules/market/routes.ts'
import { assert, suite } from '../../../harness.ts'
import { capacity, dispatch, federation } from '../pair.ts'
import { ask, bidFor } from './calls.ts'

const t = suite('routes of a host')
const route = { conditions: [], limits: [], nodeLimits: [], coresFree: 8, gpusFree: 0 }
const routes: RouteOption[] = [
  {
    ...route,
    route: 0,
    queue: 'short',
    coresFree: 1,
    conditions: [{ quantity: 'walltime', max: 60, source: 'route 1' }],
  },
  {
    ...route,
    route: 1,
    queue: 'long',
    running: { jobs: 2 },
    limits: [{ quantity: 'cores', max: 2, source: 'QOS long' }],
  },
]

function routed(offered = routes) {
  const [world, home, host] = federation(2)
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ routes: offered }) })
  return [world, [home!, host!]] as const
}

t('[SELECT-1] a call that no route accepts is refused with the limit', () => {
  const refusal = ask(...routed(), { cores: 3, walltime_seconds: 61 }, 0)
  assert.equal(refusal, 'cores: a task requests 3 cores, but QOS long allows at most 2 cores')
})

t(
  '[SELECT-1] a task below a minimum is rejected, so that the home still offers larger ones',
  () => {
    const limits = [
      { quantity: 'walltime', min: 120, source: 'QOS long' },
      { quantity: 'cores', max: 2, source: 'QOS long' },
    ] as const
    const sites = routed([{ ...route, queue: 'long', limits }])
    const refusalOf = (cores: number) => String(ask(...sites, { cores, walltime_seconds: 60 }, 0))
    assert.match(refusalOf(1), /^ability: rejected: .* QOS long requires at least 2m$/)
    assert.match(refusalOf(3), /^walltime: /)
  },
)

t('[SELECT-1] the refusal of a GPU task names the limit of the queue that has GPUs', () => {
  const withoutGpus: RouteOption = {
    ...route,
    queue: 'highmem',
    limits: [{ quantity: 'memory', min: 9_000, source: 'QOS highmem' }],
    nodeLimits: [{ quantity: 'gpus', max: 0, source: 'queue highmem' }],
  }
  const size = taskSizeOf([{ nodes: 1, cores: 4, memoryMib: 100, gpus: 1 }], 60)
  assert.equal(selectRoute([routes[1]!, withoutGpus], size), {
    ok: false,
    refusal: {
      reason: 'cores',
      detail: 'a task requests 4 cores, but QOS long allows at most 2 cores',
    },
  })
})

t('[SELECT-1] [SELECT-3] a bid has only the slots that its route can start', () => {
  const sites = routed()
  const calls = [{}, { cores: 2 }, { walltime_seconds: 61 }]
  const bids = calls.map((call) => bidFor(...sites, { tasks: 4, ...call }) as Bid)
  assert.equal(
    bids.map(({ slots }) => slots),
    [1, 0, 2],
  )
  assert.ok(bids.every((bid) => bid.queue_slots > 0 && bid.queue_seconds >= 60))
})
