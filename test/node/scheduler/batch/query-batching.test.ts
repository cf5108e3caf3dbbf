// Hints from the records of tasks, and commands that several queues share.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { BatchShell } from '../../../../node/scheduler/batch/dialect.ts'
import { memoizingShell, watchRecords } from '../../../../node/scheduler/batch/query-batching.ts'
import { restoreTranche } from '../../../../node/scheduler/batch/tranches.ts'
import { clock } from '../../../../node/system/clock.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('reducing scheduler queries')
const tag = '00000000000000aa'

/** `hintsIn` runs the periodic check and returns the urgency of each hint. */
function watched(ctx: Context, size: number) {
  const root = ctx.tmp()
  const tranche = restoreTranche({
    sequence: 1,
    note: { jobId: '7', cancelled: [] },
    submission: {
      tag,
      jobName: 'x',
      command: ['true'],
      environment: {},
      tasks: Array.from({ length: size }, (_, at) => ({
        taskIndex: at,
        directory: join(root, `${at}`),
      })),
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60 },
    },
  })
  const real = { ...clock }
  ctx.after(() => void Object.assign(clock, real))
  let check = (): void => {}
  clock.every = (_, fn) => {
    check = fn
    return { stop() {} }
  }
  let hints: boolean[] = []
  const session = { tranches: new Map([[tag, tranche]]), stopping: new AbortController() }
  watchRecords(session, (isUrgent) => hints.push(isUrgent))
  const hintsIn = (checks: number): boolean[] => {
    hints = []
    for (let done = 0; done < checks; done++) check()
    return hints
  }
  for (const { base } of tranche.tasks) mkdirSync(dirname(base), { recursive: true })
  return { tasks: tranche.tasks, hintsIn }
}

const endRecord = 'end exited 0 100\n0m0.0s 0m0.0s\n0m0.0s 0m0.0s\ndone\n'

t("a task's start or end record triggers a bounded number of scheduler polls", (ctx) => {
  const { tasks, hintsIn } = watched(ctx, 1)
  const task = tasks[0]!
  assert.equal(hintsIn(3), [])
  writeFileSync(`${task.base}.start`, 'start 7 0\n')
  assert.equal(hintsIn(1), [false])
  task.status = { kind: 'running', startedEpochMs: 1 }
  assert.equal(hintsIn(3), [])
  writeFileSync(`${task.base}.end`, endRecord)
  assert.equal(hintsIn(100), [false, false, false, false])
})

t(
  'a large tranche triggers a bounded number of urgent polls, only after all its tasks end',
  (ctx) => {
    const { tasks, hintsIn } = watched(ctx, 32)
    for (const { base } of tasks.slice(1)) writeFileSync(`${base}.end`, endRecord)
    assert.equal(hintsIn(3), [])
    writeFileSync(`${tasks[0]!.base}.end`, endRecord)
    assert.equal(hintsIn(100), [true, true, true, true])
  },
)

t('identical scheduler commands within one polling round run only once', async () => {
  const asked: string[] = []
  const shell = memoizingShell({
    environment: {},
    path: (program) => program,
    run: () => assert.fail('not used'),
    async output(argv) {
      asked.push(argv.join(' '))
      return argv.join(' ')
    },
  } satisfies BatchShell)
  const { signal } = new AbortController()
  for (const argv of [['sinfo'], ['squeue', '-pa'], ['sinfo'], ['squeue', '-pb']]) {
    assert.equal(await shell.output(argv, signal), argv.join(' '))
  }
  assert.equal(asked, ['sinfo', 'squeue -pa', 'squeue -pb'])
})
