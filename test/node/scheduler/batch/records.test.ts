// Tests what the daemon reads and writes in the directory of a batch job, which may have replaced
// its records with other kinds of files.

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { writeControlFiles } from '../../../../node/scheduler/batch/control.ts'
import { lockTasks, preventFurtherTasks } from '../../../../node/scheduler/batch/job-of-task.ts'
import {
  afterFailure,
  afterResponse,
  markLateEnds,
  outageAtStart,
  type Outage,
} from '../../../../node/scheduler/batch/outage.ts'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import {
  batchTasks,
  updateFromAccounting,
  updateStatus,
  type BatchTask,
} from '../../../../node/scheduler/batch/task-state.ts'
import { readEnd, readStart } from '../../../../node/scheduler/processes/task-records.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('status records of batch tasks')
const never = new AbortController().signal
const end = 'end exited 0 100\n0m0.01s 0m0.01s\n0m0.02s 0m0.01s\ndone\n'

t(
  'only a small regular file is read as a status record, and a FIFO or device never blocks the read',
  (ctx) => {
    const base = join(ctx.tmp(), 'feedfacefeedface')
    assert.equal(readStart(base).kind, 'absent')
    assert.equal(spawnSync('mkfifo', [`${base}.start`, `${base}.end`]).status, 0)
    assert.equal([readStart(base).kind, readEnd(base)], ['absent', undefined])
    const linked = `${base}1`
    symlinkSync('/dev/zero', `${linked}.start`)
    symlinkSync('/dev/zero', `${linked}.end`)
    assert.equal([readStart(linked).kind, readEnd(linked)], ['absent', undefined])
    const large = `${base}2`
    writeFileSync(`${large}.start`, 'x'.repeat(1_000_000))
    writeFileSync(`${large}.end`, 'x'.repeat(1_000_000) + end)
    assert.equal([readStart(large).kind, readEnd(large)], ['torn', undefined])
    mkdirSync(`${base}3.end`)
    assert.equal(readEnd(`${base}3`), undefined)
    writeFileSync(`${base}4.end`, end)
    assert.equal(readEnd(`${base}4`)?.exitCode, 0)
    writeFileSync(`${base}5.start`, 'start -uother\n')
    assert.equal(readStart(`${base}5`).kind, 'torn')
    writeFileSync(`${base}6.start`, 'start 12[].server@x 7\n')
    assert.equal(readStart(`${base}6`).kind, 'claimed')
  },
)

t('a record that a task has made inaccessible to the daemon counts as absent', (ctx) => {
  const directory = ctx.tmp()
  const base = join(directory, 'feedfacefeedface')
  writeFileSync(`${base}.end`, end)
  const isRoot = process.getuid?.() === 0
  chmodSync(directory, 0)
  // Root ignores permissions.
  if (isRoot) process.seteuid?.(65_534)
  try {
    assert.equal([readStart(base).kind, readEnd(base)], ['absent', undefined])
  } finally {
    if (isRoot) process.seteuid?.(0)
    chmodSync(directory, 0o700)
  }
  assert.equal(readEnd(base)?.exitCode, 0)
})

t(
  "a control message for a job script is not written to a FIFO or a link to a daemon's file",
  async (ctx) => {
    const own = ctx.tmp()
    const key = join(own, 'key')
    writeFileSync(key, 'secret')
    const shell = batchShell({}, {})
    const words = [
      { ending: 'signal', text: 'USR1\n' },
      { ending: 'again', text: '' },
    ] as const
    const lay = (put: (path: string) => void, name: string): string => {
      const base = join(own, name)
      for (const { ending } of words) put(`${base}.${ending}`)
      return base
    }
    const bases = [
      lay((path) => spawnSync('mkfifo', [path]), 'pipe'),
      lay((path) => symlinkSync(key, path), 'link'),
      lay((path) => linkSync(key, path), 'name'),
    ]
    for (const base of bases) {
      for (const word of words) {
        const left = writeControlFiles(shell, [base], word, undefined, never)
        await assert.rejects(left, /ENXIO|ELOOP|replaced by the job/)
      }
    }
    assert.equal(readFileSync(key, 'utf8'), 'secret')
    const plain = join(own, 'plain')
    for (const word of [...words, ...words])
      await writeControlFiles(shell, [plain], word, undefined, never)
    assert.equal(readFileSync(`${plain}.signal`, 'utf8'), 'USR1\nUSR1\n')
    assert.ok(existsSync(`${plain}.again`))
  },
)

t('a task cannot block its cancellation by replacing its records with FIFOs', async (ctx) => {
  const isRoot = process.getuid?.() === 0
  const nobody = { name: 'nobody', uid: 65_534, gid: 65_534, groups: [65_534], home: '/' }
  const shell = batchShell({}, {})
  for (const account of isRoot ? [undefined, nobody] : [undefined]) {
    const directory = mkdtempSync('/tmp/gridnode-records-')
    ctx.after(() => rmSync(directory, { recursive: true }))
    const task = { ...oneTask(ctx, '7'), base: join(directory, 'feedfacefeedface') }
    const fifos = ['start', 'last', 'signal'].map((ending) => `${task.base}.${ending}`)
    assert.equal(spawnSync('mkfifo', ['-m', '666', ...fifos]).status, 0)
    chmodSync(directory, 0o755)
    const tasks = [task]
    assert.equal(await lockTasks(shell, { tasks, state: 'cancelled', account }, never), [])
    assert.equal(await preventFurtherTasks(shell, { all: tasks, tasks, account }, never), tasks)
    await assert.rejects(
      writeControlFiles(shell, [task.base], { ending: 'signal', text: 'USR1\n' }, account, never),
      /ENXIO|No such device/,
    )
  }
})

t(
  'a task is charged for the run time that the scheduler reports, even if its end record is backdated',
  (ctx) => {
    const directory = ctx.tmp()
    const tag = 'feedfacefeedface'
    const resources = { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_999 }
    const [task] = batchTasks({
      tag,
      jobName: '',
      command: ['true'],
      environment: {},
      resources,
      tasks: [{ taskIndex: 0, directory }],
    })
    assert.ok(task)
    mkdirSync(join(directory, '.gridnode'))
    writeFileSync(`${task.base}.start`, 'start 7 0\n')
    writeFileSync(`${task.base}.end`, end)
    const hourAgo = Date.now() - 3_600_000
    utimesSync(`${task.base}.end`, hourAgo / 1_000, hourAgo / 1_000)
    updateStatus(
      task,
      {
        tag,
        jobId: '7',
        positions: undefined,
        phase: 'exited',
        exitCode: 0,
        reason: '',
        startEpochMs: hourAgo - 20_000,
        endEpochMs: hourAgo + 1_000_000,
      },
      resources.walltimeSeconds,
    )
    const { status } = task
    assert.ok(status.kind === 'ended')
    assert.ok(status.endedEpochMs - status.startedEpochMs >= 1_000_000, JSON.stringify(status))
  },
)

t(
  'cancelling a scheduler array element does not end a task that another element has taken over',
  (ctx) => {
    const tasks = batchTasks({
      tag: 'feedfacefeedface',
      jobName: '',
      command: ['true'],
      environment: {},
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 99 },
      tasks: [0, 1].map((taskIndex) => {
        const directory = join(ctx.tmp(), String(taskIndex))
        mkdirSync(join(directory, '.gridnode'), { recursive: true })
        return { taskIndex, directory }
      }),
    })
    const [, second] = tasks
    assert.ok(second)
    writeFileSync(`${second.base}.start`, 'start 7 0\n')
    const row = {
      tag: 'feedfacefeedface',
      jobId: '7',
      positions: [1],
      phase: 'cancelled',
      exitCode: 143,
      reason: '',
      startEpochMs: 0,
      endEpochMs: Date.now(),
    } as const
    updateStatus(second, row, 99)
    assert.equal([second.status.kind, second.jobPosition], ['running', 0])
    second.jobPosition = 1
    updateFromAccounting(second, row)
    assert.equal([second.status.kind, second.jobPosition], ['running', 0])
  },
)

function oneTask(ctx: Context, started: string): BatchTask {
  const directory = ctx.tmp()
  mkdirSync(join(directory, '.gridnode'))
  const [task] = batchTasks({
    tag: 'feedfacefeedface',
    jobName: '',
    command: ['true'],
    environment: {},
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 86_400 },
    tasks: [{ taskIndex: 0, directory }],
  })
  writeFileSync(`${task!.base}.start`, `start ${started} 0\n`)
  return task!
}

const claimed = {
  tag: 'feedfacefeedface',
  jobId: '7',
  positions: [0],
  phase: 'exited',
  exitCode: 121,
  reason: '',
  startEpochMs: 0,
  endEpochMs: 0,
} as const

t(
  'a task is lost if its scheduler job was started twice, but not if a different scheduler job runs it',
  (ctx) => {
    const again = oneTask(ctx, '7')
    updateStatus(again, claimed, 86_400)
    assert.ok(again.status.kind === 'ended')
    assert.equal([again.status.how, again.status.exitCode], ['lost', -1])
    const other = oneTask(ctx, '6')
    updateStatus(other, claimed, 86_400)
    assert.equal(other.status.kind, 'running')
  },
)

t('a task whose job was started twice is lost even if the scheduler has purged the job', (ctx) => {
  const task = oneTask(ctx, '7')
  updateStatus(task, undefined, 86_400)
  assert.equal(task.status.kind, 'running')
  writeFileSync(`${task.base}.twice`, '\n')
  updateStatus(task, undefined, 86_400)
  assert.ok(task.status.kind === 'ended')
  assert.equal([task.status.how, task.status.exitCode], ['lost', -1])
})

t(
  'a task that the scheduler terminated is reported as lost, unless its cancellation was requested',
  (ctx) => {
    const how = [false, true].map((cancelled) => {
      const task = oneTask(ctx, '7')
      task.cancelled = cancelled
      updateStatus(task, { ...claimed, phase: 'lost', exitCode: 143 }, 86_400)
      return task.status.kind === 'ended' && task.status.how
    })
    assert.equal(how, ['lost', 'cancelled'])
  },
)

t("a task is not declared lost while the scheduler's accounting is unreachable", (ctx) => {
  const halfHourMs = 1_800_000
  const [task] = batchTasks({
    tag: 'feedfacefeedface',
    jobName: '',
    command: ['true'],
    environment: {},
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60 },
    tasks: [{ taskIndex: 0, directory: ctx.tmp() }],
  })
  assert.ok(task)
  const now = Date.now()
  const judged = (ago: { missing: number; unknown?: number; unheard?: number }): string => {
    const at = (agoMs = now): number => now - agoMs
    const missing: BatchTask = {
      ...task,
      missingSinceEpochMs: at(ago.missing),
      unknownEpochMs: at(ago.unknown),
      accountingFailedEpochMs: at(ago.unheard),
    }
    updateStatus(missing, undefined, 60)
    return missing.status.kind === 'ended' ? missing.status.how : missing.status.kind
  }
  assert.equal(judged({ missing: halfHourMs, unknown: 0 }), 'lost')
  assert.equal(judged({ missing: halfHourMs }), 'queued', 'never asked')
  assert.equal(judged({ missing: halfHourMs, unheard: 0 }), 'queued')
  assert.equal(
    judged({ missing: halfHourMs, unknown: halfHourMs }),
    'queued',
    'the accounting was queried too early',
  )
  assert.equal(judged({ missing: halfHourMs, unheard: 60_000, unknown: 0 }), 'queued', 'just back')
  assert.equal(judged({ missing: 3 * halfHourMs, unheard: 0 }), 'lost', 'the wait is bounded')
})

t(
  "a task's recorded end time overrides the scheduler's only if the task ended during a scheduler outage",
  (ctx) => {
    const at = (seconds: number): number => 1_750_000_000_000 + seconds * 1_000
    /**
     * The task ran from 999 s to 1,000 s according to the record, and until 1,200 s according to the
     * scheduler.
     */
    const outcome = (outage: Outage, phase: 'exited' | 'walltime' | 'lost', record = end) => {
      const task = oneTask(ctx, '7')
      writeFileSync(`${task.base}.end`, record)
      utimesSync(`${task.base}.end`, at(1_000) / 1_000, at(1_000) / 1_000)
      const row = { ...claimed, phase, exitCode: 0, startEpochMs: at(999), endEpochMs: at(1_200) }
      updateStatus(task, markLateEnds([row], outage)[0], 60)
      assert.ok(task.status.kind === 'ended')
      return [task.status.how, (task.status.endedEpochMs - at(0)) / 1_000]
    }
    const respondingAt = (seconds: number) => afterResponse(outageAtStart(at(0)), at(seconds))
    const down = (from: number, until: number) =>
      afterResponse(afterFailure(afterFailure(respondingAt(from))), at(until))
    for (const phase of ['exited', 'walltime', 'lost'] as const) {
      assert.equal(outcome(down(990, 1_190), phase), ['exited', 1_000])
      assert.equal(outcome(outageAtStart(at(1_300)), phase), ['exited', 1_000])
    }
    const twice = afterResponse(afterFailure(down(990, 1_150)), at(1_190))
    assert.equal(outcome(twice, 'exited'), ['exited', 1_000])
    const terminated = end.replace('exited 0', 'exited 143')
    assert.equal(outcome(down(990, 1_190), 'walltime', terminated), ['walltime', 1_200])
    // The record is forged in the other cases.
    assert.equal(outcome(down(1_100, 1_190), 'exited'), ['exited', 1_090])
    assert.equal(outcome(down(990, 1_050), 'exited'), ['exited', 1_190])
    assert.equal(outcome(respondingAt(1_201), 'walltime'), ['walltime', 1_200])
  },
)
