// Tests in the simulator that a broken node or site loses few tasks, and that a failing script is
// neither multiplied nor able to close a site.

import { draft } from '../../protocol/base/tables.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { reputationOf } from '../../protocol/machine/home/reputation.ts'
import { currentFaults } from '../../protocol/machine/host/failures/local-faults.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { JobDocument, SignedJob } from '../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../harness.ts'
import { jobWith } from './actors/users.ts'
import { auditedWorlds } from './audit/audited-worlds.ts'
import { checkBooks } from './checks/accounting.ts'
import { checkDefects, runsOf } from './checks/defects.ts'
import { checkRefusals } from './checks/refusals.ts'
import { noFaults, profileOf, type SiteProfile } from './profile.ts'
import { enrolledMs, jobAt, rest, runAudited } from './run.ts'
import { faultyName, partlyFaultyName, type Cluster } from './site/defects.ts'
import { crash } from './site/machine.ts'
import { startMachine } from './site/process.ts'
import type { World } from './world-state.ts'
import { startEpochMs } from './world.ts'

const t = suite('defective hosts')
const createWorld = auditedWorlds(t)

const array = { tasks: '1-200', array: 1 } as const
const broken: Cluster = { defect: { kind: 'command' } }

/** The home has one core, which these jobs do not use. The first host is the cheapest. */
function open(hosts: readonly (Cluster & { cores?: number })[], durationMs = 25_000): World {
  const sites = [{ cores: 1 }, ...hosts].map(({ cores = 8, ...cluster }, at): SiteProfile => ({
    size: { cores, memoryMib: cores * 1_024, walltimeSecondsMax: 86_400 },
    coreHour: microcredits(BigInt(at) * 1_000_000n),
    task: microcredits(0n),
    speedPermille: 1_000,
    creditLimit: microcredits(10_000_000_000n),
    skewMs: 0,
    attributes: [],
    cluster,
  }))
  const world = createWorld({
    seed: 3,
    name: 'defects',
    sites,
    late: false,
    jobs: 0,
    tasksMax: 0,
    minutes: 0,
    commitMsMax: 0,
    windowMs: 500,
    leaseSeconds: 120,
    interimSeconds: 900,
    exposurePermille: 500,
    keepResultsSeconds: 86_400,
    outcome: { durationMs, exitCode: 0, missing: [], lostAfterMs: undefined },
    faults: { ...noFaults, delayMsMax: 4 },
  })
  world.enrol()
  world.time.runUntil(startEpochMs + enrolledMs)
  return world
}

function submit(world: World, change: Partial<JobDocument>): SignedJob {
  const nonce = world.jobs.size.toString(16).padStart(32, '0')
  const signed = jobWith({ place: 'remote', policy: 'balanced', nonce, ...change })
  world.submit(world.machines[0]!, signed)
  return signed
}

function passMs(world: World, milliseconds: number): void {
  world.time.runUntil(world.time.now() + milliseconds)
}

function recordOf(world: World, { id }: SignedJob): Job {
  return jobAt(world.machines[0]!, id)!
}

function finish(world: World, signed: SignedJob): Job {
  rest(world)
  checkBooks(world)
  checkDefects(world)
  checkRefusals(world)
  return recordOf(world, signed)
}

function siteAt(world: World, at: number) {
  const { identity, process } = world.machines[at]!
  const view = draft<CoreTables>(process!.loop.tables)
  return { name: identity.site, view, now: world.time.now(), self: identity }
}

function runsAt(world: World, { id }: SignedJob, at: number): number {
  return runsOf(world, id).filter(({ site }) => site === siteAt(world, at).name).length
}

function placesOf({ failsAt = [] }: Job): string[] {
  return failsAt.map(({ site, node }) => (node ? `${site} ${node}` : site))
}

t('[FAIL-3] [FAIL-8] [FAIL-9] an array succeeds beside a broken site, which gains nothing', () => {
  const world = open([broken, {}])
  const signed = submit(world, array)
  passMs(world, 60_000)
  const [home, host] = [siteAt(world, 0), siteAt(world, 1)]
  assert.equal(placesOf(recordOf(world, signed)), [host.name])
  assert.equal(
    currentFaults(host).map(({ node, owners }) => [node, owners.map(({ owner }) => owner)]),
    [['', [`ada@${home.name}`]]],
  )
  assert.ok(reputationOf(home, host.name) < 500)
  assert.equal(finish(world, signed).done, 200)
  assert.ok(runsAt(world, signed, 1) <= 50, `${runsAt(world, signed, 1)} runs`)
})

t('[FAIL-2] a probe saves an array that a broken site has taken entirely', () => {
  const world = open([{ ...broken, cores: 256 }, {}], 3_000)
  const signed = submit(world, { ...array, policy: 'cheapest' })
  assert.equal(finish(world, signed).done, 200)
  assert.equal(runsAt(world, signed, 1), 200)
})

t('[FAIL-3] tasks that still run elsewhere are evidence', () => {
  const world = open([broken, {}], 3_600_000)
  const signed = submit(world, { tasks: '1-16', array: 1, walltime_seconds: 7_200 })
  passMs(world, 60_000)
  assert.equal(placesOf(recordOf(world, signed)), [siteAt(world, 1).name])
  assert.equal(finish(world, signed).done, 16)
})

t('[FAIL-3] a site that breaks during an array is found', () => {
  const world = open([{ defect: { kind: 'command', afterStarts: 40 } }, {}], 5_000)
  const { done } = finish(world, submit(world, array))
  assert.ok(done >= 196, `${done} done`)
})

t('[FAIL-2] undecided failures survive a restart of the home', () => {
  const world = open([broken, {}])
  const signed = submit(world, { tasks: '1-40', array: 1 })
  passMs(world, 6_000)
  const tasks = [...siteAt(world, 0).view.entries('homeTasks')]
  assert.ok(tasks.some(([, { undecided }]) => undecided))
  crash(world.machines[0]!, 'the test')
  startMachine(world.machines[0]!)
  assert.equal(finish(world, signed).done, 40)
})

for (const kind of ['setup', 'command'] as const) {
  t(`[FAIL-9] [FAIL-11] an array succeeds at a site with a broken node: ${kind}`, () => {
    const world = open([{ cores: 16, nodes: 4, defect: { kind, node: 'n1' } }], 10_000)
    const signed = submit(world, array)
    passMs(world, 60_000)
    const host = siteAt(world, 1)
    assert.equal(placesOf(recordOf(world, signed)), [`${host.name} n1`])
    assert.equal(
      currentFaults(host).map(({ node, isCommon }) => [node, isCommon]),
      [['n1', false]],
    )
    assert.equal(finish(world, signed).done, 200)
  })

  t(`[FAIL-1] a stream of single jobs leaves a broken node: ${kind}`, () => {
    const world = open([{ nodes: 2, defect: { kind, node: 'n1' } }], 2_000)
    assert.ok(failedOfStream(world, 30) <= (kind === 'setup' ? 0 : 2))
  })

  t(`[FAIL-1] a stream of single jobs leaves a broken site: ${kind}`, () => {
    const world = open([{ defect: { kind } }, {}], 2_000)
    assert.ok(failedOfStream(world, 30) <= (kind === 'setup' ? 0 : 2))
    assert.ok(world.machines[1]!.scheduler.starts.size <= 4)
  })
}

/** Each job is submitted after the previous one has failed. */
function failedOfStream(world: World, length: number): number {
  const jobs = Array.from({ length }, (_, at) => {
    const signed = submit(world, { name: `sample-${at}` })
    passMs(world, 10_000)
    return signed
  })
  finish(world, jobs[0]!)
  return jobs.filter((one) => recordOf(world, one).done === 0).length
}

t('[FAIL-10] a task that did not start is placed again for free, even if not rerunnable', () => {
  const world = open([{ defect: { kind: 'setup' } }, {}], 3_000)
  const job = finish(world, submit(world, { tasks: '1-40', array: 1, rerun: 0 }))
  assert.equal(job.done, 40)
  const contracts = job.contracts.map((id) => siteAt(world, 0).view.get('homeContracts', id)!)
  const atBroken = contracts.filter(({ host }) => host === siteAt(world, 1).name)
  assert.equal([...new Set(atBroken.map(({ accepted }) => accepted))], [0n])
})

t('[FAIL-4] [FAIL-6] a job that is not rerunnable leaves the site, and so does its rerun', () => {
  const world = open([broken, {}])
  const signed = submit(world, { ...array, rerun: 0 })
  const job = finish(world, signed)
  assert.equal(runsOf(world, signed.id).length, 200)
  assert.ok(job.failed > 0 && job.failed <= 30, `${job.failed} failed`)
  assert.equal(job.failsAt![0]!.tasks, job.failed)
  const rerun = submit(world, { tasks: '1-20', array: 1, rerun_of: signed.id })
  assert.equal(finish(world, rerun).done, 20)
  assert.equal(runsAt(world, rerun, 1), 0)
})

t('[FAIL-5] a script that fails everywhere is not multiplied, and blames no place', () => {
  for (const hosts of [
    [{}, {}],
    [{ cores: 256 }, {}],
    [{ nodes: 4 }],
    [{ nodes: 2 }, {}, {}, {}],
  ]) {
    const world = open(hosts)
    const signed = submit(world, { ...array, name: faultyName })
    const job = finish(world, signed)
    assert.equal(job.failed, 200)
    assert.ok(job.state.kind === 'ended' && job.state.epochMs - job.submittedEpochMs < 120_000)
  }
})

t('[FAIL-5] a verdict that the repeated tasks refute does not count against the host', () => {
  const world = open([{}, { cores: 32 }], 300_000)
  const work = { tasks: '1-12', array: 1, name: partlyFaultyName, policy: 'cheapest' } as const
  for (const user of ['ada', 'bob']) {
    const signed = submit(world, { ...work, user, walltime_seconds: 600 })
    passMs(world, 120_000)
    assert.equal([recordOf(world, signed).failed, runsOf(world, signed.id).length], [8, 20])
  }
  const [home, { name }] = [siteAt(world, 0), siteAt(world, 1)]
  const { missed, failures } = home.view.get('startRecords', name)!
  const { findings, periods, suspendedUntilEpochMs } = failures!
  assert.equal([missed, findings, periods, suspendedUntilEpochMs], [0, [], [], 0])
})

t('[FAIL-5] of single jobs that fail everywhere, few are repeated', () => {
  const world = open([{}, {}])
  const jobs = Array.from({ length: 20 }, () => {
    const signed = submit(world, { name: faultyName })
    passMs(world, 10_000)
    return signed
  })
  finish(world, jobs[0]!)
  assert.equal(jobs.flatMap(({ id }) => runsOf(world, id)).length, 21)
})

t(
  '[FAIL-7] one user does not close a site for others, and two suspend it for a growing period',
  () => {
    const picky = open([{ defect: { kind: 'command', user: 'ada' } }, {}], 3_000)
    for (let times = 0; times < 3; times++)
      finish(picky, submit(picky, { tasks: '1-30', array: 1 }))
    const other = submit(picky, { user: 'bob' })
    finish(picky, other)
    assert.equal(runsAt(picky, other, 1), 1)

    const world = open([broken, {}], 3_000)
    const suspendedMs = (): number => {
      const { view, now } = siteAt(world, 0)
      return view.get('startRecords', siteAt(world, 1).name)!.failures!.suspendedUntilEpochMs - now
    }
    for (const user of ['ada', 'bob'])
      finish(world, submit(world, { user, tasks: '1-30', array: 1 }))
    assert.ok(suspendedMs() > 0 && suspendedMs() <= 600_000)
    const third = submit(world, { user: 'cy' })
    assert.equal(finish(world, third).done, 1)
    const named = submit(world, { user: 'cy', sites: [siteAt(world, 1).name] })
    assert.equal(finish(world, named).failed, 1, 'a job without another site still runs there')
    passMs(world, suspendedMs())
    finish(world, submit(world, { user: 'cy', tasks: '1-30', array: 1 }))
    assert.ok(suspendedMs() > 600_000)
  },
)

t(
  '[FAIL-11] a node is excluded for all users only after the tasks of two have failed there',
  () => {
    const world = open([{ nodes: 2, defect: { kind: 'setup', node: 'n1' } }], 2_000)
    const firstNodes = ['ada', 'ada', 'bob', 'cy'].map((user) => {
      const signed = submit(world, { user })
      assert.equal(finish(world, signed).done, 1)
      return runsOf(world, signed.id)[0]!.node
    })
    assert.equal(firstNodes, ['n1', 'n2', 'n1', 'n2'])
  },
)

for (const [name, host] of [
  ['reject', { rejectsGuests: true }],
  ['cannot launch', { defect: { kind: 'setup' } }],
] as const) {
  t(`[TRANCHE-10] jobs wait for their busy home if the other sites ${name} them`, () => {
    const world = open([host, host], 300_000)
    const work = { place: 'anywhere', walltime_seconds: 600, start_within_seconds: 86_400 } as const
    const jobs = [{}, {}, {}, {}, { tasks: '1-8', array: 1 } as const].map((shape) =>
      submit(world, { ...work, ...shape }),
    )
    const { view, name: home } = (finish(world, jobs[0]!), siteAt(world, 0))
    const tasks = [...view.entries('homeTasks')].map(([, one]) => [one.state, one.attempts])
    assert.equal(tasks, Array(12).fill(['done', 1]))
    const hostsOf = (signed: SignedJob) =>
      recordOf(world, signed)
        .contracts.map((id) => view.get('homeContracts', id)!.host)
        .filter((site) => site !== home)
    const hosts = jobs.map(hostsOf)
    assert.ok(hosts.flat().length > 0)
    assert.equal(
      hosts,
      hosts.map((sites) => [...new Set(sites)]),
    )
  })
}

t('the check detects a task that refusals have ended although its home could run it', () => {
  const world = open([{ rejectsGuests: true }])
  const signed = submit(world, {})
  assert.equal(finish(world, signed).failed, 1)
  Object.assign(world.jobs.get(signed.id)!.signed.document, { place: 'anywhere' })
  assert.throws(() => checkRefusals(world), /TRANCHE-10/)
})

t('the check detects a healthy site that is blamed', () => {
  const world = open([broken, {}], 2_000)
  finish(world, submit(world, { tasks: '1-20', array: 1 }))
  Object.assign(world.machines[1]!.profile, { cluster: {} })
  assert.throws(() => checkDefects(world), /FAIL-3/)
})

t('random runs with a defective host maintain the invariants', async () => {
  for (const seed of [1, 2]) await runAudited(profileOf(seed, { kind: 'defects' }))
})

t('[LEDGER-8] a site pays a debt against which it has granted a hold', async () => {
  await runAudited(profileOf(584_503_391, { kind: 'defects' }))
})
