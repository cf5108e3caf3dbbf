// Tests the check for missed files of an array that has no home to return to.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { rangesValues } from '../../../../protocol/base/ranges.ts'
import { newParentOutputs } from '../../../../protocol/machine/home/inherited-inputs.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { checkField } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite } from '../../../harness.ts'
import * as pair from '../pair.ts'
import { ask, remoteJob, request } from './requests.ts'

const t = suite('the check for missed files')

function scene(isRerunnable = true, waits = true, required = false) {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  const counts = { nodesTotal: 1, gpusTotal: 0, gpusFree: 0 }
  const more = {
    ...counts,
    abilities: ['seen_at'],
    licences: [],
    queues: [],
    attributes: [],
  } as const
  const data = {
    cacheBytesMax: 0,
    images: 'none',
    recordsLookups: true,
    missingDatasets: [],
  } as const
  pair.dispatch(world, host, { kind: 'capacityObserved', capacity: pair.capacity({ more, data }) })
  pair.pass(world, 60_000)
  const job = remoteJob({
    tasks: '1-2',
    inherits: 1,
    seen_at: '/work',
    ...checkField({ waits, required }),
    ...(!isRerunnable && { rerun: 0 }),
  })
  pair.submitJob(world, home, job)
  return {
    world,
    home,
    job,
    task: (task: number) => pair.view(home).get('homeTasks', taskKey(job.id, task))!,
    host,
    /** @param spoiled what spoils every run */
    run(spoiled?: 'recorder' | 'space'): void {
      pair.pass(world, 5_000)
      if (spoiled) spoilOpen(world, host, spoiled)
      else pair.runOpen(world, host)
      for (const one of home.effects.splice(0)) {
        if (one.kind === 'collectResult')
          pair.dispatch(world, home, { ...one, kind: 'resultTaken', hasLookups: true })
      }
      pair.carry(world)
    },
    report(checked: object) {
      const event = { kind: 'nativeUpdated', request: 'r', job: job.id, update: { checked } }
      const effects = pair.dispatch(world, home, event as never)
      pair.carry(world)
      return effects.find((effect) => effect.kind === 'answer')?.answer.kind
    },
    replaceInputs(name: string): void {
      const change = { inputs: sha256Hex(name), inputs_bytes: 1 }
      assert.equal(ask(world, home, job, request({ verb: 'alter', change })).kind, 'done')
    },
  }
}

function spoilOpen(world: pair.World, host: pair.Site, by: 'recorder' | 'space'): void {
  const open = pair.hostTranches(host).filter(({ phase }) => phase === 'staging')
  for (const { id: tranche, tasks } of open) {
    pair.dispatch(world, host, { kind: 'trancheStaged', tranche })
    pair.dispatch(world, host, { kind: 'trancheSubmitted', tranche, localId: '1' })
    for (const task of rangesValues(tasks)) {
      const times = { startedEpochMs: world.nowMs - 4_000, endedEpochMs: world.nowMs }
      const status = { kind: 'ended', how: 'exited', exitCode: 0, ...times } as const
      pair.dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
      const result = { tree: sha256Hex(`${tranche} ${task}`), treeBytes: 1, missing: [] }
      const spoiled = { by, isFree: true }
      pair.dispatch(world, host, { kind: 'taskCollected', tranche, task, ...result, spoiled })
    }
  }
  pair.carry(world)
}

t(
  '[HOST-6] [HOST-7] [RUN-20] an obstructed run of a declared job is free, and the next is not recorded',
  () => {
    const { world, home, host, job, task, run } = scene(true, false)
    run('recorder')
    pair.pass(world, 5_000)
    // Only the price for each task remains.
    assert.equal(pair.view(home).get('jobs', job.id)!.spent, 2_000n)
    const open = pair.hostTranches(host).filter(({ phase }) => phase === 'staging')
    assert.equal([...new Set(open.map(({ isUnrecorded }) => isUnrecorded))], [true])
    run()
    assert.equal([task(1).state, task(1).attempts, task(2).state], ['done', 2, 'done'])
    assert.match(task(1).discarded!.why, /obstructed by the recorder/)
  },
)

t('[HOST-6] a checked task that the recorder obstructs fails, and does not run without it', () => {
  const { task, run, report } = scene(true, true, true)
  run('recorder')
  report({ task: 1 })
  assert.equal([task(1).reason, task(1).attempts], ['invalid_run', 1])
  assert.match(task(1).detail, /obstructed.*GRIDNODE_BATCH_CHECK=off$/)
})

t(
  '[HOST-6] a task that lacks space in its last run fails, although its script has succeeded',
  () => {
    for (const isRerunnable of [true, false]) {
      const { task, run } = scene(isRerunnable)
      const attempts = isRerunnable ? limits.taskAttempts : 1
      for (let attempt = 0; attempt < attempts; attempt++) run('space')
      assert.equal([task(1).reason, task(1).attempts], ['invalid_run', attempts])
    }
  },
)

const sent = { miss: 'needed x', is_sent: 1 }

t('[MISS-2] no task is done without its verdict, and one that gets none for a week fails', () => {
  const { world, home, task, run, report } = scene()
  run()
  pair.pass(world, 60_000)
  assert.equal([task(1).state, task(2).state], ['returning', 'returning'])
  report({ task: 1 })
  world.nowMs = task(2).uncheckedUntilEpochMs!
  pair.dispatch(world, home, { kind: 'woken' })
  assert.equal([task(1).state, task(2).reason], ['done', 'results_not_applied'])
})

const fails = { reason: 'invalid_run', detail: 'needed x' }

t('[COMMIT-3] an invalid run that cannot be repeated fails, and passes on no files', () => {
  const { world, home, job, task, run, report } = scene(false)
  run()
  assert.equal([report({ task: 1, ...sent, fails }), report({ task: 2 })], ['refused', 'done'])
  assert.equal([task(1).state, task(1).reason, task(2).state], ['failed', 'invalid_run', 'done'])
  assert.match(task(1).detail, /, it needed x$/)
  const after = [{ kind: 'afterany', job: job.id, delay_seconds: 0 }] as const
  const child = remoteJob({ after, inherits: 1 })
  pair.submitJob(world, home, child)
  assert.equal(
    newParentOutputs(pair.view(home), child.id).map((one) => one.task),
    [2],
  )
})

t('[COMMIT-4] a late verdict fails a finished job, once', () => {
  const { home, job, task, run, report } = scene(true, false)
  run()
  report({ task: 1, fails })
  report({ task: 1, fails })
  const { done, failed, state } = pair.view(home).get('jobs', job.id)!
  assert.equal(
    [task(1).reason, done, failed, state.kind === 'ended' && state.how],
    ['invalid_run', 1, 1, 'failed'],
  )
})

t('[MISS-5] a task fails after its last attempt', () => {
  const { task, run, report } = scene()
  for (let attempt = 1; attempt <= limits.taskAttempts; attempt++) {
    run()
    assert.equal(
      report({ task: 1, ...sent, fails }),
      attempt < limits.taskAttempts ? 'done' : 'refused',
    )
  }
  assert.equal(task(1).reason, 'invalid_run')
})

t('[MISS-5] a dependent job does not inherit later additions to the inputs as deletions', () => {
  const { world, home, job, run, report, replaceInputs } = scene()
  run()
  report({ task: 1 })
  replaceInputs('first')
  report({ task: 2, ...sent })
  run()
  replaceInputs('second')
  report({ task: 2 })
  const after = [{ kind: 'afterok', job: job.id, delay_seconds: 0 }] as const
  const child = remoteJob({ after, inherits: 1 })
  pair.submitJob(world, home, child)
  const first = sha256Hex('first')
  assert.equal(
    newParentOutputs(pair.view(home), child.id).map((one) => [one.sent, one.given]),
    [
      ['', ''],
      [first, first],
    ],
  )
})
