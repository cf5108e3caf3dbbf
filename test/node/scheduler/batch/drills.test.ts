// Tests scheduler failures with the fake commands of PBS, Torque, LSF and HTCondor: lost responses,
// reused ids, task ends that only the scheduler records, jobs that it has purged, and unparsable
// output.

import { chmodSync, chownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { SchedulerDialect } from '../../../../node/scheduler/batch/dialect.ts'
import type { BatchConfig, BatchDriver } from '../../../../node/scheduler/batch/driver.ts'
import type { EndedTask, Submission, TaskStatus } from '../../../../node/scheduler/driver.ts'
import { htcondorDialect } from '../../../../node/scheduler/htcondor/driver.ts'
import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import { pbsDialect } from '../../../../node/scheduler/pbs/driver.ts'
import { torqueDialect } from '../../../../node/scheduler/pbs/torque.ts'
import type {
  FakeMachine,
  FakeTask,
  MachineOptions,
} from '../../../fakes/batch-commands/machine.ts'
import { fakeRig, readOutput, type FakeRig } from '../../../fakes/batch-commands/rig.ts'
import type { Dialect } from '../../../fakes/batch-commands/service.ts'
import { condor } from '../../../fakes/condor-commands/condor.ts'
import { lsf } from '../../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../../fakes/pbs-commands/openpbs.ts'
import { torque } from '../../../fakes/pbs-commands/torque.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { letGo, untilLetGo } from '../../../suites/driver-rig.ts'

const never = new AbortController().signal

interface Scheduler {
  readonly name: string
  readonly dialect: (machine: FakeMachine) => Dialect
  readonly schedulerDialect: (config: BatchConfig) => SchedulerDialect
  readonly submit: string
  readonly query: string
  /** Returns the dialect with an option that its submit command does not recognize. */
  readonly wrong: (config: BatchConfig) => SchedulerDialect
}

const extraArguments = ['--nosuch']
const schedulers: readonly Scheduler[] = [
  {
    name: 'openpbs',
    submit: 'qsub',
    query: 'qstat',
    dialect: (machine) => openPbs(machine, { history: true, operator: true }),
    schedulerDialect: (config) => pbsDialect({ ...config, operator: true }),
    wrong: (config) => pbsDialect({ ...config, extraArguments }),
  },
  {
    name: 'torque',
    submit: 'qsub',
    query: 'qstat',
    dialect: (machine) => torque(machine, { operator: true }),
    schedulerDialect: (config) => torqueDialect({ ...config, operator: true }),
    wrong: (config) => torqueDialect({ ...config, extraArguments }),
  },
  {
    name: 'lsf',
    submit: 'bsub',
    query: 'bjobs',
    dialect: lsf,
    schedulerDialect: lsfDialect,
    wrong: (config) => lsfDialect({ ...config, extraArguments }),
  },
  {
    name: 'htcondor',
    submit: 'condor_submit',
    query: 'condor_q',
    dialect: condor,
    schedulerDialect: htcondorDialect,
    wrong: (config) => htcondorDialect({ ...config, extraLines: ['leave_in_queue = ('] }),
  },
]

interface Bench {
  readonly rig: FakeRig
  readonly driver: BatchDriver
}

async function open(
  ctx: Context,
  scheduler: Scheduler,
  machine: Omit<MachineOptions, 'directory'> = {},
): Promise<Bench> {
  const rig = await fakeRig(ctx, { ...scheduler, machine })
  const driver = await rig.open()
  ctx.after(() => driver.stop())
  return { rig, driver }
}

let tags = 0

function make(rig: FakeRig, script: string, tasks = 1): Submission {
  return {
    tag: (++tags).toString(16).padStart(16, 'd'),
    jobName: 'drill',
    environment: {},
    command: ['sh', '-c', script],
    tasks: Array.from({ length: tasks }, (_, taskIndex) => ({
      taskIndex,
      directory: rig.taskDirectory(),
    })),
    resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 20, walltimeSeconds: 600 },
  }
}

async function statusOf(driver: BatchDriver, { tag }: Submission): Promise<TaskStatus | undefined> {
  return (await driver.query(never)).find((seen) => seen.tag === tag)?.status
}

async function until(
  driver: BatchDriver,
  submission: Submission,
  holds: (status: TaskStatus) => boolean,
): Promise<TaskStatus> {
  return await eventually(async () => {
    const status = await statusOf(driver, submission)
    return status && holds(status) ? status : undefined
  })
}

async function endOf(driver: BatchDriver, submission: Submission): Promise<EndedTask> {
  const ended = await until(driver, submission, (status) => status.kind === 'ended')
  assert.ok(ended.kind === 'ended')
  return ended
}

async function begun({ rig, driver }: Bench, submission: Submission): Promise<FakeTask> {
  assert.accepted(await driver.submit(submission, never))
  await eventually(() => readOutput(submission, 0).stdout.startsWith('begun'))
  await until(driver, submission, (status) => status.kind === 'running')
  const task = rig.machine.tasks().findLast((one) => one.state === 'running')
  assert.ok(task)
  return task
}

async function code(promise: Promise<unknown>): Promise<string | undefined> {
  return ((await assert.rejects(promise, /./)) as { code?: string }).code
}

for (const scheduler of schedulers) {
  const t = suite(`scheduler fault handling: ${scheduler.name}`)
  const test = (name: string, body: (ctx: Context) => Promise<void>): void => t(name, body)

  test('finds a job whose submission got no response, instead of resubmitting it', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler)
    const submission = make(rig, 'echo once; exit 4')
    rig.service.faults.lost = true
    assert.equal(await code(driver.submit(submission, never)), 'unreachable')
    rig.service.faults.lost = false
    assert.equal(await driver.query(never), [], 'a job that may not exist is not reported')
    await driver.stop()
    const again = await rig.open()
    assert.accepted(await again.submit(submission, never))
    assert.equal(rig.service.asked(scheduler.submit), 1)
    assert.equal((await endOf(again, submission)).exitCode, 4)
    assert.equal(readOutput(submission, 0).stdout, 'once\n')
    await again.stop()
  })

  // HTCondor has no queues.
  if (scheduler.name !== 'htcondor')
    test('the time limit of a copy covers its gate and its full walltime', async (ctx) => {
      const queues = [{ name: 'work', walltimeSecondsMax: 660 }]
      const { rig, driver } = await open(ctx, scheduler, { queues })
      const over = await driver.submit({ ...make(rig, 'true'), gateSeconds: 61 }, never)
      assert.equal(!over.ok && over.refusal.reason, 'tooLarge')
      assert.accepted(await driver.submit({ ...make(rig, 'true'), gateSeconds: 60 }, never))
      assert.equal(
        rig.machine.tasks().map(({ job }) => job.walltimeSeconds),
        [660],
      )
    })

  test('a job hold does not affect a task that has started since the query', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler)
    const made = make(rig, 'sleep 8000', rig.machine.nodes.length)
    const full = { ...made, resources: { ...made.resources, coresPerTask: rig.coresTotal } }
    const late = make(rig, `echo begun; ${untilLetGo(driver)}`)
    for (const one of [full, late]) assert.accepted(await driver.submit(one, never))
    const run = driver.shell.run.bind(driver.shell)
    driver.shell.run = async (command, signal) => {
      if (/hold|bstop/.test(command.argv[0]!)) {
        await driver.cancel(full.tag, 'all', never)
        await eventually(() => readOutput(late, 0).stdout === 'begun\n')
      }
      return run(command, signal)
    }
    await driver.control(late.tag, 'all', { kind: 'hold' }, never)
    const status = await statusOf(driver, late)
    assert.ok(status?.kind === 'running' && !status.suspended, JSON.stringify(status))
    letGo(late)
    assert.equal((await endOf(driver, late)).exitCode, 0)
  })

  test('queries for the job if the output of its submission is ambiguous', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler)
    const stderr = 'connection timed out: temporarily\nunable to resolve a standby; commit failed\n'
    const change: typeof rig.service.faults.change = ({ program }, answer) =>
      program === scheduler.submit ? { stdout: '', stderr, code: 1 } : answer
    rig.service.faults.change = change
    const taken = make(rig, 'exit 4')
    assert.accepted(await driver.submit(taken, never))
    assert.equal(
      rig.service.asked(scheduler.submit),
      1,
      'the job existed, so it was not resubmitted',
    )
    assert.equal((await endOf(driver, taken)).exitCode, 4)
    const wrong = await fakeRig(ctx, { ...scheduler, schedulerDialect: scheduler.wrong })
    wrong.service.faults.change = change
    const other = await wrong.open()
    ctx.after(() => other.stop())
    const refusal = assert.refused(await other.submit(make(wrong, 'true'), never), 'refused')
    assert.match(refusal.words, /unable to resolve a standby/)
    assert.equal(await other.query(never), [])
  })

  test('does not touch a foreign job that has reused the job id', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler)
    const submission = make(rig, 'echo begun; sleep 500')
    const task = await begun({ rig, driver }, submission)
    const { job } = task
    await rig.machine.clear()
    rig.machine.nextId = job.id
    const other = rig.machine.submit(
      {
        ...job,
        name: 'somebodys',
        attributes: { own: '{}' },
        command: ['/bin/sleep', '500'],
      },
      '',
    )
    assert.equal(other.id, job.id)
    await driver.cancel(submission.tag, 'all', never)
    assert.equal(other.tasks[0]?.state, 'running')
    // The task was killed without a record and its job is unknown. It must not take the state of
    // the foreign job.
    const status = await statusOf(driver, submission)
    assert.ok(status?.kind !== 'queued')
    assert.equal(other.tasks[0]?.ending, undefined)
  })

  test('reports why the scheduler ended a task: walltime, memory or an operator', async (ctx) => {
    const bench = await open(ctx, scheduler)
    for (const [ending, how] of [
      ['walltime', 'walltime'],
      ['memory', 'memory'],
      ['deleted', 'stopped'],
    ] as const) {
      const submission = make(bench.rig, 'echo begun; sleep 500')
      const task = await begun(bench, submission)
      if (scheduler.name === 'htcondor' && ending === 'walltime') {
        // HTCondor has no time limit of its own; the submission's policy ends the task.
        task.startedMs -= 700_000
      } else if (scheduler.name === 'htcondor' && ending === 'deleted') {
        const words = [`${task.job.id}.${task.index}`]
        await command(bench.rig, 'condor_rm', words)
      } else {
        const signal = ending === 'memory' ? 'SIGKILL' : 'SIGTERM'
        bench.rig.machine.end(task, ending, { signal })
      }
      const ended = await endOf(bench.driver, submission)
      assert.equal([ended.how, ended.exitCode > 128], [how, true], ending)
    }
  })

  test('reports a task as lost if its node failed', async (ctx) => {
    const bench = await open(ctx, scheduler)
    const submission = make(bench.rig, 'echo begun; sleep 500')
    const task = await begun(bench, submission)
    // HTCondor requeues such a job.
    if (scheduler.name === 'htcondor') {
      task.requeue = true
      bench.rig.machine.signal(task, 'SIGKILL')
    } else bench.rig.machine.lose(task)
    const ended = await endOf(bench.driver, submission)
    assert.equal([ended.how, ended.exitCode], ['lost', -1])
    assert.equal(readOutput(submission, 0).stdout, 'begun\n')
  })

  test('reports the outcome of a task that the scheduler has purged', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler)
    const submission = make(rig, 'exit $((GRIDNODE_TASK_ID + 5))', 2)
    assert.accepted(await driver.submit(submission, never))
    await driver.stop()
    await eventually(() => rig.machine.tasks().every((task) => task.state === 'ended'), {})
    rig.machine.forgetEnded()
    const again = await rig.open()
    const seen = await eventually(async () => {
      const all = await again.query(never)
      const over = all.length === 2 && all.every(({ status }) => status.kind === 'ended')
      return over ? all : undefined
    })
    assert.equal(
      seen.map(({ status }) => status.kind === 'ended' && status.exitCode),
      [5, 6],
    )
    await again.stop()
  })

  test('reports a job as stopped, from the accounting, if it was removed while pending and then purged', async (ctx) => {
    // PBS and Torque have no accounting that a user may query.
    if (scheduler.query.startsWith('q')) return
    const bench = await open(ctx, scheduler, {
      nodes: [{ name: 'n1', cores: 1, memoryBytes: 2 ** 33 }],
    })
    const { rig, driver } = bench
    await begun(bench, make(rig, 'echo begun; sleep 500'))
    const waiting = make(rig, 'echo ran')
    const { localId } = assert.accepted(await driver.submit(waiting, never))
    await until(driver, waiting, (status) => status.kind === 'queued')
    await command(rig, scheduler.name === 'lsf' ? 'bkill' : 'condor_rm', [localId])
    rig.machine.forgetEnded()
    const ended = await endOf(driver, waiting)
    assert.equal([ended.how, ended.exitCode], ['stopped', -1])
  })

  test('keeps tracking jobs when job ids wrap around', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler, { idMax: 2 })
    const ids: string[] = []
    for (const wanted of [3, 4, 5]) {
      const submission = make(rig, `exit ${wanted}`)
      ids.push(assert.accepted(await driver.submit(submission, never)).localId)
      assert.equal((await endOf(driver, submission)).exitCode, wanted)
      rig.machine.forgetEnded()
    }
    assert.equal(ids, ['1', '2', '1'])
  })

  test('unparsable query output is an error, and does not mark any task as ended', async (ctx) => {
    const bench = await open(ctx, scheduler)
    const { rig, driver } = bench
    const submission = make(rig, 'echo begun; sleep 500')
    await begun(bench, submission)
    rig.service.faults.change = ({ program }, answer) =>
      program === scheduler.query
        ? { stdout: 'The scheduler is being upgraded.\n', code: 0 }
        : answer
    assert.equal(await code(driver.query(never)), 'malformed')
    rig.service.faults.change = undefined
    assert.equal((await statusOf(driver, submission))?.kind, 'running')
  })

  test('reports a full queue and an invalid option', async (ctx) => {
    const queues = [{ name: 'work', walltimeSecondsMax: 86_400, tasksMax: 2 }]
    const { rig, driver } = await open(ctx, scheduler, { queues })
    assert.refused(await driver.submit(make(rig, 'true', 3), never), 'full')
    const wrong = await fakeRig(ctx, { ...scheduler, schedulerDialect: scheduler.wrong })
    const other = await wrong.open()
    const refusal = assert.refused(await other.submit(make(wrong, 'true'), never), 'refused')
    assert.ok(/nosuch|invalid option|option|Parse error/i.test(refusal.words), refusal.words)
    await other.stop()
  })

  test('reruns a requeued task, and reports the exit code of the second run', async (ctx) => {
    const bench = await open(ctx, scheduler)
    const { rig, driver } = bench
    const script = 'echo begun; if [ -e again ]; then exit 6; fi; touch again; sleep 500'
    const submission = make(rig, script)
    await begun(bench, submission)
    await eventually(() => rig.machine.tasks()[0]?.state === 'running')
    assert.accepted(await driver.control(submission.tag, 'all', { kind: 'requeue' }, never))
    const ended = await endOf(driver, submission)
    assert.equal([ended.how, ended.exitCode], ['exited', 6])
    assert.equal(readOutput(submission, 0).stdout, 'begun\nbegun\n')
  })

  test('queries the scheduler once for five hundred jobs', async (ctx) => {
    const { rig, driver } = await open(ctx, scheduler, {
      nodes: [{ name: 'n1', cores: 4, memoryBytes: 2 ** 33 }],
    })
    const blocker = { ...make(rig, 'echo begun; sleep 500') }
    const whole = { ...blocker.resources, coresPerTask: 4 }
    assert.accepted(await driver.submit({ ...blocker, resources: whole }, never))
    const submission = make(rig, 'true', 500)
    assert.accepted(await driver.submit(submission, never))
    const before = rig.service.asked(scheduler.query)
    const seen = await driver.query(never)
    assert.equal([seen.length, rig.service.asked(scheduler.query) - before], [501, 1])
    await driver.cancel(submission.tag, 'all', never)
    await eventually(
      async () =>
        (await driver.query(never)).every(
          ({ tag, status }) => tag !== submission.tag || status.kind === 'ended',
        ),
      {},
    )
  })

  test('submits a job under another Unix account when the daemon runs as root', async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('only root may run commands as others')
    const { rig, driver } = await open(ctx, scheduler)
    const account = {
      name: 'nobody',
      uid: 65_534,
      gid: 65_534,
      groups: [65_534],
      home: '/',
    }
    openUp(rig)
    const submission = { ...make(rig, 'exit 3'), account }
    for (const { directory } of submission.tasks) chownSync(directory, account.uid, account.gid)
    assert.accepted(await driver.submit(submission, never))
    assert.equal(
      [...rig.machine.jobs.values()].map(({ owner }) => owner),
      ['nobody'],
    )
    const ended = await endOf(driver, submission)
    assert.equal([ended.how, ended.exitCode], ['exited', 3])
  })
}

/** Another account must be able to access the directories of the commands and the tasks. */
function openUp(rig: FakeRig): void {
  const root = join(rig.machine.directory, '..')
  chmodSync(root, 0o755)
  chmodSync(rig.machine.directory, 0o755)
  mkdirSync(join(root, 'state'), { recursive: true })
  chmodSync(join(root, 'state'), 0o755)
}

async function command(rig: FakeRig, program: string, words: readonly string[]): Promise<void> {
  const { run } = await import('../../../../node/scheduler/processes/exec.ts')
  await run([join(rig.service.binDirectory, program), ...words], { timeoutMs: 600_000 })
}
