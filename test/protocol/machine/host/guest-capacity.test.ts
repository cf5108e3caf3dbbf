// Tests the hours and cores for guest jobs, between two state machines: the bids, which tasks wait
// or are returned, and that the site's own jobs are unaffected.

import type { TrancheId } from '../../../../protocol/base/ids.ts'
import { rangesValues } from '../../../../protocol/base/ranges.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { parseHours } from '../../../../protocol/rules/jobs/hours.ts'
import type { SignedJob } from '../../../../protocol/rules/jobs/job.ts'
import type { GuestRules } from '../../../../protocol/rules/market/guests.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { seededRandom } from '../../../sim/random.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  selfOf,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { bidFor } from './calls.ts'

const t = suite('hours and cores for guest jobs')

/** It is 15:06:40 on a Sunday. */
function two(hours: string, cores: number): [World, Site, Site] {
  const plain = selfOf({} as never, '' as never)
  const credit = { ...plain.credit, defaultLimit: microcredits(10n ** 12n) }
  const guests: GuestRules = {
    hours: hours === '' ? [] : assert.accepted(parseHours(hours)),
    offsetMinutes: 0,
    cores,
  }
  const [world, home, host] = federation(2, [{}, { credit, guests }])
  return [world, home!, host!]
}

let nonce = 0
const work = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    budget: microcredits(10n ** 12n),
    nonce: String(++nonce).padStart(32, '0'),
    ...change,
  })

t('[GUEST-1] a host refuses to bid on a job whose walltime extends beyond the guest hours', () => {
  const [world, home, host] = two('sun 15:00-18:00', 0)
  const ask = (walltime: number): string => {
    const answer = bidFor(world, [home, host], { walltime_seconds: walltime })
    return answer.kind === 'bid' ? 'bid' : `${answer.reason}: ${answer.detail}`
  }
  assert.equal(ask(10_000), 'bid')
  assert.equal(ask(10_400), 'walltime: guest hours end at 18:00: 2h52m left')
  world.nowMs += 3 * 3_600_000
  assert.equal(ask(60), 'walltime: guest hours start at sun 15:00')
  const own = bidFor(world, [host, host], { walltime_seconds: 80_000 })
  assert.equal(own.kind, 'bid', "the site's own jobs are not guests")
})

/** Submits the tranche to the scheduler, without starting any task. */
function submitted(world: World, host: Site): TrancheId {
  const { id } = hostTranches(host)[0]!
  dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
  carry(world)
  return id
}

t(
  '[GUEST-2] queued tasks that cannot finish within guest hours return to the home, and running ones continue',
  () => {
    const [world, home, host] = two('sun 15:00-18:00', 0)
    submitJob(world, home, work({ tasks: '1-3', array: 1, walltime_seconds: 3_600 }))
    pass(world, 2_000)
    const tranche = submitted(world, host)
    const observe = (task: number, status: object): void => {
      dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] } as never)
      carry(world)
    }
    observe(1, { kind: 'running', startedEpochMs: world.nowMs })
    const cancelled = (): unknown[] =>
      host.effects.flatMap((one) => (one.kind === 'cancelTranche' ? [one.tasks] : []))
    // The latest start is one minute before 17:00.
    pass(world, 6_700_000)
    assert.equal(cancelled(), [])
    pass(world, 60_000)
    assert.equal(cancelled()[0], [[2, 3]])
    const { nowMs } = world
    for (const task of [2, 3]) {
      observe(task, {
        kind: 'ended',
        how: 'cancelled',
        exitCode: -1,
        startedEpochMs: nowMs,
        endedEpochMs: nowMs,
      })
    }
    const [first, ...rest] = [...view(host).entries('hostTasks')].map(([, task]) => task)
    assert.equal([first?.state, ...rest.map(({ how }) => how)], ['running', 'stopped', 'stopped'])
    assert.match(rest[0]!.detail, /^not started at site-b\.example: guest hours end at 18:00: 5\d/)
    const [job] = [...view(home).entries('jobs')].map(([, one]) => one)
    assert.equal(
      [job?.state.kind, job?.waiting],
      ['open', [[2, 3]]],
      'the tasks await placement again',
    )
  },
)

t(
  '[GUEST-3] a tranche is submitted only when one task fits the guest core limit, and all tasks run',
  () => {
    const [world, home, host] = two('', 3)
    const random = seededRandom(1, 'guests')
    for (let job = 0; job < 6; job++) {
      const tasks = random.between(2, 12)
      submitJob(world, home, work({ tasks: `1-${tasks}`, array: 1, cores: random.between(1, 2) }))
    }
    interface Running {
      cores: number
      tranche: TrancheId
      task: number
      ends: number
    }
    const running = new Map<string, Running>()
    let most = 0
    for (let second = 0; second < 4_000 && openJobs(home) > 0; second += 10) {
      for (const { id, phase, tasks, contract, isStaged } of hostTranches(host)) {
        if (phase === 'staging' && !isStaged) {
          dispatch(world, host, { kind: 'trancheStaged', tranche: id })
        }
        if (view(host).get('hostTranches', id)?.phase !== 'submitting') continue
        dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
        const { cores } = view(host).get('hostContracts', contract)!
        most = Math.max(
          most,
          [...running.values()].reduce((sum, one) => sum + one.cores, cores),
        )
        for (const task of rangesValues(tasks)) {
          const ends = world.nowMs + random.between(1, 60) * 1_000
          running.set(`${id}/${task}`, { cores, tranche: id, task, ends })
        }
      }
      for (const [key, { tranche, task, ends }] of running) {
        if (ends > world.nowMs) continue
        running.delete(key)
        const status = {
          kind: 'ended',
          how: 'exited',
          exitCode: 0,
          startedEpochMs: ends - 1_000,
          endedEpochMs: ends,
        } as const
        dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
        dispatch(world, host, {
          kind: 'taskCollected',
          tranche,
          task,
          tree: 'ab'.repeat(32) as never,
          treeBytes: 1,
          missing: [],
        })
      }
      carry(world)
      takeAll(world, home)
      pass(world, 10_000)
    }
    assert.equal([openJobs(home), most], [0, 3])
  },
)

/** Submits these jobs one after the other to a host with four cores for guests, and stages them. */
function staged(...jobs: Parameters<typeof work>[0][]): [World, Site, () => string[]] {
  const [world, home, host] = two('', 4)
  for (const job of jobs) {
    submitJob(world, home, work(job))
    pass(world, 2_000)
  }
  const ordered = () => hostTranches(host).toSorted((a, b) => a.takenEpochMs - b.takenEpochMs)
  for (const { id } of ordered()) dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  return [world, host, () => ordered().map(({ open, phase }) => `${open} ${phase}`)]
}

t(
  '[GUEST-3] a tranche with more tasks than free guest cores is submitted without waiting for a long task',
  () => {
    const [, , phases] = staged({ walltime_seconds: 600 }, { tasks: '1-4', array: 1 })
    assert.equal(phases(), ['1 submitting', '4 submitting'])
  },
)

t('[GUEST-3] small tasks overtake a large one only while older tranches keep it waiting', () => {
  const [world, host, phases] = staged({}, { cores: 4 }, {})
  assert.equal(phases(), ['1 submitting', '1 staging', '1 submitting'])
  const [first] = hostTranches(host).toSorted((a, b) => a.takenEpochMs - b.takenEpochMs)
  dispatch(world, host, { kind: 'trancheSubmitRefused', tranche: first!.id, detail: 'no' })
  pass(world, 20_000)
  const again = hostTranches(host).find(({ phase, isStaged }) => phase === 'staging' && !isStaged)
  dispatch(world, host, { kind: 'trancheStaged', tranche: again!.id })
  assert.equal(phases().slice(-3), ['1 staging', '1 submitting', '1 staging'])
})

const openJobs = (home: Site): number =>
  [...view(home).entries('jobs')].filter(([, job]) => job.state.kind === 'open').length

t("[GUEST-4] the offer states the guest limits, which do not apply to the site's own jobs", () => {
  const [world, home, host] = two('sun 15:00-18:00', 3)
  const offer = () => view(home).get('offers', host.name)!.offer
  const { guests, ...rest } = offer()
  const { cores_free, cores_per_task_max, walltime_seconds_max } = rest
  assert.equal([cores_free, cores_per_task_max, walltime_seconds_max], [3, 3, 10_200])
  assert.equal(guests, {
    from_ms: world.nowMs,
    until_ms: Date.UTC(2025, 5, 15, 18),
    cores: 3,
  })
  pass(world, 3 * 3_600_000)
  const closed = [offer().cores_per_task_max, offer().cores_free]
  assert.equal(closed, [0, 0])
  submitJob(world, host, jobWith({ cores: 8, walltime_seconds: 80_000, place: 'home' }))
  pass(world, 3_000)
  assert.equal(hostTranches(host).length, 1)
  submitJob(world, home, work())
  pass(world, 3_000)
  const [round] = [...view(home).entries('auctions')].map(([, one]) => one)
  const entry = round!.entries[host.name]
  assert.equal(
    entry?.kind === 'unfit' && entry.detail,
    'the site accepts guest jobs from sun 15:00 (site time)',
  )
})
