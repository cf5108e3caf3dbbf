// Injects a crash at every point of a small scenario: before and after each commit, before and
// after each effect, and before each result, at the home and at the host. After any crash the job
// succeeds, and each task runs once and is paid once. If the crashed site stays down for longer
// than the lease, the job ends and neither site is cheated.

import { microcredits } from '../../../protocol/base/units.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { checkBooks, leavesOf } from '../../sim/checks/accounting.ts'
import { holdSums } from '../../sim/checks/sums.ts'
import { noFaults, type Profile } from '../../sim/profile.ts'
import { jobAt, rest } from '../../sim/run.ts'
import type { World } from '../../sim/world-state.ts'
import { createWorld, startEpochMs } from '../../sim/world.ts'

const leaseSeconds = 40
const size = { cores: 4, memoryMib: 8_192, walltimeSecondsMax: 3_600 }
const site = {
  size,
  coreHour: microcredits(3_600_000n),
  task: microcredits(500n),
  speedPermille: 1_000,
  creditLimit: microcredits(1_000_000_000n),
  skewMs: 0,
  attributes: [],
}
const profile: Profile = {
  seed: 7,
  name: 'walk',
  sites: [site, { ...site, skewMs: 5_000 }],
  late: false,
  jobs: 0,
  tasksMax: 0,
  minutes: 0,
  commitMsMax: 5,
  windowMs: 500,
  leaseSeconds,
  interimSeconds: 6,
  exposurePermille: 1_000,
  keepResultsSeconds: 6 * 3_600,
  outcome: { durationMs: 4_000, exitCode: 0, missing: [], lostAfterMs: undefined },
  faults: noFaults,
}

interface Walk {
  readonly world: World
  readonly points: readonly string[]
}

/**
 * Runs an array of two tasks from one site at the other. Crashes at point `at`, and stays down for
 * `downMs`.
 */
function walk(at: number | undefined, downMs: number): Walk {
  const world = createWorld(profile)
  world.enrol()
  world.time.runUntil(startEpochMs + 5_000)
  const points: string[] = []
  world.downMs = () => downMs
  world.point = (machine, what) => {
    points.push(`${machine.identity.site} ${what}`)
    return points.length - 1 === at
  }
  const signed = jobWith({ tasks: '1-2', array: 1, place: 'remote', walltime_seconds: 30 })
  world.submit(world.machines[0]!, signed)
  rest(world)
  checkBooks(world)
  return { world, points }
}

function started(world: World): number {
  return world.machines.reduce((sum, { scheduler }) => sum + scheduler.starts.size, 0)
}

/** Returns the paid tasks and their core seconds, on which both ledgers must agree. */
function paid(world: World): { readonly tasks: number; readonly coreSeconds: number } {
  const [left, right] = world.machines.map((machine) => {
    let [tasks, coreSeconds] = [0, 0]
    for (const hold of holdSums(leavesOf(machine)).values()) {
      if (hold.accepted === 0n) continue
      tasks += hold.tasks
      coreSeconds += hold.coreSeconds
    }
    return { tasks, coreSeconds }
  })
  assert.equal(left, right, 'both ledgers agree')
  return left!
}

function endOf(world: World): string {
  const [id] = world.jobs.keys()
  const job = jobAt(world.machines[0]!, id!)!
  return `${job.state.kind === 'ended' ? job.state.how : job.state.kind}, ${job.done} done`
}

const t = suite('crash recovery')
const { world: whole, points } = walk(undefined, 0)

t('the crash points cover every step of the scenario', () => {
  const kinds = new Set(points.map((point) => point.slice(point.indexOf(' ') + 1)))
  for (const kind of [
    'commit',
    'committed',
    'before send statements',
    'after send statements',
    'before stageTranche',
    'after stageTranche',
    'result trancheStaged',
    'before submitTranche',
    'after submitTranche',
    'result trancheSubmitted',
    'before collectTask',
    'after collectTask',
    'result taskCollected',
    'before collectResult',
    'after collectResult',
    'result resultTaken',
    'before removeTranche',
    'after removeTranche',
    'result trancheRemoved',
    'before answer',
    'before releaseInputs',
    'before send documents',
    'before send reports',
    'before send acks',
  ])
    assert.ok(kinds.has(kind), `the walk passes '${kind}'`)
  assert.equal(endOf(whole), 'done, 2 done')
  assert.equal(started(whole), 2)
  assert.equal(paid(whole), { tasks: 2, coreSeconds: 8 })
})

t('after a crash at any point and a quick restart, every task runs and is paid once', () => {
  for (const [at, point] of points.entries()) {
    const { world } = walk(at, 2_000)
    const where = `crash ${at}: ${point}`
    assert.equal(endOf(world), 'done, 2 done', where)
    assert.equal(started(world), 2, where)
    assert.equal(paid(world), { tasks: 2, coreSeconds: 8 }, where)
  }
})

t(
  'after any crash that outlasts the lease, the job finishes and only started tasks are paid',
  () => {
    for (const [at, point] of points.entries()) {
      const { world } = walk(at, leaseSeconds * 3_000)
      const where = `crash ${at}: ${point}`
      assert.equal(endOf(world), 'done, 2 done', where)
      const runs = started(world)
      assert.ok(runs >= 2 && runs <= 6, `${where}: ${runs} starts`)
      assert.ok(paid(world).tasks <= runs, where)
    }
  },
)
