// Tests the wait that a cluster with other jobs bids, and what a home concludes from it.

import { whyRow } from '../../../../node/views/jobs/start/why-row.ts'
import type { CapacityRecord } from '../../../../protocol/machine/model/capacity-records.ts'
import type { ConstrainedJob } from '../../../../protocol/machine/model/current-job.ts'
import type { Quoted } from '../../../../protocol/machine/model/quote-records.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { unknownWaitSeconds } from '../../../../protocol/rules/market/queue-wait.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { request } from '../control/requests.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  homeTranches,
  pass,
  view,
  type Site,
} from '../pair.ts'

const t = suite('waits at clusters with other jobs')
const small = { inputs: '', inputs_bytes: 0, walltime_seconds: 600 } as const
const full = { coresFree: 0, tasksQueued: 3 }

function clusters() {
  const [world, ...sites] = federation(2)
  const [home, host] = sites as [Site, Site]
  const scheduler = { waitSeconds: 0, tests: 0 }
  const deliver = (): void => carry(world)
  const settle = (): void => {
    deliver()
    for (const effect of host.effects.splice(0)) {
      if (effect.kind !== 'testRequest') continue
      scheduler.tests++
      const verdict = { kind: 'accepted', waitSeconds: scheduler.waitSeconds } as const
      dispatch(world, host, { kind: 'requestTested', test: effect.test, verdict, commands: 1 })
    }
    deliver()
  }
  const quote = (change: Partial<ConstrainedJob> = {}): Quoted => {
    const document = { ...jobWith({ ...small, place: 'remote' }).document, ...change }
    dispatch(world, home, { kind: 'quoteRequested', request: `q${world.nowMs++}`, document })
    settle()
    return home.effects.findLast((one) => one.kind === 'answer')!.answer as Quoted
  }
  return {
    world,
    home,
    host,
    scheduler,
    quote,
    observe(site: Site, change: Partial<CapacityRecord>): void {
      dispatch(world, site, { kind: 'capacityObserved', capacity: capacity(change) })
      pass(world, 10_000)
      // These sites do not gossip.
      dispatch(world, home, { kind: 'offerReceived', kept: view(host).get('offers', host.name)! })
    },
    /** Returns the host's free slots, queue slots and wait. */
    bid(change?: Partial<ConstrainedJob>) {
      const row = whyRow(host.name, quote(change).entries[host.name]!)
      return [row.slots, row.queueSlots, row.startInSeconds]
    },
    /** Returns the site that gets the job. */
    submit(change: Partial<JobDocument>, constraints: { deadline_ms?: number } = {}) {
      const nonce = String(world.nowMs++).padStart(32, '0')
      const job = jobWith({ ...small, nonce, place: 'anywhere', ...change })
      dispatch(world, home, {
        kind: 'jobSubmitted',
        request: 'r',
        job,
        alter: request({ verb: 'alter', change: constraints }),
      })
      settle()
      return homeTranches(home).find((one) => one.job === job.id)?.host
    },
  }
}

t('[BID-16] an estimate serves its size class for a minute, and overrides idle cores', () => {
  const { world, host, scheduler, observe, bid } = clusters()
  observe(host, { ...full, coresFree: 4, testsRequests: true })
  assert.equal([bid(), bid({ walltime_seconds: 700 }), scheduler.tests], [[1, 0, 0], [1, 0, 0], 2])
  scheduler.waitSeconds = 9_000
  pass(world, 60_000)
  assert.equal(bid(), [0, 1, 9_000])
  pass(world, 10_000)
  assert.equal([bid({ walltime_seconds: 700 }), scheduler.tests], [[0, 1, 8_990], 3])
  observe(host, { testsRequests: true })
  pass(world, 60_000)
  assert.equal([bid(), scheduler.tests], [[1, 0, 0], 3])
})

t('[BID-16] estimates leave budget for new shapes, and expire if they are not renewed', () => {
  const { world, host, scheduler, observe, bid } = clusters()
  observe(host, { ...full, testsRequests: true })
  scheduler.waitSeconds = 9_000
  for (let at = 0; at < 55; at++) bid({ walltime_seconds: 600 + at })
  pass(world, 100_000)
  assert.equal(bid(), [0, 1, 8_900])
  pass(world, 200_000)
  assert.equal([bid(), scheduler.tests], [[0, 1, undefined], 55])
  assert.equal(bid({ cores: 2 }), [0, 1, 9_000])
})

t('[BID-16] other jobs make the wait unknown', () => {
  const { host, observe, bid, quote, submit } = clusters()
  submit({ place: 'remote', cores: 8 })
  assert.equal(bid(), [0, 1, 600])
  observe(host, { tasksQueued: 2 })
  assert.equal(bid(), [0, 1, undefined])
  assert.equal(quote().plans[0]!.startSeconds, unknownWaitSeconds)
})

t('[AWARD-12] an unknown wait ranks after a short one, and before a very long one', () => {
  for (const waitSeconds of [3_000, 300_000]) {
    const { home, host, scheduler, observe, submit } = clusters()
    observe(home, full)
    observe(host, { ...full, testsRequests: true })
    scheduler.waitSeconds = waitSeconds
    assert.equal(submit({ policy: 'soonest' }), (waitSeconds === 3_000 ? host : home).name)
  }
})

t('[AWARD-12] with a deadline, an unknown wait is a last resort, and only at the home', () => {
  const { world, home, host, scheduler, observe, submit, quote } = clusters()
  observe(home, full)
  observe(host, full)
  const deadline = { deadline_ms: world.nowMs + 7 * 86_400_000 }
  assert.equal(quote({ ...deadline, place: 'anywhere' }).plans, [])
  assert.equal(submit({}, deadline), home.name)
  observe(host, { ...full, testsRequests: true })
  scheduler.waitSeconds = 3_000
  assert.equal(submit({}, deadline), host.name)
  observe(host, full)
  assert.equal(submit({ place: 'remote' }, deadline), undefined)
})

t(
  '[AWARD-12] a task with an unknown wait has no promise, and is recalled only for a known start',
  () => {
    const { world, home, host, observe, submit } = clusters()
    observe(home, full)
    observe(host, full)
    submit({})
    const { start } = homeTranches(home)[0]!
    assert.equal(start!.promisedEpochMs, undefined)
    pass(world, 900_000)
    assert.equal(
      homeTranches(home).map(({ stop }) => stop),
      [false],
    )
    observe(host, {})
    pass(world, 60_000)
    assert.equal(homeTranches(home).at(-1)!.host, host.name)
  },
)
