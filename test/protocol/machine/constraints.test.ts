// Tests the constraints that an owner submits with a job: which apply from the first round, and
// which are rejected.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { MachineResponse, Effect } from '../../../protocol/machine/model/effects.ts'
import { auctionKey } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange, JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  pass,
  selfOf,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('job constraints')
let asked = 0

function request(job: SignedJob, change: JobChange): JobRequest {
  const nonce = (++asked).toString(16).padStart(32, '0')
  return {
    verb: 'alter',
    job: job.id,
    user: 'ada',
    key: job.document.key,
    home: 'a.test',
    via: 'a.test' as SiteName,
    at: 0,
    nonce,
    change,
  }
}

const away = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    tasks: '1-4',
    array: 1,
    ...change,
  })

function submit(world: World, home: Site, job: SignedJob, change: JobChange): MachineResponse {
  const effects = dispatch(world, home, {
    kind: 'jobSubmitted',
    request: 'r',
    job,
    alter: request(job, change),
  })
  carry(world)
  const told = effects.find(
    (effect): effect is Extract<Effect, { kind: 'answer' }> => effect.kind === 'answer',
  )
  return told!.answer
}

t('[JOB-13] constraints submitted with a job apply from its first bidding round', () => {
  const [world, home, , third] = federation(3)
  const job = away()
  const budget = microcredits(2n * 61_000n)
  const answer = submit(world, home!, job, { sites: [third!.name], budget })
  assert.equal(answer, { kind: 'submitted', job: job.id, already: false })
  assert.equal(
    homeTranches(home!).map(({ host, tasks }) => [host, tasks]),
    [[third!.name, [[1, 2]]]],
  )
  assert.equal(view(home!).get('jobs', job.id)!.round, 1)
})

t('[JOB-13] the constraints of a job submitted on hold apply when it is released', () => {
  const [world, home, , third] = federation(3)
  const job = away({ hold: 1 })
  submit(world, home!, job, { sites: [third!.name] })
  assert.equal(homeTranches(home!), [])
  const release = { ...request(job, {}), verb: 'release' as const }
  dispatch(world, home!, { kind: 'verbRequested', request: 'r', job: job.id, asked: release })
  dispatch(world, home!, { kind: 'woken' })
  carry(world)
  assert.equal(
    homeTranches(home!).map(({ host }) => host),
    [third!.name],
  )
})

t('[JOB-13] a job with an invalid constraint is rejected', () => {
  const [world, home] = federation(2)
  const wrong: readonly [JobChange, RegExp][] = [
    [{ sites: ['z.test' as SiteName] }, /z\.test is not a member of this federation/],
    [{ deadline_ms: world.nowMs }, /the time is in the past/],
    [{ start_by_ms: 1 }, /the time is in the past/],
    [{ name: 'other' }, /name must be set in the signed job/],
  ]
  for (const [change, words] of wrong) {
    const job = away()
    const before = JSON.stringify([...home!.tables].map(([name, rows]) => [name, rows.size]))
    const answer = submit(world, home!, job, change)
    assert.equal(answer.kind, 'refused')
    assert.match(answer.kind === 'refused' ? answer.detail : '', words)
    assert.equal(JSON.stringify([...home!.tables].map(([name, rows]) => [name, rows.size])), before)
  }
})

t(
  "[AWARD-7] a bid above the job's price ceiling wins no task, and the job's status shows the bid's price",
  () => {
    const { tariff } = selfOf({} as never, '' as never)
    const dear = { tariff: { ...tariff, coreHour: microcredits(5_000_000n) } }
    const [world, home, cheap, other] = federation(3, [{}, {}, dear])
    const job = away({ policy: 'soonest', tasks: '1-16' })
    submit(world, home!, job, { at_most: { core_hour: microcredits(4_000_000n) } })
    assert.equal([...new Set(homeTranches(home!).map(({ host }) => host))], [cheap!.name])
    const poor = away({ nonce: '11'.repeat(16), sites: [other!.name] })
    submit(world, home!, poor, { at_most: { core_hour: microcredits(4_000_000n) } })
    assert.match(
      view(home!).get('jobs', poor.id)!.note,
      `1 site is too expensive (${other!.name}: charges 5.00 per core-hour); will retry`,
    )
    assert.equal(view(home!).get('jobs', poor.id)!.wait, { reason: 'too_dear' })
  },
)

t("[AWARD-8] a job runs at no more sites at a time than its owner's limit", () => {
  const { tariff } = selfOf({} as never, '' as never)
  const slow = { tariff: { ...tariff, speedPermille: 500 } }
  const [world, home, first, second, third] = federation(4, [{}, slow, {}, {}])
  const small = capacity({ coresTotal: 8, coresFree: 2 })
  for (const site of [first, second, third]) {
    dispatch(world, site!, { kind: 'capacityObserved', capacity: small })
  }
  carry(world)
  const job = away({ policy: 'soonest', tasks: '1-30' })
  submit(world, home!, job, { sites_max: 1 })
  const hosts = (): string[] => [...new Set(homeTranches(home!).map(({ host }) => host))]
  assert.equal(hosts(), [second!.name])
  pass(world, 120_000)
  assert.equal(hosts(), [second!.name])
  const { entries } = view(home!).get('auctions', auctionKey(job.id, 1))!
  const left = entries[third!.name]
  assert.equal(left?.kind === 'bid' ? left.leftOut?.reason : undefined, 'too_many_sites')
  const alter = request(job, { sites_max: 2 })
  dispatch(world, home!, { kind: 'verbRequested', request: 'r', job: job.id, asked: alter })
  pass(world, 120_000)
  assert.equal(hosts().length, 2)
})

t('[UNIT-2] a limit on the price of a core-hour applies to the requested cores', () => {
  const [world, home, host] = federation(2)
  const unit = { cores: 2 }
  const routes = [
    { queue: 'main', conditions: [], limits: [], nodeLimits: [], coresFree: 8, gpusFree: 0, unit },
  ]
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ routes }) })
  pass(world, 60_000)
  const job = away({ cores: 1 })
  submit(world, home!, job, { at_most: { core_hour: microcredits(4_000_000n) } })
  assert.match(view(home!).get('jobs', job.id)!.note, 'charges 7.20 per core-hour')
})
