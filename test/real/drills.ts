// Failure drills on a real scheduler. The scheduler is killed and restarted, is slow, purges jobs,
// wraps its ids around, or has many jobs. The daemon dies between a submission and its record, or
// a job ends unobserved.

import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { batchTasks } from '../../node/scheduler/batch/task-state.ts'
import type { Driver, EndedTask, Submission, TaskStatus } from '../../node/scheduler/driver.ts'
import { run } from '../../node/scheduler/processes/exec.ts'
import { readEnd } from '../../node/scheduler/processes/task-records.ts'
import { assert, eventually, type Context, type Suite } from '../harness.ts'
import { readOutput, type Bench } from './batch-rig.ts'
import type { Order } from './drill-submitter.ts'

export const never = new AbortController().signal

export interface Drill {
  readonly bench: Bench
  readonly submitProgram: string
  readonly queryProgram: string
  order(submission: Submission): Order
  driver(changes?: { readonly commandTimeoutMs?: number }): Driver
  killScheduler(): Promise<void>
  startScheduler(): Promise<void>
  readonly tasksMany: number
}

let tags = 0
export function submissionOf(drill: Drill, script: string, tasks = 1): Submission {
  return {
    tag: (++tags).toString(16).padStart(16, '0'),
    jobName: 'drill',
    command: ['sh', '-c', script],
    environment: {},
    tasks: Array.from({ length: tasks }, (_, taskIndex) => ({
      taskIndex,
      directory: drill.bench.taskDirectory(),
    })),
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
  }
}

/** A task that waits for `letGo` before it does its work. */
function waitingOf(drill: Drill, script: string, tasks = 1): Submission {
  return submissionOf(drill, `until [ -e go ]; do sleep 0.2; done; ${script}`, tasks)
}

function letGo({ tasks }: Submission): void {
  for (const { directory } of tasks) writeFileSync(join(directory, 'go'), '')
}

export async function started(ctx: Context, driver: Driver): Promise<Driver> {
  await driver.start()
  ctx.after(() => driver.stop())
  return driver
}

async function all(driver: Driver, tag: string, kind: TaskStatus['kind']): Promise<TaskStatus[]> {
  return await eventually(async () => {
    const seen = (await driver.query(never)).filter((one) => one.tag === tag)
    const fits = seen.length > 0 && seen.every(({ status }) => status.kind === kind)
    return fits ? seen.map(({ status }) => status) : undefined
  })
}

export async function allEnded(driver: Driver, tag: string): Promise<EndedTask[]> {
  return (await all(driver, tag, 'ended')).filter((status) => status.kind === 'ended')
}

/** Submits a task that the scheduler receives, but whose response arrives after the timeout. */
async function unheard(
  ctx: Context,
  drill: Drill,
): Promise<{ readonly submission: Submission; readonly before: number }> {
  const { bench, submitProgram } = drill
  const heard = join(bench.root, 'heard')
  bench.replace(submitProgram, `"$real" "$@"; echo >'${heard}'; sleep 300`)
  // On a busy machine, the time until the scheduler receives the submission is unpredictable.
  for (let commandTimeoutMs = 2_000; ; commandTimeoutMs *= 3) {
    const submission = submissionOf(drill, 'echo once; sleep 1; exit 6')
    const before = bench.asked(submitProgram)
    const driver = await started(ctx, drill.driver({ commandTimeoutMs }))
    const lost = await assert.rejects(driver.submit(submission, never), /timed out after/)
    assert.equal((lost as { code?: string }).code, 'timeout')
    if (existsSync(heard)) {
      await driver.stop()
      bench.restore(submitProgram)
      return { submission, before }
    }
    await driver.forget(submission.tag)
    await driver.stop()
  }
}

/** @param open opens a drill on a cluster that all of these tests share */
export function drillTests(t: Suite, open: (ctx: Context) => Drill): void {
  t(
    'jobs that run and end across a crash and restart of the scheduler are tracked',
    async (ctx) => {
      const drill = open(ctx)
      const driver = await started(ctx, drill.driver())
      const submission = waitingOf(drill, 'sleep $((GRIDNODE_TASK_ID * 3)); exit 5', 3)
      assert.accepted(await driver.submit(submission, never))
      await all(driver, submission.tag, 'running')
      await driver.stop()
      await drill.killScheduler()
      letGo(submission)
      // Slurm's commands would retry for ten seconds.
      const hasty = await started(ctx, drill.driver({ commandTimeoutMs: 1_000 }))
      const error = await assert.rejects(hasty.query(never), /./)
      const { code = '' } = error as { code?: string }
      assert.ok(['unreachable', 'timeout'].includes(code), String(error))
      await hasty.stop()
      await drill.startScheduler()
      const again = await started(ctx, drill.driver())
      const ended = await allEnded(again, submission.tag)
      assert.equal(
        ended.map(({ how, exitCode }) => [how, exitCode]),
        [
          ['exited', 5],
          ['exited', 5],
          ['exited', 5],
        ],
      )
      // Slurm records when a node's repeated report arrived, not when the job finished.
      if (drill.submitProgram !== 'sbatch') return
      assert.equal(
        ended.map(({ endedEpochMs }) => endedEpochMs),
        batchTasks(submission).map(({ base }) => readEnd(base)?.epochMs),
      )
    },
  )

  t('the driver recovers when scheduler commands exceed their timeout', async (ctx) => {
    const drill = open(ctx)
    const { bench, submitProgram, queryProgram } = drill
    const { submission, before } = await unheard(ctx, drill)
    bench.replace(queryProgram, 'sleep 300')
    const hasty = await started(ctx, drill.driver({ commandTimeoutMs: 1_000 }))
    const slow = await assert.rejects(hasty.submit(submission, never), /timed out after/)
    assert.equal((slow as { code?: string }).code, 'timeout')
    await hasty.stop()
    bench.restore(queryProgram)
    const driver = await started(ctx, drill.driver())
    assert.accepted(await driver.submit(submission, never))
    await driver.stop()
    bench.replace(queryProgram, 'sleep 300')
    const again = await started(ctx, drill.driver({ commandTimeoutMs: 1_000 }))
    await assert.rejects(again.query(never), /timed out after/)
    await again.stop()
    bench.restore(queryProgram)
    const last = await started(ctx, drill.driver())
    const [ended] = await allEnded(last, submission.tag)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 6])
    assert.equal(bench.asked(submitProgram) - before, 1)
    assert.equal(readOutput(submission, 0).stdout, 'once\n')
  })

  t(
    'no job is submitted twice if the daemon is killed before it records a submission',
    async (ctx) => {
      const drill = open(ctx)
      const { bench, submitProgram } = drill
      const submission = submissionOf(drill, 'echo once; exit 7', 2)
      const path = join(bench.root, 'order.json')
      writeFileSync(path, JSON.stringify(drill.order(submission)))
      // The wrapper's parent is the process that starts commands. Its parent is the daemon, which
      // never receives the result of the submission.
      bench.replace(
        submitProgram,
        'node=$(ps -o ppid= -p $PPID); "$real" "$@" >/dev/null; kill -9 $node $PPID',
      )
      const submitter = join(import.meta.dirname, 'drill-submitter.ts')
      const { code } = await run([process.execPath, submitter, path], { timeoutMs: 300_000 })
      assert.equal(code, 137)
      bench.restore(submitProgram)
      const driver = await started(ctx, drill.driver())
      assert.equal(await driver.query(never), [], 'a task that may not exist is not reported')
      assert.accepted(await driver.submit(submission, never))
      assert.equal(bench.asked(submitProgram), 1)
      const ended = await allEnded(driver, submission.tag)
      assert.equal(
        ended.map(({ how, exitCode }) => [how, exitCode]),
        [
          ['exited', 7],
          ['exited', 7],
        ],
      )
      assert.equal(
        [0, 1].map((task) => readOutput(submission, task).stdout),
        ['once\n', 'once\n'],
      )
    },
  )

  t(
    'a job that ends without leaving an exit status file is reported with its exit code',
    async (ctx) => {
      const drill = open(ctx)
      const first = drill.driver()
      await first.start()
      const submission = waitingOf(drill, 'exit 8')
      assert.accepted(await first.submit(submission, never))
      await all(first, submission.tag, 'running')
      await first.stop()
      letGo(submission)
      const other = await started(ctx, drill.driver())
      const record = join(submission.tasks[0]?.directory ?? '', '.gridnode', submission.tag)
      await eventually(async () => {
        const { code } = await run(['test', '-e', `${record}.end`], { timeoutMs: 300_000 })
        return code === 0
      })
      rmSync(`${record}.end`)
      const [ended] = await allEnded(other, submission.tag)
      assert.equal([ended?.how, ended?.exitCode], ['exited', 8])
    },
  )

  t('many concurrent jobs need only one query per poll', async (ctx) => {
    const drill = open(ctx)
    const driver = await started(ctx, drill.driver())
    const each = drill.tasksMany / 20
    const submissions = Array.from({ length: 20 }, () => submissionOf(drill, 'exit 3', each))
    for (const one of submissions) assert.accepted(await driver.submit(one, never))
    const { bench, queryProgram } = drill
    let rounds = 0
    const before = bench.asked(queryProgram)
    await eventually(async () => {
      rounds++
      const seen = await driver.query(never)
      assert.equal(seen.length, drill.tasksMany)
      return seen.every(({ status }) => status.kind === 'ended')
    })
    assert.ok(bench.asked(queryProgram) - before <= rounds, 'one query per poll')
    const codes = (await driver.query(never)).map(({ status }) =>
      status.kind === 'ended' ? `${status.how} ${status.exitCode}` : status.kind,
    )
    assert.equal(new Set(codes), new Set(['exited 3']))
  })
}

/** Runs jobs until the ids wrap around, and checks that each id is attributed to the right job. */
export async function idsComeAgain(ctx: Context, drill: Drill): Promise<void> {
  const driver = await started(ctx, drill.driver())
  const ids: string[] = []
  const ran: Submission[] = []
  const submit = async (make: () => Submission): Promise<Submission> => {
    let submission = make()
    const { localId } = await eventually(async () => {
      const answer = await driver.submit(submission, never)
      if (answer.ok) return answer.value
      // All ids are briefly in use. A rejected submission can never start.
      submission = make()
      return undefined
    })
    ids.push(localId)
    ran.push(submission)
    return submission
  }
  const areAnew = (): boolean => ids.some((id, at) => at > 0 && Number(id) < Number(ids[at - 1]))
  for (const code of [1, 2, 3, 4, 5]) {
    const submission = await submit(() => submissionOf(drill, `exit ${code}`))
    const [ended] = await allEnded(driver, submission.tag)
    assert.equal([ended?.how, ended?.exitCode], ['exited', code])
    if (areAnew()) break
  }
  assert.ok(areAnew(), `ids: ${ids.join()}`)
  const last = await submit(() => waitingOf(drill, 'exit 9'))
  await all(driver, last.tag, 'running')
  // The earlier jobs with these ids have ended, so cancelling them must not affect the new job.
  for (const one of ran.slice(0, -1)) await driver.cancel(one.tag, 'all', never)
  letGo(last)
  const [ended] = await allEnded(driver, last.tag)
  assert.equal([ended?.how, ended?.exitCode], ['exited', 9])
  await driver.stop()
  const again = await started(ctx, drill.driver())
  const codes = (await again.query(never)).map(
    ({ status }) => status.kind === 'ended' && status.exitCode,
  )
  assert.equal(codes, [...ran.slice(0, -1).map((_, at) => at + 1), 9])
}
