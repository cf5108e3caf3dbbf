// Compares arrays that leave in blocks with the same arrays at a scheduler that has no blocks.

import { blockMs } from '../../../protocol/machine/home/native/blocks.ts'
import { assert, suite } from '../../harness.ts'
import { cutBetween } from '../faults.ts'
import { seededRandom } from '../random.ts'
import { atRest, openFederation, requireConserved } from '../swf/federation.ts'
import { arrayOf, watchBlocks, type Lengths } from './blocks.ts'
import { openNativeUsers } from './native-users.ts'

const t = suite('blocks in the simulator')

interface Scenario {
  readonly lengths: Lengths
  readonly tasks?: number
  /** The cores of the home and of the hosts. */
  readonly cores?: readonly number[]
  readonly homeFreeMs?: number
  readonly throttle?: number
  /** The host does not start some tasks of a block in time. */
  readonly stalls?: true
  /** The factor by which the mean wait may rise. */
  readonly riseMax?: number
  /** Jobs of the sites' own users, each of which takes all cores for two minutes. */
  readonly others?: readonly { readonly site: number; readonly submitMs: number }[]
}

const hourMs = 3_600_000
/** The hold and the requeue at the host, and their reports. */
const recallMs = 5_000

function open(seed: number, scheduler: string, scenario: Scenario) {
  const { lengths, tasks = 150, cores = [8, 8], homeFreeMs = hourMs, others = [] } = scenario
  const sites = cores.map((processors) => ({ processors }))
  const federation = openFederation(sites, { seed, queueAheadPermille: 1_000, hasGates: true })
  const { time, machines } = federation
  const natives = openNativeUsers(federation, { seed, scheduler })
  const seen = watchBlocks(federation)
  const occupy = (site: number, runMs: number) => {
    const job = { cores: cores[site]!, walltimeSeconds: runMs / 1_000, guest: false }
    machines[site]!.scheduler.submitNative(job, () => runMs)
  }
  occupy(0, homeFreeMs)
  for (const { site, submitMs } of others) time.after(submitMs, () => occupy(site, 120_000))
  const array = { ...arrayOf(seededRandom(seed, 'lengths'), lengths, tasks), site: 0, submitMs: 0 }
  natives.submit(array, 'native', scenario.throttle)
  return { federation, natives, seen, array }
}

function finish({ federation: { time, machines }, natives }: ReturnType<typeof open>) {
  const endMs = time.now() + 2 * hourMs
  do time.runUntil(time.now() + 10_000)
  while (time.now() < endMs && (natives.users()[0]!.state.jobs.size > 0 || !atRest(machines)))
  const runs = [...natives.startedAtHome, ...natives.startedElsewhere()]
  const { tasks } = natives.submitted[0]!.own
  assert.equal(new Set(runs.map(({ task }) => task)).size, tasks.length)
  assert.ok(tasks.every(({ state }) => state !== 'held'))
  requireConserved(machines)
  return runs
}

function run(seed: number, scheduler: string, scenario: Scenario) {
  const world = open(seed, scheduler, scenario)
  const [runs, { array, seen }] = [finish(world), world]
  const { tasks } = array
  assert.equal(runs.length, tasks)
  const atOnce = (ms: number): number =>
    runs.filter(({ startMs, task }) => startMs <= ms && ms < startMs + array.taskRunsMs[task]!)
      .length
  assert.ok(runs.every(({ startMs }) => atOnce(startMs) <= (scenario.throttle ?? tasks)))
  return { ...seen, waitMs: runs.reduce((sum, { startMs }) => sum + startMs, 0) / tasks }
}

const scenarios: Record<string, Scenario> = {
  'brief tasks': { lengths: 'brief' },
  'tasks of several seconds': { lengths: 'short' },
  'very uneven tasks': { lengths: 'uneven' },
  'long tasks behind brief ones': { lengths: 'misleading', stalls: true, riseMax: 1.1 },
  'a home that becomes free': { lengths: 'brief', cores: [64, 4], homeFreeMs: 40_000 },
  'a small home that becomes free': { lengths: 'short', cores: [2, 8], homeFreeMs: 60_000 },
  // Tasks of one block lose their turn to a long job.
  'a host that becomes full': {
    stalls: true,
    lengths: 'brief',
    homeFreeMs: 60_000,
    others: [
      { site: 1, submitMs: 33_000 },
      { site: 0, submitMs: 5_000 },
    ],
  },
  'a large host': { lengths: 'short', tasks: 250, cores: [8, 48] },
  'two hosts': { lengths: 'brief', cores: [8, 4, 8] },
  'a limit on concurrent tasks': { lengths: 'brief', throttle: 80 },
}

for (const [name, scenario] of Object.entries(scenarios)) {
  t(`[NATIVE-19] ${name}: the mean wait with and without blocks`, () => {
    const [ours, peer] = [run(1, 'slurm', scenario), run(1, 'grid-engine', scenario)]
    const { riseMax = 1, stalls } = scenario
    const text = JSON.stringify({ ours, peer })
    assert.ok(ours.tasks > 0 && peer.tasks === 0 && ours.siblings < peer.siblings, text)
    assert.ok(ours.waitMs <= riseMax * peer.waitMs, text)
    assert.ok(ours.waitMsMax <= blockMs + (stalls ? recallMs : 0), text)
    if (stalls) assert.ok(ours.returned > 0, text)
  })
}

t('[NATIVE-19] long tasks, and those of an array with a small limit, keep their gates', () => {
  assert.equal(run(1, 'slurm', { lengths: 'long', tasks: 30 }).blocks, 0)
  assert.equal(run(1, 'slurm', { lengths: 'brief', tasks: 30, throttle: 6 }).blocks, 0)
})

/** Runs the array until a host has this many queued tasks of its blocks. */
function untilQueued(world: ReturnType<typeof open>, tasks: number): void {
  const { federation, natives, seen } = world
  const endMs = federation.time.now() + hourMs
  while (
    seen.tasks + seen.siblings < natives.startedElsewhere().length + tasks ||
    seen.tasks < tasks
  ) {
    assert.ok(federation.time.now() < endMs)
    federation.time.runUntil(federation.time.now() + 100)
  }
}

t(
  '[NATIVE-19] a host that was silent for longer than a lease adopts no task that has returned',
  () => {
    const world = open(1, 'slurm', { lengths: 'brief', tasks: 80, cores: [8, 4] })
    const { time, network, machines } = world.federation
    untilQueued(world, 10)
    time.after(400_000, cutBetween(network, machines, new Set([machines[1]!])))
    finish(world)
    assert.ok(world.seen.returned > 0)
  },
)

t('[NATIVE-19] a home that has started all other tasks recalls those of a block', () => {
  const others = [{ site: 1, submitMs: 42_000 }]
  const world = open(1, 'slurm', { lengths: 'brief', cores: [160, 2], homeFreeMs: 45_000, others })
  assert.equal(finish(world).length, 150)
  const counters = world.federation.machines[0]!.process!.loop.tables.get('counters')!
  assert.ok(counters.has('recalls_earlier_start') && world.seen.returned > 0)
})
