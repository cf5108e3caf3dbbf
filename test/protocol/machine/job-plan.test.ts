// Tests jobs that are placed by a single plan or not at all, between sites in memory.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { formatCredits, microcredits } from '../../../protocol/base/units.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  takeAll,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('all-or-nothing placement of quoted jobs')

/**
 * A core-hour costs `credits`, and a task runs at `speedPermille` thousandths of the standard
 * speed.
 */
function selling(credits: number, speedPermille = 1_000): Partial<Self> {
  return {
    tariff: {
      task: microcredits(0n),
      coreHour: microcredits(BigInt(credits) * 1_000_000n),
      gibHour: microcredits(0n),
      speedPermille,
      loadFactorMaxPermille: 1_000,
    },
  }
}

const job = jobWith({
  place: 'remote',
  inputs: '',
  inputs_bytes: 0,
  tasks: '1-40',
  array: 1,
  walltime_seconds: 3_600,
  policy: 'soonest',
})

function submit(
  world: World,
  home: Site,
  signed: SignedJob,
  credits: number,
  change: JobChange = {},
): void {
  const {
    id,
    document: { key },
  } = signed
  const budget = microcredits(BigInt(credits) * 1_000_000n)
  dispatch(world, home, {
    kind: 'jobSubmitted',
    request: 'r',
    job: signed,
    alter: {
      verb: 'alter',
      job: id,
      user: 'ada',
      key,
      home: home.name,
      via: home.name,
      at: 0,
      nonce: 'ab'.repeat(16),
      change: { whole: 2 ** 40, budget, ...change },
    },
  })
  carry(world)
}

const jobAt = (home: Site): Job => view(home).get('jobs', job.id)!
const done = new Set<string>()

/** Runs the hosts' tasks, each for its whole walltime at the site's speed. */
function work(world: World, home: Site, hosts: readonly Site[]): void {
  const runs = hosts
    .flatMap((host) => hostTranches(host).map((tranche) => ({ host, tranche })))
    .filter(({ tranche: { id } }) => !done.has(id))
  for (const {
    host,
    tranche: { id, tasks },
  } of runs) {
    done.add(id)
    dispatch(world, host, { kind: 'trancheStaged', tranche: id })
    dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
    const ms = 3_600_000_000 / host.self.tariff.speedPermille
    for (const task of rangesValues(tasks)) {
      const status = {
        kind: 'ended',
        how: 'exited',
        exitCode: 0,
        startedEpochMs: world.nowMs,
        endedEpochMs: world.nowMs + ms,
      } as const
      dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
      dispatch(world, host, {
        kind: 'taskCollected',
        tranche: id,
        task,
        tree: 'ab'.repeat(32) as never,
        treeBytes: 1,
        missing: [],
      })
    }
  }
  carry(world)
  takeAll(world, home)
  pass(world, 3_000)
}

function tasksBySite(home: Site): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const { host, tasks } of homeTranches(home)) {
    counts[host.slice(0, 6)] = (counts[host.slice(0, 6)] ?? 0) + [...rangesValues(tasks)].length
  }
  return counts
}

t(
  '[QUOTE-6] all tasks run within the budget, even if the more expensive site is ready first',
  () => {
    const [world, home, ...hosts] = federation(3, [{}, selling(1), selling(2, 2_000)])
    // The soonest plan for 64 credits: 16 tasks at the cheap site, 24 at the fast one.
    submit(world, home!, job, 64)
    assert.equal(tasksBySite(home!), { 'site-b': 12, 'site-c': 12 })
    for (let turn = 0; turn < 20 && jobAt(home!).state.kind === 'open'; turn++) {
      // The expensive site is ready long before the cheap one.
      work(world, home!, turn < 10 ? [hosts[1]!] : (hosts as Site[]))
      const { spent, reserved } = jobAt(home!)
      assert.ok(spent + reserved <= 64_000_000n, formatCredits(spent + reserved))
    }
    const { state, done: ended } = jobAt(home!)
    assert.equal([state.kind === 'ended' && state.how, ended], ['done', 40])
    assert.ok(tasksBySite(home!)['site-c']! <= 24)
  },
)

t('[QUOTE-6] a job whose price has risen above its quote expires before anything runs', () => {
  const [world, home] = federation(3, [{}, selling(2), selling(3)])
  submit(world, home!, job, 79)
  const { state, note, spent, reserved, cancelled } = jobAt(home!)
  assert.equal(
    [state.kind === 'ended' && state.how, spent, reserved, cancelled],
    ['expired', 0n, 0n, 40],
  )
  assert.equal(
    note,
    'no plan for all 40 tasks meets the quoted cost and time; the fastest ' +
      'costs at most 96.00 cr and takes 3h; no tasks ran and nothing was charged',
  )
  assert.equal(homeTranches(home!), [])
  for (const site of world.sites.values()) assert.equal([...view(site).entries('openBids')], [])
})

t(
  '[QUOTE-6] a job expires instead of running at a cheap site that would exceed the quoted time',
  () => {
    const [world, home] = federation(3, [{}, selling(1), selling(2, 2_000)])
    submit(world, home!, job, 64, { whole: 2 * 3_600 })
    assert.equal(tasksBySite(home!), { 'site-b': 12, 'site-c': 12 })
    const [later, other] = federation(3, [{}, selling(1), selling(3, 2_000)])
    // For 64 credits it would now have to wait for the cheap site.
    submit(later, other!, job, 64, { whole: 2 * 3_600 })
    const { state } = jobAt(other!)
    assert.equal(state.kind === 'ended' && state.how, 'expired')
  },
)

t('[QUOTE-5] [QUOTE-6] a job expires at once instead of waiting for a drained site', () => {
  const [world, home, , other] = federation(3)
  dispatch(world, other!, {
    kind: 'drainRequested',
    request: 'd',
    drain: true,
    reason: 'maintenance',
  })
  carry(world)
  submit(world, home!, job, 1_000, { sites: [other!.name as SiteName] })
  const { state, note } = jobAt(home!)
  assert.equal(state.kind === 'ended' && state.how, 'expired')
  assert.match(
    note,
    /^no site can run the job now: .*1 site accepts no new tasks; no tasks ran and nothing was /,
  )
})
