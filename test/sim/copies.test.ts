// Copies in the simulator: fixed seeds, one race with crashes or partitions throughout its transfer,
// and violations that the checks must detect.

import { gateSeconds } from '../../protocol/rules/jobs/run.ts'
import { assert, suite } from '../harness.ts'
import { jobWith } from './actors/users.ts'
import { auditedWorlds } from './audit/audited-worlds.ts'
import { checkBooks } from './checks/accounting.ts'
import { watchCopies, type CopyOutcomes } from './checks/copies.ts'
import { cutBetween } from './faults.ts'
import { noFaults, profileOf, type Profile } from './profile.ts'
import { enrolledMs, jobAt, rest, runAudited } from './run.ts'
import { gateMs } from './site/gates.ts'
import type { Machine } from './site/machine.ts'

const t = suite('simulated copies')
const createWorld = auditedWorlds(t)

/** Queues a job at three full sites. Both hosts become free in 1 s, and the home `laterMs` after. */
function race(laterMs: number, terms: Partial<Profile> = {}, rerun = 0) {
  const drawn = profileOf(1, { kind: 'copies', sites: 3 })
  const world = createWorld({
    ...drawn,
    sites: drawn.sites.map((site) => ({ ...site, gates: 'all' })),
    faults: noFaults,
    leaseSeconds: 40,
    outcome: { durationMs: 5_000, exitCode: 0, missing: [], lostAfterMs: undefined },
    ...terms,
  })
  const { time, machines, network } = world
  const home = machines[0]!
  const pass = (ms: number): void => time.runUntil(time.now() + ms)
  const checkCopies = watchCopies(world)
  const job = jobWith({ policy: 'balanced', rerun })
  for (const one of machines)
    one.scheduler.fill!(enrolledMs + 11_000 + (one === home ? laterMs : 0))
  world.downMs = () => 2_000
  world.enrol()
  pass(enrolledMs)
  world.submit(home, job)
  pass(10_000)
  assert.equal(
    machines.map(({ scheduler }) => scheduler.submitted.size),
    [1, 1, 1],
  )
  return {
    world,
    home,
    pass,
    isolate: (one: Machine) => cutBetween(network, machines, new Set([one])),
    finish({ done = 1, reruns = 0 } = {}): CopyOutcomes {
      rest(world)
      const outcomes = checkCopies()
      checkBooks(world)
      assert.equal(jobAt(home, job.id)!.done, done)
      assert.equal(outcomes.reruns, reruns)
      return outcomes
    },
  }
}

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at)

t(
  '[RACE-4] tasks that get cores at several sites during faults run once and are paid once',
  async () => {
    const all: CopyOutcomes[] = []
    for (const seed of [7, 19])
      all.push((await runAudited(profileOf(seed, { kind: 'copies' }))).outcomes as CopyOutcomes)
    assert.ok(all.some(({ passed }) => passed > 0) && all.some(({ cancelled }) => cancelled > 0))
  },
)

t('[RACE-5] a copy that replaces a lost original reserves as a further attempt', async () => {
  await runAudited(profileOf(505_310_232, { kind: 'copies' }))
})

t(
  '[COPY-2] the original starts while all hosts are unreachable, and the copies release their cores',
  () => {
    const { home, pass, isolate, finish } = race(10_000)
    const reconnect = isolate(home)
    pass(11_000)
    assert.equal(home.scheduler.starts.size, 1)
    assert.equal(gateMs, gateSeconds * 1_000)
    pass(gateMs)
    reconnect()
    const { passed, cancelled, expired } = finish()
    assert.equal([passed, cancelled + expired], [0, 2])
  },
)

t('[RACE-4] one placement runs, whenever the original gets its cores', () => {
  const passed = [...upTo(10), 30].map((step) => race(step * 200).finish().passed)
  assert.equal([passed[0], passed.at(-1)], [0, 1])
})

t('[RACE-4] one placement runs after a partition at any moment of the transfer', () => {
  for (const step of upTo(36)) {
    const { world, pass, isolate, finish } = race(4_000)
    pass(1_000 + 70 * step)
    world.time.after(70_000, isolate(world.machines[step % 3]!))
    finish()
  }
})

t('[RACE-4] one placement runs after a crash during the transfer', () => {
  const withCrashAt = (point: number): number => {
    const { world, pass, finish } = race(4_000)
    let points = 0
    world.point = () => points++ === point
    pass(5_000)
    world.point = () => false
    finish()
    assert.equal(world.counts().crashes, point < 0 ? 0 : 1)
    return points
  }
  const points = upTo(withCrashAt(-1)).filter((point) => point % 3 === 0)
  for (const point of points) withCrashAt(point)
})

/** A copy wins, and its host then misses the acceptances of its claims without losing the link. */
function stoppedWinner(rerun: number) {
  const outcome = { durationMs: 58_000, exitCode: 0, missing: [], lostAfterMs: undefined }
  const started = race(60_000, { outcome, interimSeconds: 2, exposurePermille: 1 }, rerun)
  const { world, home, pass } = started
  pass(45_000)
  const host = world.machines.find(({ scheduler }) => scheduler.starts.size > 0)!
  world.network.deafen(home.identity.site, host.identity.site)
  pass(10_000)
  world.network.hear(home.identity.site, host.identity.site)
  return { ...started, stoppedRun: host.scheduler.history![0]! }
}

t('[RUN-6] [JOB-10] a winner that its host stops runs again only if it is rerunnable', () => {
  assert.equal(stoppedWinner(1).finish({ reruns: 1 }).stopped, 1)
  assert.equal(stoppedWinner(0).finish({ done: 0 }).stopped, 1)
})

t('the checks detect a rerun of a stopped task that had completed or was still running', () => {
  for (const change of [{ how: 'exited' }, { endedEpochMs: Infinity }]) {
    const { stoppedRun, finish } = stoppedWinner(1)
    Object.assign(stoppedRun, change)
    assert.throws(finish, /law 2: task 0 of \w+ ran in|queued in vain/)
  }
})

t('the checks detect a copy that ignores its gate, and placements that are left behind', () => {
  const open = race(0)
  const { gates, submitted } = open.world.machines[1]!.scheduler
  submitted.forEach(gates.open)
  assert.throws(() => open.finish(), /law 2: task 0 of \w+ ran in/)
  for (const [laterMs, left] of [
    [0, /is at its gate/],
    [10_000, /is held/],
  ] as const) {
    const { world, home, finish } = race(laterMs)
    const { scheduler } = laterMs === 0 ? world.machines[1]! : home
    scheduler.cancel = () => undefined
    assert.throws(finish, left)
  }
})
