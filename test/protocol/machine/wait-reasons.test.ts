// Tests the reason codes of pending jobs, and what a submission reports when no known site can run
// the job.

import { jobSummary } from '../../../node/views/jobs/job-view.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { gpuModelAttributes, withGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import type { Obstacle, WaitReason } from '../../../protocol/rules/jobs/wait-reason.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  pass,
  startMs,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('reasons for pending jobs')
let submissions = 0

type Change = Parameters<typeof jobWith>[0]

function submit(
  world: World,
  home: Site,
  change: Change,
): {
  readonly obstacle: Obstacle | undefined
  job(): Job
  reason(): WaitReason | undefined
} {
  const nonce = String(++submissions).padStart(32, '0')
  const signed = jobWith({ inputs: '', inputs_bytes: 0, nonce, ...change })
  const effects = dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job: signed })
  const [answer] = effects.flatMap((effect) => (effect.kind === 'answer' ? [effect.answer] : []))
  assert.ok(answer?.kind === 'submitted', 'the job is accepted')
  carry(world)
  const job = (): Job => view(home).get('jobs', signed.id)!
  const reason = () => jobSummary(home.tables, job()).wait?.reason
  return { obstacle: answer.obstacle, job, reason }
}

/** The home has 8 cores. The other site has 2 nodes of 16 cores and 4 GiB, and 2 GPUs. */
function unequalSites(): [World, Site, Site] {
  const [world, home, other] = federation(2)
  resize(world, home!, other!, {
    coresTotal: 32,
    coresFree: 32,
    coresPerTaskMax: 16,
    memoryMibPerTaskMax: 4_096,
    more: {
      nodesTotal: 2,
      gpusTotal: 2,
      gpusFree: 2,
      abilities: ['nodes', 'gpus'],
      licences: [],
      queues: [],
      attributes: gpuModelAttributes(['a100', 'v100']),
    },
  })
  return [world, home!, other!]
}

/** Changes the capacity of `other`, and delivers its new offer to the home. */
function resize(
  world: World,
  home: Site,
  other: Site,
  change: Parameters<typeof capacity>[0],
): void {
  const observed = capacity({ observedEpochMs: world.nowMs, ...change })
  dispatch(world, other, { kind: 'capacityObserved', capacity: observed })
  pass(world, 15_000)
  dispatch(world, home, { kind: 'offerReceived', kept: view(other).get('offers', other.name)! })
}

const nodes = (count: number): Change => ({
  cores: count,
  memory_mib: count,
  chunks: [{ nodes: count, cores: 1, memory_mib: 1, gpus: 0 }],
})

const impossible: readonly (readonly [Change, WaitReason, RegExp, number?])[] = [
  [{ cores: 64 }, 'cores', /^needs 64 cores on one node; the largest node of any site has 16$/, 16],
  [{ cores: 64, place: 'home' }, 'cores', /^needs 64 cores; the largest allowed site has 8$/, 8],
  [{ memory_mib: 2 ** 21 }, 'memory', /^needs 2 TiB of memory; the largest site has 8 GiB$/, 8_192],
  [{ cores: 12, memory_mib: 8_000 }, 'memory', /any otherwise suitable site has 4 GiB$/, 4_096],
  [{ gpus: 4 }, 'gpus', /^needs 4 GPUs; the largest otherwise suitable site has 2$/, 2],
  [{ gpus: 1, place: 'home' }, 'gpus', /^needs 1 GPU; no allowed site has any$/],
  [{ gpus: 1, cores: 20 }, 'cores', /^needs 20 cores on one node; .* has 16$/, 16],
  [nodes(3), 'nodes', /^needs 3 nodes; the largest otherwise suitable site has 2$/],
  [{ walltime_seconds: 300 * 86_400 }, 'walltime', /^needs 300d of walltime; the longest /, 86_400],
  [{ requirements: 'os == "plan9"' }, 'requirements', /no site meets: os == "plan9"$/],
  [
    { gpus: 1, requirements: withGpuModel(undefined, 'h100') },
    'gpu_model',
    /^needs GPU model h100; the available models are a100, v100$/,
  ],
  [{ licences: [{ name: 'ansys', count: 1 }] }, 'ability', /cannot track licenses/],
  [{ place: 'remote', budget: microcredits(1n) }, 'budget', /; its budget is 0.000001 cr$/],
  [{ place: 'remote', cores: 16, walltime_seconds: 86_400 }, 'credit', /has [\d.]+ cr of credit$/],
]

for (const [change, reason, detail, most] of impossible) {
  t(
    `[JOB-16] a job that no site can run reports ${reason} at submission and while pending: ${detail.source}`,
    () => {
      const [world, home] = unequalSites()
      const { obstacle, job, reason: shown } = submit(world, home, change)
      assert.equal([obstacle?.reason, obstacle?.most, shown()], [reason, most, reason])
      assert.match(obstacle!.detail, detail)
      pass(world, 10_000)
      assert.equal(job().wait, { reason, obstacle })
      assert.equal(job().note, `no eligible site: the job ${obstacle!.detail}`)
    },
  )
}

t(
  '[JOB-16] a job too large for all sites gets a warning even if held, and can be placed once a site grows',
  () => {
    const [world, home, other] = unequalSites()
    const held = submit(world, home, { cores: 20, hold: 1 })
    assert.equal([held.obstacle?.reason, held.reason()], ['cores', 'held'])
    const wide = submit(world, home, { cores: 20 })
    resize(world, home, other, { coresTotal: 32, coresFree: 32, coresPerTaskMax: 32 })
    pass(world, 70_000)
    assert.equal([wide.job().waiting, wide.reason()], [[], undefined])
  },
)

t('[JOB-16] submission gives no warning if a site could run the job later', () => {
  const [world, home, other] = unequalSites()
  const load = submit(world, home, { requirements: 'cores_free > 1000' })
  assert.equal([load.obstacle, load.reason()], [undefined, 'requirements'])
  const model = submit(world, home, { gpus: 1, requirements: withGpuModel(undefined, 'A100') })
  assert.equal(model.obstacle, undefined)
  dispatch(world, home, { kind: 'peerWentDown', site: other.name })
  const down = submit(world, home, { cores: 12 })
  assert.equal([down.obstacle, down.reason()], [undefined, 'site_unavailable'])
  assert.match(down.job().note, '1 site has too few cores, 1 site is unreachable')
})

t('[JOB-16] a remote-only job at a site without peers reports placement as its reason code', () => {
  const [world, home] = federation(1)
  assert.equal(submit(world, home!, { place: 'remote' }).obstacle?.reason, 'placement')
})

t('a job pending on a task limit, dependency or begin time reports that reason code', () => {
  const [world, home] = federation(1)
  const array = submit(world, home!, { tasks: '1-3', array: 1, tasks_at_once: 1 })
  assert.equal(array.reason(), 'task_limit')
  const waitOf = ({ job }: typeof array) => jobSummary(home!.tables, job()).wait
  const { id } = array.job()
  const child = submit(world, home!, { after: [{ kind: 'afterok', job: id, delay_seconds: 0 }] })
  assert.equal(waitOf(child), { reason: 'dependency', jobs: [id] })
  const untilEpochMs = startMs + 60_000
  const later = submit(world, home!, { begin_ms: untilEpochMs })
  assert.equal(waitOf(later), { reason: 'begin_time', untilEpochMs })
  pass(world, 70_000)
  assert.equal(later.job().eligibleEpochMs, untilEpochMs)
})

t('a job summary flags a status message that only repeats the task counts', () => {
  const [world, home] = federation(1)
  const parent = submit(world, home!, { begin_ms: startMs + 60_000 })
  const { id } = parent.job()
  const child = submit(world, home!, { after: [{ kind: 'afterok', job: id, delay_seconds: 0 }] })
  const plain = submit(world, home!, { place: 'remote' })
  const repeats = ({ job }: typeof plain) => jobSummary(home!.tables, job()).noteRepeatsCounts
  assert.equal(repeats(plain), undefined)
  for (const { job } of [plain, parent]) {
    dispatch(world, home!, { kind: 'cancelRequested', request: 'c', job: job().id })
  }
  pass(world, 1_000)
  assert.equal([child.job().state.kind, repeats(child), repeats(plain)], ['ended', undefined, true])
})
