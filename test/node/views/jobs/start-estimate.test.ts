// Tests the expected start of pending and queued jobs.

import { expectedStarts } from '../../../../node/host/watch/expected-starts.ts'
import { jobSummary } from '../../../../node/views/jobs/job-view.ts'
import { freeAt, spreadWork } from '../../../../node/views/jobs/start/capacity-pool.ts'
import {
  batchStarts,
  estimateStart,
  newEstimator,
} from '../../../../node/views/jobs/start/start-estimate.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import { hourMs, minuteMs } from '../../../../protocol/base/units.ts'
import type { ObservedTask } from '../../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  pass,
  view,
} from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('expected start of a job')

/** Every job needs the whole host for an hour. */
function setUp() {
  const [world, home, host] = federation(2)
  let submissions = 0
  const submit = (change: Parameters<typeof jobWith>[0] = {}): JobId => {
    const nonce = String(++submissions).padStart(32, '0')
    const size = { cores: capacity().coresTotal, walltime_seconds: 3_600 }
    const job = jobWith({ inputs: '', inputs_bytes: 0, nonce, place: 'remote', ...size, ...change })
    dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
    carry(world)
    return job.id
  }
  const observe = (id: JobId, status: ObservedTask['status']): void => {
    const { tranche } = view(home!).get('homeTasks', taskKey(id, 0))!
    dispatch(world, host!, { kind: 'trancheStaged', tranche })
    dispatch(world, host!, { kind: 'tasksObserved', tasks: [{ tranche, task: 0, status }] })
    carry(world)
  }
  const fill = (): void => {
    dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ coresFree: 0 }) })
    pass(world, 10_000)
    // These sites do not gossip.
    const stored = view(home!).get('offers', host!.name)!
    const offer = { ...stored.offer, cores_free: 0, cores_idle: 0 }
    home!.tables.get('offers')!.set(host!.name, { ...stored, offer })
  }
  const start = (id: JobId): string | undefined => {
    const job = view(home!).get('jobs', id)!
    const found = estimateStart(home!, job, world.nowMs).start
    const summary = jobSummary(home!.tables, job)
    const row = batchStarts(newEstimator(home!, world.nowMs), job, summary)
    const [listed = row.waitingStartEpochMs] = Object.values(row.expectedStarts ?? {})
    assert.equal(listed ?? summary.wait?.untilEpochMs, found?.epochMs, 'squeue agrees with status')
    if (found?.epochMs === undefined) return found?.basis
    return `${found.basis} ${Math.round((found.epochMs - world.nowMs) / minuteMs)}`
  }
  return { world, home: home!, host: host!, submit, observe, fill, start }
}

t('on a full cluster, each job starts when the jobs before it reach their walltime', () => {
  const { world, submit, observe, fill, start } = setUp()
  const running = submit()
  observe(running, { kind: 'running', startedEpochMs: world.nowMs })
  fill()
  const jobs = [running, submit(), submit(), submit(), submit({ begin_ms: world.nowMs + hourMs })]
  assert.equal(jobs.map(start), [
    undefined,
    'forecast 60',
    'forecast 120',
    'forecast 180',
    'earliest 60',
  ])
})

t("[RUN-17] behind a cluster's own jobs, the start is unknown until its scheduler has one", () => {
  const { world, submit, observe, fill, start } = setUp()
  fill()
  const jobs = [submit(), submit()]
  assert.equal(jobs.map(start), ['other_work', 'other_work'])
  observe(jobs[0]!, { kind: 'queued', expectedEpochMs: world.nowMs + 5 * hourMs })
  pass(world, 1_000)
  assert.equal(jobs.map(start), ['scheduler 300', 'forecast 360'])
})

t('a waiting job names what it lacks, and a free site that only --sites excludes', () => {
  const { world, home, host, submit, fill } = setUp()
  fill()
  const startOf = (id: JobId) =>
    estimateStart(home, view(home).get('jobs', id)!, world.nowMs).start!
  const queued = startOf(submit({ place: 'anywhere', sites: [host.name] }))
  assert.equal(queued.shortage, {
    site: host.name,
    resource: 'cores',
    needed: 8,
    free: 0,
    total: 8,
  })
  assert.equal(queued.freeSite, home.name)
  const remote = startOf(submit({ sites: [host.name] }))
  assert.equal([remote.shortage, remote.freeSite], [queued.shortage, undefined])
})

t('[RUN-17] only large changes of the earliest estimate of a tranche are reported', () => {
  const poll = (...minutes: number[]) =>
    minutes.map((at, taskIndex) => ({
      tag: 'a',
      taskIndex,
      status: { kind: 'queued' as const, startsEpochMs: at * minuteMs },
    }))
  const first = expectedStarts(new Map(), poll(90, 60), 0)
  assert.equal(first.get('a'), { task: 1, epochMs: hourMs })
  assert.equal(expectedStarts(first, poll(90, 63), 0).get('a'), first.get('a'))
  assert.equal(expectedStarts(first, poll(30, 63), 0).get('a'), { task: 0, epochMs: hourMs / 2 })
  assert.equal(expectedStarts(first, poll(0, 365 * 24 * 60), 0).size, 0)
})

t('the work of a large array is spread over the cores as they become free', () => {
  const pools = [0, 10, 99].map((epochMs) => [{ epochMs, units: 2 }])
  assert.equal(spreadWork(pools, 60), 20)
  assert.equal(
    pools.map((pool) => freeAt(pool, 2)),
    [20, 20, 99],
  )
})
