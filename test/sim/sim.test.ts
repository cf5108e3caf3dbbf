// Runs the simulator on the recorded seeds. Also tests that a seed replays exactly, that an
// isolated site keeps working, that replayed messages change nothing, and that nothing waits
// forever for a home that never returns or a host that has lost its results.

import type { JobId } from '../../protocol/base/ids.ts'
import { pack } from '../../protocol/base/record.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { assert, suite } from '../harness.ts'
import { seed as firstSeed } from '../seed.ts'
import { replayEverything } from './actors/hostile.ts'
import { jobWith } from './actors/users.ts'
import { auditedWorlds } from './audit/audited-worlds.ts'
import { addCounts } from './campaign.ts'
import { cutBetween } from './faults.ts'
import { profileOfFind, readFinds } from './mutants/finds.ts'
import { profileOf, type Profile } from './profile.ts'
import { enrolledMs, jobAt, rest, run, runAudited, type AuditedRun } from './run.ts'
import { crash, type Machine } from './site/machine.ts'
import { startMachine } from './site/process.ts'
import type { World } from './world-state.ts'
import { startEpochMs } from './world.ts'

/** Seeds that have found a bug, excluding the first few, which run anyway. */
const regressions = [
  ...[
    481, 202_400_729, 202_400_736, 976_031_454, 976_031_458, 933_520_057, 170_264_867, 495_894_274,
    513_481_017,
  ].map((seed) => profileOf(seed)),
  ...[157_725_115, 753_456_830].map((seed) => profileOf(seed, { kind: 'all' })),
]
/** Runs with restored disks. Each of these seeds has found a bug. */
const restored = [
  ...numbers(1, 40),
  45,
  46,
  56,
  65,
  66,
  68,
  69,
  75,
  86,
  91,
  134,
  178,
  185,
  367,
  951_574_555,
  951_574_573,
].map((seed) => profileOf(seed, { kind: 'restores' }))

function numbers(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, at) => first + at)
}

const done = new Set<string>()

/** Removes duplicates, because the lists overlap. */
async function runAll(profiles: readonly Profile[]): Promise<Record<string, number>> {
  const counts = {}
  for (const profile of profiles) {
    const name = `${profile.seed} ${profile.name}`
    if (!done.has(name)) addCounts(counts, (await runAudited(profile)).audits)
    done.add(name)
  }
  return counts
}

const t = suite('the simulator')
const createWorld = auditedWorlds(t)

t('the runs that detect injected bugs pass when no bug is injected', async () => {
  await runAll([...readFinds().values()].map(profileOfFind))
})

t(
  '[ACCOUNT-3] [ACCOUNT-5] a pool account has one user at a time, and its cleanup kills no task',
  async () => {
    for (const seed of [firstSeed, firstSeed + 3])
      await runAudited({ ...profileOf(seed), poolAccounts: 2 })
  },
)

// More seeds detect no more injected bugs. `npm run soak` tries new seeds.
t('seeds 1 to 8 maintain the invariants', async () => {
  await runAll(numbers(1, 8).map((seed) => profileOf(seed)))
})

t('seeds that once found a bug maintain the invariants', async () => {
  await runAll(regressions)
  await runAudited(profileOf(4, { kind: 'liars', liar: 'overcharges', sites: 3, jobs: 6 }))
})

t(
  '[AWARD-6] [LATE-1] [LATE-2] tasks meet their deadline, or are ended once they cannot meet it',
  async () => {
    await runAll([23, 6, 13, 22].map((seed) => profileOf(seed, { kind: 'deadlines' })))
  },
)

t(
  "[ALLOW-2] [ALLOW-3] users' spending stays within allocations and matches the ledger",
  async () => {
    await runAll([19, 6, 31, 498].map((seed) => profileOf(seed, { kind: 'allowances' })))
  },
)

t('[TOKEN-3] the jobs of a token stay within its budget', async () => {
  await runAll([1, 269, 19, 24].map((seed) => profileOf(seed, { kind: 'tokens' })))
})

t(
  '[PLATFORM-3] [PLATFORM-5] a job runs at a remote site only if that site has its modules',
  async () => {
    // With the first seed, a site bids before a restarted home has its offer. With the second, a site
    // that the job names does so. With the third, a site bids while the home writes a snapshot.
    const seeds = [221_817_409, 833_594_942, 391_850_658, 1, 2]
    await runAll(seeds.map((seed) => profileOf(seed, { kind: 'platforms' })))
  },
)

t(
  '[DATA-4] [DATA-6] a task fails because of a remote input only if that input cannot be fetched',
  async () => {
    await runAll([1, 2].map((seed) => profileOf(seed, { kind: 'sources' })))
  },
)

t('[FAILOVER-10] failovers to a standby daemon maintain the invariants', async () => {
  const { world } = await runAudited(profileOf(9, { kind: 'takeovers' }), { keep: true })
  assert.ok(world.lines.some((line) => line.includes('a standby took over')))
})

t(
  '[QUEUE-8] [AWARD-4] jobs stay in queue order when an array fills a host or an award moves to the next bid',
  async () => {
    for (const seed of [98_869_838, 98_879_839, 281_046_486])
      await runAudited(profileOf(seed, { kind: 'queues' }))
  },
)

t('[RACE-4] an original that is held before its submission uses no attempt', async () => {
  await runAudited(profileOf(244_859_444))
})

t('[EXPOSURE-2] running tasks survive the end of a partition', async () => {
  const { outcomes } = await runAudited(profileOf(18_264_550, { kind: 'copies' }))
  assert.equal(outcomes?.stopped, 0)
})

t('[RECOVER-4] only the jobs of a restored home wait for its operator', async () => {
  await runAudited(profileOf(513_490_928, { kind: 'queues' }))
})

t(
  '[TRANCHE-9] a lapsed tranche whose claim is disputed settles when the operator accepts',
  async () => {
    await runAudited(profileOf(66_065_128, { kind: 'copies' }))
  },
)

t(
  "[QUEUE-8] an array does not fill a host's queue during the round of an earlier job",
  async () => {
    await runAudited(profileOf(1_009, { kind: 'queues' }))
  },
)

t('[LAW-9] [QUEUE-13] every job starts beside a continuous stream of narrow jobs', async () => {
  assert.equal((await runAudited(profileOf(12, { kind: 'queues' }))).outcomes?.['streams'], 1)
})

t('[QUEUE-6] users are served in the order of their fair shares', async () => {
  const profile = profileOf(6, { kind: 'queues' })
  assert.ok(profile.queues!.fairPoints > 0)
  await runAudited(profile)
})

t(
  "[LAW-9] busy sites run three users' jobs in queue order, and tasks are recalled from a site in maintenance",
  async () => {
    const runs: AuditedRun[] = []
    for (const seed of [2, 7]) runs.push(await runAudited(profileOf(seed, { kind: 'queues' })))
    const counters = runs.flatMap(({ world }) =>
      world.machines.flatMap(({ process }) => [
        ...(process?.loop.tables.get('counters')?.keys() ?? []),
      ]),
    )
    assert.ok(counters.some((name) => name.startsWith('recalls_')))
  },
)

t(
  "[LAW-8] an outage longer than a task's lease does not kill the task unless it was rescheduled elsewhere",
  async () => {
    const { world } = await runAudited(profileOf(1, { kind: 'silences' }))
    const counters = world.machines.map(({ process }) => process!.loop.tables.get('counters'))
    assert.ok(counters.some((one) => one?.has('tasks_adopted')))
  },
)

t('after any disk restore, no statement number is reused and all ledgers converge', async () => {
  const counts = await runAll(restored)
  const cases = [
    'differing exports',
    'earlier exports',
    'undated exports',
    'a restarted site',
    'a disconnected site',
    'a recovering site',
    'a stale disk',
    'a verified period',
    'allocations',
  ]
  for (const name of cases) assert.ok(counts[`audits with ${name}`], `no audit had ${name}`)
  assert.ok(counts['balances that differ from an export'])
})

t('the same seed produces a byte-identical transcript', () => {
  for (const kind of ['all', 'crashes']) {
    const [once, twice] = [1, 2].map(() => run(profileOf(11, { kind }), { keep: true }))
    assert.equal(once!.world.lines, twice!.world.lines)
    assert.equal(once!.hash, twice!.hash)
    const other = run(profileOf(12, { kind }))
    assert.ok(other.hash !== once!.hash, 'a different seed produces a different transcript')
  }
})

/** Returns a federation of three enrolled sites without faults. */
function calmWorld(change: Partial<Profile> = {}): World {
  const drawn = profileOf(3, { kind: 'calm', sites: 3, without: ['gates'] })
  const sites = drawn.sites.map((site) => ({
    ...site,
    size: { cores: 4, memoryMib: 8_192, walltimeSecondsMax: 3_600 },
    skewMs: 0,
  }))
  const outcome = { durationMs: 20_000, exitCode: 0, missing: [], lostAfterMs: undefined }
  const world = createWorld({ ...drawn, sites, leaseSeconds: 60, outcome, late: false, ...change })
  world.enrol()
  world.time.runUntil(startEpochMs + enrolledMs)
  return world
}

function passMs(world: World, milliseconds: number): void {
  world.time.runUntil(world.time.now() + milliseconds)
}

function noteOf(machine: Machine, id: JobId): string {
  const job = jobAt(machine, id)
  return job?.state.kind === 'ended' ? job.state.how : `${job?.state.kind}: ${job?.note}`
}

t('[LAW-6] local jobs run to completion while all peers are down', () => {
  const world = calmWorld()
  const { machines, network } = world
  for (const machine of machines) cutBetween(network, machines, new Set([machine]))
  passMs(world, 10_000)
  const jobs = machines.map((machine, at) => {
    const place = at === 0 ? ('home' as const) : ('anywhere' as const)
    const signed = jobWith({ nonce: `${at}`.repeat(32), tasks: '1-6', array: 1, place })
    world.submit(machine, signed)
    return signed.id
  })
  passMs(world, 180_000)
  jobs.forEach((id, at) => assert.equal(noteOf(machines[at]!, id), 'done'))
})

t('[LAW-7] replaying every message at the end of a run changes no record', () => {
  for (const seed of [5, 6]) {
    const { world } = run(profileOf(seed, { kind: 'calm' }))
    const before = world.machines.map(recordsOf)
    replayEverything(world)
    passMs(world, 60_000)
    world.machines.forEach((machine, at) => {
      assert.equal(recordsOf(machine), before[at], machine.identity.site)
    })
  }
})

/** Ignores the time at which a head was last seen, which is not part of its content. */
function timeless(value: unknown): unknown {
  return typeof value === 'object' && value !== null && 'seenEpochMs' in value && 'root' in value
    ? { ...value, seenEpochMs: 0 }
    : value
}

/** Returns the site's records, without the tables in `clockwork`. */
function recordsOf(machine: Machine): string {
  const tables = [...machine.process!.loop.tables]
    .filter(([table]) => !clockwork.has(table))
    .map(([table, records]): [string, string[]] => [
      table,
      [...records].map(([key, value]) => `${key} ${pack(timeless(value))}`).toSorted(),
    ])
    .filter(([, records]) => records.length > 0)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
  return JSON.stringify(tables, undefined, 1)
}

const clockwork: ReadonlySet<string> = new Set<keyof CoreTables>([
  'counters',
  'timers',
  'offers',
  'offerState',
  'offerSequence',
  'links',
  'capacity',
  'cosigned',
  'exchanged',
  'answeredCalls',
])

t('[LAW-5] hosts eventually delete the tasks and results of a home that stays down', () => {
  const world = calmWorld({ keepResultsSeconds: 1_800 })
  const [home, ...hosts] = world.machines
  world.submit(home!, jobWith({ tasks: '1-8', array: 1, place: 'remote' }))
  passMs(world, 15_000)
  const hosted = (): number =>
    hosts.reduce(
      (sum, { process }) => sum + (process!.loop.tables.get('hostTranches')?.size ?? 0),
      0,
    )
  assert.ok(hosted() > 0, 'another site hosts its tasks')
  world.downMs = () => 10 ** 9
  crash(home!, 'for good')
  passMs(world, 1_700_000)
  assert.ok(hosted() > 0, 'finished results are retained for their owner')
  passMs(world, 1_900_000)
  assert.equal(hosted(), 0, 'the results are eventually deleted')
})

t('[LAW-5] tasks run again if their host has lost the results', () => {
  const world = calmWorld({ leaseSeconds: 3_600 })
  const [home, ...hosts] = world.machines
  const signed = jobWith({ tasks: '1-2', array: 1, place: 'remote' })
  world.submit(home!, signed)
  let losses = 2
  const lose = (): void => {
    for (const { spool } of hosts) {
      for (const trees of spool.results.values()) {
        if (losses-- > 0) trees.clear()
      }
    }
    if (losses > 0) world.time.after(1, lose)
  }
  lose()
  rest(world)
  assert.equal(noteOf(home!, signed.id), 'done')
  for (const { process } of world.machines) {
    assert.equal(process!.loop.tables.get('counters')?.get('message_malformed'), undefined)
  }
})

t('very large status reports for 1,000 tasks reach the home without a malformed message', () => {
  const missing = Array.from({ length: 256 }, (_, at) => `${'ü'.repeat(500)}${at}`)
  const outcome = { durationMs: 1_000, exitCode: 0, missing, lostAfterMs: undefined }
  const world = calmWorld({ outcome })
  const [home] = world.machines
  const signed = jobWith({ tasks: '1-1000', array: 1, place: 'remote', memory_mib: 8 })
  world.submit(home!, signed)
  rest(world)
  assert.equal(noteOf(home!, signed.id), 'failed')
  for (const { process } of world.machines) {
    assert.equal(process!.loop.tables.get('counters')?.get('message_malformed'), undefined)
  }
})

t('sites without jobs become idle again after 20 crashes and restarts', () => {
  const world = calmWorld()
  for (let times = 0; times < 20; times++) {
    world.downMs = () => 500
    for (const machine of world.machines) crash(machine, 'again')
    passMs(world, 3_000)
  }
  for (const machine of world.machines) startMachine(machine)
  rest(world)
})
