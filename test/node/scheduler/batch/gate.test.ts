// Tests the state of a copy on a batch scheduler, for outcomes that the common suite cannot cause.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { BatchRow } from '../../../../node/scheduler/batch/dialect.ts'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { batchTasks, updateStatus } from '../../../../node/scheduler/batch/task-state.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { endedAtGate } from '../../../../node/scheduler/gate.ts'
import { clock } from '../../../../node/system/clock.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('gates and job holds on a batch scheduler')
const tag = 'a'.repeat(16)

function open(ctx: Context, extra: Partial<Submission> = { gateSeconds: 1 }) {
  const directory = ctx.tmp()
  const submission = {
    tag,
    jobName: '',
    command: ['touch', 'ran'],
    environment: {},
    tasks: [{ taskIndex: 0, directory }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 600 },
    ...extra,
  }
  const task = batchTasks(submission)[0]!
  mkdirSync(dirname(task.base))
  return {
    task,
    write: (name: string, text = '') => writeFileSync(`${task.base}.${name}`, text),
    observe: (row: Pick<BatchRow, 'phase'> & Partial<BatchRow>) => {
      const blank = { tag, jobId: '1', positions: [0], exitCode: undefined, reason: '' }
      updateStatus(task, { ...blank, startEpochMs: 0, endEpochMs: 0, ...row }, 600)
      return task.status
    },
    runsIn: (job: number): boolean => {
      const dialect = {
        identity: [`job=${job} position=0`],
        signals: 'sent',
        reaches: 'all',
      } as const
      const script = batchScript(submission, dialect, { graceSeconds: 1, hintPath: '/dev/null' })
      spawnSync('sh', ['-c', script], { stdio: 'ignore' })
      return existsSync(join(directory, 'ran'))
    },
  }
}

t('[COPY-2] a job that ends behind a closed gate has no run time', (ctx) => {
  for (const phase of ['exited', 'lost', 'walltime', 'memory', 'cancelled'] as const) {
    const row = { phase, exitCode: 137, startEpochMs: 1_000, endEpochMs: 500_000 }
    assert.equal(open(ctx).observe(row), endedAtGate(500_000))
  }
})

t('[COPY-2] a requeued job leaves its gate', (ctx) => {
  const { write, observe } = open(ctx)
  write('gate')
  assert.equal(observe({ phase: 'running' }), { kind: 'queued', isAtGate: true })
  assert.equal(observe({ phase: 'queued' }), { kind: 'queued' })
})

t('[COPY-2] a job that has given up cannot start its task after a restart', (ctx) => {
  const { write, runsIn } = open(ctx)
  assert.equal(runsIn(1), false)
  write('open')
  assert.equal(runsIn(1), false)
})

t('a task that forges its records is charged from the opening of its gate', (ctx) => {
  const { task, write, observe } = open(ctx)
  const startedEpochMs = (task.gate!.openedEpochMs = clock.now() - 90_000)
  write('start', 'cancelled\n')
  assert.equal(observe({ phase: 'running', startEpochMs: 1 }), { kind: 'running', startedEpochMs })
})

t('a task that has started is not reported as held', (ctx) => {
  const { write, observe } = open(ctx, {})
  write('start', 'start 1 0\n')
  assert.equal(observe({ phase: 'held' }), { kind: 'queued' })
})

t('the second job of a repeated submission cannot start a held task', (ctx) => {
  const { write, runsIn } = open(ctx, {})
  write('main', '1\n')
  write('start', 'held\n')
  assert.equal([runsIn(2), runsIn(1)], [false, true])
})
