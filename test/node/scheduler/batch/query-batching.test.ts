// Hints from the records of tasks, and commands that several queues share.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BatchShell } from '../../../../node/scheduler/batch/dialect.ts'
import { memoizingShell, watchRecords } from '../../../../node/scheduler/batch/query-batching.ts'
import { restoreTranche } from '../../../../node/scheduler/batch/tranches.ts'
import { clock } from '../../../../node/system/clock.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('fewer calls to a scheduler')
const tag = '00000000000000aa'

t('a start or end record causes a bounded number of hints', (ctx) => {
  const directory = ctx.tmp()
  const tranche = restoreTranche({
    sequence: 1,
    note: { jobId: '7', cancelled: [] },
    submission: {
      tag,
      jobName: 'x',
      command: ['true'],
      environment: {},
      tasks: [{ taskIndex: 0, directory }],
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
  let hints = 0
  const session = { tranches: new Map([[tag, tranche]]), stopping: new AbortController() }
  watchRecords(session, () => hints++)
  const hintsIn = (checks: number): number => {
    hints = 0
    for (let done = 0; done < checks; done++) check()
    return hints
  }
  const task = tranche.tasks[0]!
  assert.equal(hintsIn(3), 0)
  mkdirSync(join(directory, '.gridnode'))
  writeFileSync(`${task.base}.start`, 'start 7 0\n')
  assert.equal(hintsIn(1), 1)
  task.status = { kind: 'running', startedEpochMs: 1 }
  assert.equal(hintsIn(3), 0)
  writeFileSync(`${task.base}.end`, 'end exited 0 100\n0m0.0s 0m0.0s\n0m0.0s 0m0.0s\ndone\n')
  assert.equal(hintsIn(100), 4)
})

t('equal commands of one round run once', async () => {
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
