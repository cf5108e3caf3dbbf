// Tests how a scheduler's refusal reaches the home: other sites get the tasks, a temporary limit
// makes them wait, and a misconfigured site stops bidding.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { rangesSize, rangesValues } from '../../../../protocol/base/ranges.ts'
import { whyAutoDrained } from '../../../../protocol/machine/host/refusals.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import type { HostTranche } from '../../../../protocol/machine/model/host-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { readVoidReason } from '../../../../protocol/rules/market/task-refusal.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  federation,
  dispatch,
  hostTranches,
  pass,
  submitJob,
  takeAll,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite("submissions that a host's scheduler refuses")
const cheap = { ...federation(1)[1]!.self.tariff, coreHour: 1n as never }

/** Returns the scheduler's reason for refusing a tranche, or undefined if it accepts it. */
type Scheduler = (tranche: HostTranche, host: Site) => string | undefined

/** Runs the schedulers until the job ends or makes no more progress. */
function run(world: World, home: Site, job: string, scheduler: Scheduler): Job {
  const now = (): Job => view(home).get('jobs', job)!
  for (let turn = 0; turn < 300 && now().state.kind === 'open'; turn++) {
    for (const host of world.sites.values())
      for (const one of hostTranches(host)) {
        advance(world, host, one, scheduler)
      }
    pass(world, 1_000)
    takeAll(world, home)
  }
  return now()
}

function advance(world: World, host: Site, tranche: HostTranche, scheduler: Scheduler): void {
  const { id, phase } = tranche
  if (phase === 'staging') dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  if (phase === 'submitting') {
    const detail = scheduler(tranche, host)
    dispatch(
      world,
      host,
      detail === undefined
        ? { kind: 'trancheSubmitted', tranche: id, localId: '1' }
        : { kind: 'trancheSubmitRefused', tranche: id, ...readVoidReason(detail) },
    )
  }
  if (phase !== 'running') return
  for (const task of rangesValues(tranche.tasks)) {
    const [startedEpochMs, endedEpochMs] = [world.nowMs - 1_000, world.nowMs]
    const status = { kind: 'ended', how: 'exited', exitCode: 0, startedEpochMs, endedEpochMs }
    dispatch(world, host, {
      kind: 'tasksObserved',
      tasks: [{ tranche: id, task, status: { ...status } as never }],
    })
    dispatch(world, host, {
      kind: 'taskCollected',
      tranche: id,
      task,
      tree: sha256Hex(id),
      treeBytes: 1,
      missing: [],
    })
  }
}

const away = (change: Partial<JobDocument> = {}) =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    cores: 1,
    walltime_seconds: 600,
    tasks: '1-4',
    array: 1,
    ...change,
  })

t(
  '[RUN-9] [ANNOUNCE-18] refused tasks move to another site without counting toward the retry limit',
  () => {
    const [world, home, broken, sound] = federation(3, [{}, { tariff: cheap }])
    const job = away()
    submitJob(world, home!, job)
    const asked: string[] = []
    const ended = run(world, home!, job.id, (tranche, host) => {
      asked.push(host.name)
      return host === broken ? 'refused: expired account' : undefined
    })
    assert.equal(ended.state.kind === 'ended' && ended.state.how, 'done')
    assert.equal(asked, [broken!.name, sound!.name])
    assert.equal(view(home!).get('homeTasks', taskKey(job.id, 1))!.attempts, 1)
  },
)

t("[RUN-9] a job that no other site accepts fails with the scheduler's message", () => {
  const [world, home] = federation(2)
  const job = away()
  submitJob(world, home!, job)
  const ended = run(world, home!, job.id, () => 'tooLarge: more processors requested')
  assert.equal(ended.state.kind === 'ended' && ended.state.how, 'failed')
  assert.match(
    view(home!).get('homeTasks', taskKey(job.id, 1))!.detail,
    /failed after 5 attempts: .*more processors requested/,
  )
})

t('tasks refused for a temporary limit are resubmitted in smaller tranches', () => {
  const [world, home] = federation(2)
  const job = away({ tasks: '1-12' })
  submitJob(world, home!, job)
  const sizes: number[] = []
  const ended = run(world, home!, job.id, ({ tasks }, host) => {
    const running = hostTranches(host).filter(({ phase }) => phase === 'running')
    const there = running.reduce((sum, one) => sum + one.open, 0)
    sizes.push(rangesSize(tasks))
    return there + rangesSize(tasks) > 4 ? 'full: job limit' : undefined
  })
  assert.equal([ended.done, ended.failed], [12, 0], JSON.stringify(sizes))
})

t('[RUN-9] a rejected job is not repeated at its only site, but may run at another', () => {
  const rejected = 'rejected: ask for 15 minutes'
  const [world, home] = federation(2)
  const job = away()
  submitJob(world, home!, job)
  let submissions = 0
  const ended = run(world, home!, job.id, () => (submissions++, rejected))
  assert.equal([ended.failed, submissions], [4, 1])
  assert.match(view(home!).get('homeTasks', taskKey(job.id, 1))!.detail, 'ask for 15 minutes')

  const [wider, first, strict] = federation(3, [{}, { tariff: cheap }])
  submitJob(wider, first!, job)
  const scheduler: Scheduler = (_, host) => (host === strict ? rejected : undefined)
  assert.equal(run(wider, first!, job.id, scheduler).done, 4)
})

let nonce = 0

function runOne(world: World, home: Site, walltime: number, refusal?: string): Job {
  const job = away({ walltime_seconds: walltime, nonce: String(++nonce).padStart(32, '0') })
  submitJob(world, home, job)
  return run(world, home, job.id, () => refusal)
}

t('[RUN-10] refusals of a request that was never accepted do not close the site', () => {
  const [world, home, host] = federation(2)
  const fault = (): string | undefined => view(host!).get('requestTesting', 'own')?.fault?.words
  for (const known of ['too short', undefined]) {
    assert.equal(runOne(world, home!, 300, 'refused: too short').failed, 4)
    assert.equal([within(world, host!, whyAutoDrained), fault()], [undefined, known])
    assert.equal(runOne(world, home!, 900).done, 4)
  }
})

t('[RUN-10] a host suspends bidding after three refusals of a known good request', () => {
  const [world, home, host] = federation(2)
  const rests = (): string | undefined => within(world, host!, whyAutoDrained)?.reason
  const offered = (): number => view(host!).get('offers', host!.name)!.offer.cores_per_task_max
  runOne(world, home!, 600)
  runOne(world, home!, 600, 'tooLarge: memory')
  assert.equal(rests(), undefined)
  runOne(world, home!, 600, 'refused: expired account')
  assert.equal(
    [rests(), offered()],
    ['its scheduler rejected 3 consecutive submissions: expired account', 0],
  )
  pass(world, 60_000)
  assert.equal([rests(), offered()], [undefined, 8])
  runOne(world, home!, 600, 'refused: expired account')
  assert.ok(rests())
  dispatch(world, host!, { kind: 'configured' })
  assert.equal(rests(), undefined)
})

t('[RUN-16] the owner sees why staging is retried, until it succeeds', () => {
  const [world, home, host] = federation(2)
  const job = away()
  submitJob(world, home!, job)
  pass(world, 1_000)
  const tranche = hostTranches(host!)[0]!.id
  const shown = (): string | undefined => {
    pass(world, 1_000)
    return view(home!).get('homeTasks', taskKey(job.id, 4))!.report?.detail
  }
  const detail = 'cannot place "a"'
  dispatch(world, host!, { kind: 'trancheStagingFailed', tranche, permanent: false, detail })
  assert.equal(shown(), 'staging failed and will be retried: cannot place "a"')
  dispatch(world, host!, { kind: 'trancheStaged', tranche })
  assert.equal(shown(), '')
})
