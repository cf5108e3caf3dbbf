// Runs the common driver suite for OpenPBS, with fake commands, with and without the server's job
// history.

import type { Driver, Submission } from '../../../../node/scheduler/driver.ts'
import { pbsDialect } from '../../../../node/scheduler/pbs/driver.ts'
import { fakeRig, type FakeRig } from '../../../fakes/batch-commands/rig.ts'
import { openPbs } from '../../../fakes/pbs-commands/openpbs.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { overlappingSuite } from '../../../overlap.ts'
import { pointedAt } from '../../../real/pointed.ts'
import { allEnded, endedAtWalltime, make } from '../../../suites/driver-rig.ts'
import { driverSuite } from '../../../suites/driver.ts'

const never = new AbortController().signal
const oneNode = { nodes: [{ name: 'n1', cores: 4, memoryBytes: 4 * 2 ** 30 }] }

async function prepare(ctx: Context, history: boolean): Promise<FakeRig> {
  return await fakeRig(ctx, {
    dialect: (machine) => openPbs(machine, { history, operator: true }),
    schedulerDialect: (config) => pbsDialect({ ...config, operator: true }),
    query: 'qstat',
    machine: oneNode,
    holdsOnlyWhole: true,
  })
}

const t = suite('OpenPBS driver')

t('holds a whole job array, but refuses to hold only part of one', async (ctx) => {
  const rig = await prepare(ctx, true)
  const driver = await rig.open()
  ctx.after(() => driver.stop())
  const submission: Submission = {
    tag: 'ab'.repeat(8),
    jobName: 'whole',
    environment: {},
    command: ['sleep', '500'],
    tasks: [0, 1, 2].map((taskIndex) => ({ taskIndex, directory: rig.taskDirectory() })),
    resources: { coresPerTask: 2, memoryBytesPerTask: 0, walltimeSeconds: 600 },
  }
  const states = async (): Promise<string> =>
    (await driver.query(never))
      .map(({ status }) => (status.kind === 'queued' && status.held ? 'held' : status.kind))
      .join()
  assert.accepted(await driver.submit(submission, never))
  await eventually(async () => (await states()) === 'running,running,queued')
  // Two tasks are running, so the hold applies to all tasks that can be held.
  assert.accepted(await driver.control(submission.tag, 'all', { kind: 'hold' }, never))
  assert.equal(await states(), 'running,running,held')
  assert.accepted(await driver.control(submission.tag, 'all', { kind: 'release' }, never))
  await driver.cancel(submission.tag, 'all', never)
  const blocker = { ...submission, tag: 'cd'.repeat(8), tasks: submission.tasks.slice(0, 1) }
  const whole = { ...blocker.resources, coresPerTask: 4 }
  assert.accepted(await driver.submit({ ...blocker, resources: whole }, never))
  const waiting = { ...submission, tag: 'ef'.repeat(8) }
  assert.accepted(await driver.submit(waiting, never))
  const part = await driver.control(waiting.tag, [1], { kind: 'hold' }, never)
  assert.match(assert.refused(part, 'unable').words, /only an entire array/)
})

/** Without history, and with a login shell that uses a second of the server's time limit. */
async function slowLogin(ctx: Context): Promise<readonly [FakeRig, Driver]> {
  const rig = await fakeRig(ctx, {
    dialect: (machine) => openPbs(machine, { history: false, operator: true }),
    schedulerDialect(config) {
      const dialect = pbsDialect(config)
      const script = dialect.script!
      return { ...dialect, script: { ...script, identity: ['sleep 1', ...script.identity] } }
    },
    query: 'qstat',
    machine: oneNode,
  })
  const driver = await rig.open()
  ctx.after(() => driver.stop())
  return [rig, driver]
}

for (const [behavior, command] of [
  ['is killed by the signal', 'echo begun; sleep 8000'],
  ['handles the signal', "trap 'exit 0' TERM; echo begun; sleep 8000 & wait"],
] as const) {
  t(
    `reports an exceeded walltime if the PBS server's limit expires first and the task ${behavior}`,
    async (ctx) => {
      const [rig, driver] = await slowLogin(ctx)
      const { submission, ended } = await endedAtWalltime(
        rig,
        driver,
        (seconds) => make(rig, command, { walltimeSeconds: seconds + 3 }),
        (one) => rig.output(one, 0).stdout !== '',
      )
      const { how, exitCode, startedEpochMs, endedEpochMs } = ended[0]!
      assert.equal([how, exitCode], ['walltime', 143])
      assert.ok(endedEpochMs - startedEpochMs >= submission.resources.walltimeSeconds * 1_000)
    },
  )
}

t(
  'reports a task as stopped if it is deleted on the PBS server before its walltime',
  async (ctx) => {
    const [rig, driver] = await slowLogin(ctx)
    const submission = make(rig, 'echo begun; sleep 8000', { walltimeSeconds: 600 })
    assert.accepted(await driver.submit(submission, never))
    await eventually(() => rig.output(submission, 0).stdout !== '')
    for (const { tasks } of rig.machine.jobs.values()) rig.machine.end(tasks[0]!, 'deleted')
    assert.equal((await allEnded(rig, driver, submission))[0]?.how, 'stopped')
  },
)

driverSuite(overlappingSuite('driver: openpbs', 3), (ctx) => prepare(ctx, true), { outages: true })
driverSuite(overlappingSuite('driver: openpbs without history', 3), (ctx) => prepare(ctx, false), {
  outages: true,
})

pointedAt('GRIDNODE_TEST_PBS', pbsDialect, { holdsOnlyWhole: true })
