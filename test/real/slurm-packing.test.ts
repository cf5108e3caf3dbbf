// Tests tasks that share a job on a whole node of a real Slurm: each has its own outcome, limits and
// control commands, and runs at most once.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ControlAction, Driver, Submission } from '../../node/scheduler/driver.ts'
import { slurmDriver, type SlurmConfig } from '../../node/scheduler/slurm/driver.ts'
import { parseTime } from '../../node/scheduler/slurm/output.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { allEnded, letGo, make, statuses } from '../suites/driver-rig.ts'
import type { SlurmCluster } from './slurm-cluster.ts'
import { never, openCluster, prepare } from './slurm-rig.ts'

const t = suite('tasks that share a whole Slurm node')
let cluster: SlurmCluster
const wait = 'echo >>runs; until [ -e go ]; do sleep 0.5; done'

t.before(async (ctx) => {
  cluster = await openCluster(ctx, {
    configuration: ['SelectTypeParameters=CR_Core_Memory'],
    partitions: ['PartitionName=whole Nodes=n1 OverSubscribe=EXCLUSIVE'],
  })
})

t.after.each(() => cluster.clear())

interface Plan {
  readonly tasks?: number
  readonly walltimeSeconds?: number
  readonly config?: Partial<SlurmConfig>
}

async function start(ctx: Context, script: string, { tasks = 4, config, ...size }: Plan = {}) {
  const rig = await prepare(ctx, cluster)
  const open = async (): Promise<Driver> => {
    const driver = slurmDriver({ ...rig.config, partition: 'whole', ...config })
    await driver.start()
    ctx.after(() => driver.stop())
    return driver
  }
  const driver = await open()
  const taskIndexes = Array.from({ length: tasks }, (_, at) => at)
  const submission = { ...make(rig, '', { taskIndexes, ...size }), command: ['bash', '-c', script] }
  const { localId } = assert.accepted(await driver.submit(submission, never))
  const file = (task: number, name: string): string => join(submission.tasks[task]!.directory, name)
  return {
    rig,
    open,
    driver,
    submission,
    localId,
    file,
    begun: (...some: readonly number[]) =>
      eventually(() => some.every((task) => existsSync(file(task, 'runs')))),
    control: async (task: number, action: ControlAction) =>
      assert.accepted(await driver.control(submission.tag, [task], action, never)),
  }
}

async function untilStates(
  driver: Driver,
  submission: Submission,
  expected: string,
): Promise<void> {
  let seen = ''
  await eventually(async () => {
    const states = (await statuses(driver, submission)).map((one) => {
      if (one?.kind === 'ended') return one.how === 'exited' ? one.exitCode : one.how
      if (one?.kind === 'running') return one.suspended ? 'suspended' : 'running'
      return one?.held ? 'held' : 'queued'
    })
    seen = states.join(' ')
    return seen === expected
  }).catch(() => assert.equal(seen, expected))
}

t(
  '[UNIT-3] tasks run concurrently, end one by one, and divide the time of the node',
  async (ctx) => {
    const script = `srun sh -c '${wait}'; sleep 600 & echo $! >left; exit $GRIDNODE_TASK_ID`
    const { rig, open, driver, submission, localId, file, begun } = await start(ctx, script, {
      tasks: 8,
    })
    await begun(0, 1, 2, 3)
    assert.equal(
      (await cluster.command(['squeue', '-hr', '-o', '%t'])).trim().split('\n').toSorted(),
      ['PD', 'R'],
    )
    writeFileSync(file(1, 'go'), '')
    await untilStates(driver, submission, 'running 1 running running queued queued queued queued')
    const left = `/proc/${readFileSync(file(1, 'left'), 'utf8').trim()}/cwd`
    await eventually(() => !existsSync(left), { what: 'the process that the task left is killed' })
    await driver.stop()
    letGo(submission)
    const ended = await allEnded(rig, await open(), submission)
    assert.equal(
      ended.map(({ exitCode }) => exitCode),
      [0, 1, 2, 3, 4, 5, 6, 7],
    )
    assert.ok(ended.every((_, task) => readFileSync(file(task, 'runs'), 'utf8') === '\n'))
    const coreMs = ended.slice(0, 4).reduce((sum, one) => sum + one.coreMs!, 0)
    const times = ['squeue', '-h', '-t', 'all', '-j', `${localId}_0`, '-o', '%M']
    const jobMs = parseTime((await cluster.command(times)).trim())! * 1_000
    // Slurm reports whole seconds.
    assert.ok(Math.abs(coreMs / 4 - jobMs) <= 1_000, `${coreMs} of 4 × ${jobMs}`)
  },
)

t('a signal, a suspension and a cancellation affect only their task', async (ctx) => {
  const script = `trap 'exit 7' USR1; ${wait}`
  const { driver, submission, file, begun, control } = await start(ctx, script)
  await begun(0, 1, 2, 3)
  await control(0, { kind: 'signal', name: 'USR1' })
  await driver.cancel(submission.tag, [1], never)
  await control(2, { kind: 'suspend' })
  await untilStates(driver, submission, '7 cancelled suspended running')
  await eventually(() => !existsSync(file(2, `.gridnode/${submission.tag}.signal`)))
  await control(2, { kind: 'resume' })
  writeFileSync(file(2, 'go'), '')
  await untilStates(driver, submission, '7 cancelled 0 running')
  await driver.cancel(submission.tag, [3], never)
  await untilStates(driver, submission, '7 cancelled 0 cancelled')
})

t('a held or cancelled task does not start with its job', async (ctx) => {
  const { driver, submission, file, begun, control } = await start(ctx, wait, { tasks: 8 })
  await begun(0, 1, 2, 3)
  await driver.cancel(submission.tag, [4], never)
  for (const task of [5, 6, 7]) await control(task, { kind: 'hold' })
  assert.ok((await cluster.command(['squeue', '-h', '-o', '%r'])).includes('JobHeldUser'))
  await control(6, { kind: 'release' })
  await control(7, { kind: 'release' })
  letGo(submission)
  await untilStates(driver, submission, '0 0 0 0 cancelled held 0 0')
  await control(5, { kind: 'release' })
  await untilStates(driver, submission, '0 0 0 0 cancelled lost 0 0')
  assert.ok(!existsSync(file(4, 'runs')) && !existsSync(file(5, 'runs')))
})

t('each task has its own walltime and memory limit', async (ctx) => {
  const greedy = 'x=$(head -c 100000000 /dev/zero | tr "\\0" x); sleep 600'
  const script = `case $GRIDNODE_TASK_ID in 0) ${greedy} ;; 1) sleep 600 ;; esac`
  const config = { memoryEnforced: true }
  const { driver, submission } = await start(ctx, script, { tasks: 3, walltimeSeconds: 50, config })
  await untilStates(driver, submission, 'memory walltime 0')
})

t(
  'if the site cancels the job, its running tasks are stopped and the others keep their outcome',
  async (ctx) => {
    const { driver, submission, localId, file, begun } = await start(ctx, wait, { tasks: 3 })
    await begun(0, 1, 2)
    writeFileSync(file(0, 'go'), '')
    await eventually(() => existsSync(file(0, `.gridnode/${submission.tag}.end`)))
    await cluster.command(['scancel', localId])
    await untilStates(driver, submission, '0 stopped stopped')
  },
)

t('tasks that forge their end records are charged until the job ends', async (ctx) => {
  const { driver, submission, file, begun } = await start(ctx, wait, { tasks: 2 })
  await begun(0, 1)
  const forge = (task: number): void =>
    writeFileSync(file(task, `.gridnode/${submission.tag}.end`), 'end exited 0 1\n\n\ndone\n')
  forge(0)
  await untilStates(driver, submission, '0 running')
  forge(1)
  assert.equal((await statuses(driver, submission))[1]?.kind, 'running')
})
