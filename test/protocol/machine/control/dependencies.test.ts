// Tests when dependent and deferred jobs start, and which inputs they inherit from their parents.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { formatRanges, rangesSize, rangesValues } from '../../../../protocol/base/ranges.ts'
import {
  newParentOutputs,
  withParentOutputs,
} from '../../../../protocol/machine/home/inherited-inputs.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import type { SignedJob } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../../harness.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { ask, remoteJob, detail, jobOf, request } from './requests.ts'

const t = suite('job dependencies')

function runOut(world: World, home: Site, host: Site, take = takeAll): void {
  for (const tranche of hostTranches(host)) {
    if (tranche.phase !== 'staging') continue
    dispatch(world, host, { kind: 'trancheStaged', tranche: tranche.id })
    dispatch(world, host, { kind: 'trancheSubmitted', tranche: tranche.id, localId: '1' })
    for (const task of rangesValues(tranche.tasks)) {
      const status = {
        kind: 'ended',
        how: 'exited',
        exitCode: 0,
        startedEpochMs: world.nowMs,
        endedEpochMs: world.nowMs + 1_000,
      } as const
      dispatch(world, host, {
        kind: 'tasksObserved',
        tasks: [{ tranche: tranche.id, task, status }],
      })
      dispatch(world, host, {
        kind: 'taskCollected',
        tranche: tranche.id,
        task,
        treeBytes: 1,
        missing: [],
        tree: sha256Hex(`${tranche.id} ${task}`),
      })
    }
  }
  carry(world)
  take(world, home)
}

t('[JOB-8] [JOB-12] a job starts when its parents, which ran elsewhere, are done', () => {
  const [world, home, host] = federation(2)
  const parent = remoteJob({ name: 'parent' })
  const after = [{ kind: 'afterok', job: parent.id, delay_seconds: 60 }] as const
  const child = remoteJob({ name: 'child', after })
  const orphan = dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job: child })
  assert.match(JSON.stringify(orphan), 'bad_dependency')
  submitJob(world, home!, parent)
  submitJob(world, home!, child)
  assert.equal([jobOf(home!, child).round, rangesSize(jobOf(home!, child).waiting)], [0, 0])
  assert.match(jobOf(home!, child).note, `waits for job ${jobOf(home!, parent).number} to succeed`)
  const circle = request({
    verb: 'alter',
    change: { after: [{ kind: 'afterany', job: child.id, delay_seconds: 0 }] },
  })
  const words = detail(ask(world, home!, child, circle))
  assert.match(words, /job (\d{9}) waits for job \1$/)
  runOut(world, home!, host!)
  assert.equal(jobOf(home!, parent).state.kind, 'ended')
  pass(world, 30_000)
  assert.equal(jobOf(home!, child).round, 0)
  pass(world, 40_000)
  assert.equal(jobOf(home!, child).round, 1)
})

t("[INHERIT-4] a job with the inherits option receives its dependencies' outputs as inputs", () => {
  const [world, home, host] = federation(2)
  const parent = remoteJob({ name: 'parent' })
  const after = [{ kind: 'afterok', job: parent.id, delay_seconds: 0 }] as const
  const child = remoteJob({ name: 'child', after, inherits: 1 })
  submitJob(world, home!, parent)
  submitJob(world, home!, child)
  runOut(world, home!, host!)
  home!.effects.splice(0)
  pass(world, 1_000)
  const asked = home!.effects.filter((effect) => effect.kind === 'mergeInputs')
  assert.equal(
    asked.map(({ job, tasks }) => [job, formatRanges(tasks)]),
    [[child.id, '1-4']],
  )
  assert.equal(jobOf(home!, child).round, 0)
  const left = newParentOutputs(view(home!), child.id)
  assert.equal(
    left.map(({ job, task }) => `${job} ${task}`),
    [1, 2, 3, 4].map((task) => `${parent.id} ${task}`),
  )
  const inputs = { tree: sha256Hex('laid'), bytes: 12_345 }
  const { generation, tasks } = asked[0]!
  const laid = {
    kind: 'inputsMerged',
    job: child.id,
    generation,
    tasks,
    inputs,
    past: [],
    from: withParentOutputs([], left),
  } as const
  dispatch(world, home!, { ...laid, generation: generation + 1 })
  assert.equal(jobOf(home!, child).round, 0, 'the result of a merge for other parents is ignored')
  const said: Message[] = []
  const listen = (message: Message): boolean => said.push(message) === 0
  dispatch(world, home!, laid)
  carry(world, listen)
  pass(world, 5_000, listen)
  const call = said.find((message) => message.kind === 'announce')
  assert.match(call!.note, '"inputs_bytes":12345')
  const given = hostTranches(host!).filter((tranche) => tranche.inputs !== undefined)
  assert.equal(
    given.map((tranche) => tranche.inputs),
    given.map(() => inputs),
  )
  assert.ok(given.length > 0)
  assert.equal(newParentOutputs(view(home!), child.id), [])
})

t(
  '[INHERIT-4] a permanent failure to merge inputs ends the job, and a transient one is retried',
  () => {
    const [world, home, host] = federation(2)
    const parent = remoteJob({ name: 'parent' })
    submitJob(world, home!, parent)
    const after = [{ kind: 'afterany', job: parent.id, delay_seconds: 0 }] as const
    const child = remoteJob({ name: 'child', after, inherits: 1 })
    submitJob(world, home!, child)
    runOut(world, home!, host!)
    pass(world, 1_000)
    const asks = (): number =>
      home!.effects.splice(0).filter(({ kind }) => kind === 'mergeInputs').length
    assert.ok(asks() > 0)
    const failed = {
      kind: 'inputsMergeFailed',
      job: child.id,
      generation: 0,
      tasks: [[1, 4]],
      permanent: false,
      detail: 'full',
    } as const
    dispatch(world, home!, failed)
    assert.equal(asks(), 0)
    pass(world, 5_000)
    assert.ok(asks() > 0)
    dispatch(world, home!, { ...failed, permanent: true, detail: 'too many files' })
    const { state, note } = jobOf(home!, child)
    assert.equal(state.kind, 'ended')
    assert.match(note, 'cannot merge its inputs: too many files')
  },
)

t('[INHERIT-11] a serial array places its next task once the earlier results are merged', () => {
  const [world, home, host] = federation(2)
  const more = {
    abilities: ['seen_at'],
    nodesTotal: 1,
    gpusTotal: 0,
    gpusFree: 0,
    licences: [],
    queues: [],
    attributes: [],
  } as const
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ more }) })
  pass(world, 60_000)
  const job = remoteJob({ tasks_at_once: 1, inherits: 1, seen_at: '/work', outputs: ['**'] })
  const request = () => {
    const asked = home!.effects.splice(0).findLast((one) => one.kind === 'mergeInputs')!
    return { job: job.id, generation: asked.generation, tasks: asked.tasks }
  }
  const staged = () => hostTranches(host!).filter(({ phase }) => phase === 'staging')
  const take = (): void => {
    for (const one of home!.effects.splice(0))
      if (one.kind === 'collectResult') dispatch(world, home!, { ...one, kind: 'resultTaken' })
  }
  submitJob(world, home!, job)
  runOut(world, home!, host!, take)
  pass(world, 5_000)
  assert.equal(staged(), [])
  const inputs = { tree: sha256Hex('first'), bytes: 12_345 }
  const from = withParentOutputs([], newParentOutputs(view(home!), job.id))
  const merged = { kind: 'inputsMerged', ...request(), inputs, past: [], from } as const
  assert.equal(from, [{ job: job.id, tasks: [[1, 1]] }])
  dispatch(world, home!, merged)
  pass(world, 5_000)
  assert.equal(
    staged().map((one) => one.inputs),
    [inputs],
  )
  runOut(world, home!, host!, take)
  dispatch(world, home!, merged)
  pass(world, 5_000)
  assert.equal(staged(), [], 'a repeated merge lacks the second task')
  const failed = { kind: 'inputsMergeFailed', permanent: false, detail: 'full' } as const
  dispatch(world, home!, { ...failed, ...request() })
  pass(world, 5_000)
  dispatch(world, home!, { ...failed, ...request(), permanent: true })
  assert.match(jobOf(home!, job).note, '2 cancelled: cannot merge its inputs: full')
})

t('[JOB-9] a job whose dependency can never be satisfied ends, and names that dependency', () => {
  const [world, home] = federation(2)
  const parent = remoteJob({ hold: 1 })
  submitJob(world, home!, parent)
  const wait = (kind: 'afterok' | 'afternotok' | 'aftercorr' | 'after', name: string): SignedJob =>
    remoteJob({ name, hold: 0, after: [{ kind, job: parent.id, delay_seconds: 0 }] })
  const children = [
    wait('afterok', 'a'),
    wait('afternotok', 'b'),
    wait('aftercorr', 'c'),
    wait('after', 'd'),
  ]
  for (const child of children) submitJob(world, home!, child)
  ask(world, home!, parent, request({ verb: 'cancel' }))
  pass(world, 5_000)
  const [ok, notOk, corr, begun] = children.map((child) => jobOf(home!, child))
  assert.equal([ok!.state.kind, corr!.state.kind], ['ended', 'ended'])
  assert.match(
    ok!.note,
    `4 cancelled: dependency afterok:${jobOf(home!, parent).number} can never be satisfied: ` +
      `the job's final state is cancelled`,
  )
  assert.match(corr!.note, 'its task 1 did not succeed')
  assert.equal([notOk!.round, begun!.round], [1, 1])
})

t('singleton jobs of one owner and name run one at a time, in submission order', () => {
  const [world, home, host] = federation(2)
  const one = (nonce: string): SignedJob =>
    remoteJob({
      name: 'line',
      nonce: nonce.repeat(32),
      tasks: '1',
      after: [{ kind: 'singleton', job: '', delay_seconds: 0 }],
    })
  const line = [one('1'), one('2'), one('3')]
  for (const job of line) submitJob(world, home!, job)
  const rounds = (): number[] => line.map((job) => jobOf(home!, job).round)
  assert.equal(rounds(), [1, 0, 0])
  ask(world, home!, line[1]!, request({ verb: 'cancel' }))
  pass(world, 3_000)
  assert.equal(rounds(), [1, 0, 0])
  runOut(world, home!, host!)
  pass(world, 3_000)
  assert.equal(rounds(), [1, 0, 1])
})

t(
  'a job waits for its begin time, and a finished job is not purged while another depends on it',
  () => {
    const [world, home] = federation(2)
    const later = world.nowMs + 100_000
    const parent = remoteJob({ name: 'parent', tasks: '1', hold: 1 })
    submitJob(world, home!, parent)
    const job = remoteJob({
      begin_ms: later,
      after: [{ kind: 'afterany', job: parent.id, delay_seconds: 300_000 }],
      after_any: 1,
    })
    const timed = remoteJob({ name: 'timed', begin_ms: later })
    submitJob(world, home!, job)
    submitJob(world, home!, timed)
    ask(world, home!, parent, request({ verb: 'cancel' }))
    pass(world, 99_000)
    assert.equal(jobOf(home!, timed).round, 0)
    pass(world, 4_000)
    assert.equal([jobOf(home!, timed).round, jobOf(home!, job).round], [1, 0])
    world.nowMs += 86_400_000 * 2
    pass(world, 2_000)
    assert.ok(
      view(home!).get('jobs', parent.id),
      'the parent is not purged while a job waits for it',
    )
    const early = { begin_ms: world.nowMs + 367 * 86_400_000 }
    const bad = request({ verb: 'alter', change: early })
    assert.match(detail(ask(world, home!, job, bad)), 'within one year')
  },
)
