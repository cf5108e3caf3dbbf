// Tests behavior that only a real Grid Engine shows, and the part of the common driver suite that
// accounts/ does not cover.

import { spawnSync } from 'node:child_process'
import { chownSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withGuestCores } from '../../node/host/capacity/guest-cores.ts'
import type { Driver, Submission, TaskStatus } from '../../node/scheduler/driver.ts'
import {
  gridEngineDialect,
  gridEngineDriver,
  type GridEngineConfig,
} from '../../node/scheduler/grid-engine/driver.ts'
import { measuredDriver } from '../../node/scheduler/measured-driver.ts'
import { run } from '../../node/scheduler/processes/exec.ts'
import { detectSchedulers } from '../../node/site/detect-scheduler.ts'
import { openMeasurements } from '../../node/system/measurements.ts'
import { assert, eventually, type Context } from '../harness.ts'
import { driverSuite } from '../suites/driver.ts'
import { coveredByAccounts, readOutput } from './batch-rig.ts'
import { clusterSuite } from './cluster-suite.ts'
import { openCluster, prepare, type Rig } from './grid-engine-rig.ts'
import { pointedAt } from './pointed.ts'

const never = new AbortController().signal

pointedAt('GRIDNODE_TEST_GRID_ENGINE', (config) =>
  gridEngineDialect({
    ...config,
    parallelEnvironment: process.env['GRIDNODE_TEST_PARALLEL_ENVIRONMENT'] ?? 'smp',
  }),
)

const { t, borrow } = clusterSuite('grid engine driver on a real cluster', (ctx) =>
  openCluster(ctx, {
    complexes: ['gpu gpu INT <= YES YES 0 0', 'solver solver INT <= YES JOB 0 0'],
    complexValues: 'gpu=4,solver=1',
  }),
)
const openRig = async (ctx: Context): Promise<Rig> => prepare(ctx, await borrow(ctx))

driverSuite(t, openRig, { outages: false, except: coveredByAccounts })

function submissionOf(rig: Rig, tag: string, script: string): Submission {
  return {
    tag,
    jobName: 'real',
    command: ['sh', '-c', script],
    environment: {},
    tasks: [{ taskIndex: 0, directory: rig.taskDirectory() }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
  }
}

async function open(
  ctx: Context,
  rig: Rig,
  changes: Partial<GridEngineConfig> = {},
): Promise<Driver> {
  const driver = gridEngineDriver({ ...rig.config, ...changes })
  await driver.start()
  ctx.after(() => driver.stop())
  return driver
}

async function until(driver: Driver, kind: TaskStatus['kind']): Promise<TaskStatus> {
  return await eventually(async () => {
    const [seen] = await driver.query(never)
    return seen?.status.kind === kind ? seen.status : undefined
  })
}

t('finds the job of a submission that got no response, instead of resubmitting it', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  rig.bench.replace('qsub', '"$real" "$@" >/dev/null; echo "got send error" >&2; exit 1')
  const submission = submissionOf(rig, '00000000000001aa', 'echo once; sleep 1; exit 4')
  assert.accepted(await driver.submit(submission, never))
  await driver.stop()
  const again = await open(ctx, rig)
  assert.accepted(await again.submit(submission, never))
  assert.equal(rig.bench.asked('qsub'), 1)
  const ended = await until(again, 'ended')
  assert.equal(ended.kind === 'ended' && ended.exitCode, 4)
  assert.equal(readOutput(submission, 0).stdout, 'once\n')
})

t('runs a task once even if it was submitted twice', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const script = join(rig.bench.root, 'script')
  rig.bench.replace(
    'qsub',
    `cat >'${script}'
"$real" "$@" <'${script}'
"$real" "$@" <'${script}' >/dev/null`,
  )
  const submission = submissionOf(rig, '00000000000002aa', 'echo once; sleep 2; exit 3')
  assert.accepted(await driver.submit(submission, never))
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['exited', 3])
  await eventually(async () => (await rig.cluster.command(['qstat'])).trim() === '')
  assert.equal(readOutput(submission, 0).stdout, 'once\n')
})

t("shows the job's owner in qstat", async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const owner = { user: 'ada l', home: 'a.example' }
  const submission = { ...submissionOf(rig, '00000000000005aa', 'sleep 8000'), owner }
  const { localId } = assert.accepted(await driver.submit(submission, never))
  const shown = await rig.cluster.command(['qstat', '-j', localId])
  assert.match(shown, /^context: +owner=ada l@a\.example$/m)
})

t("does not interpret a line of a task's command as a directive", async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const command = 'echo ran\n#$ -q nosuchqueue\n#$ -h\nexit 0'
  assert.accepted(await driver.submit(submissionOf(rig, '00000000000003aa', command), never))
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['exited', 0])
})

t('preserves exit codes that have a special meaning in Grid Engine', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const tasks = [0, 1].map((taskIndex) => ({ taskIndex, directory: rig.taskDirectory() }))
  const script = 'exit $((99 + GRIDNODE_TASK_ID))'
  const submission = { ...submissionOf(rig, '00000000000004aa', script), tasks }
  assert.accepted(await driver.submit(submission, never))
  const codes = await eventually(async () => {
    const seen = (await driver.query(never)).map(({ status }) => status)
    const ended = seen.filter((status) => status.kind === 'ended')
    return ended.length === 2 ? ended.map(({ exitCode }) => exitCode) : undefined
  })
  assert.equal(codes, [99, 100])
})

t('reports a task that an operator deletes with qdel as stopped', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const script = 'echo begun; sleep 4444; echo "never"'
  const submission = submissionOf(rig, '00000000000005aa', script)
  const { localId } = assert.accepted(await driver.submit(submission, never))
  await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
  await rig.cluster.command(['qdel', localId])
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['stopped', 143])
})

t('reports a job in an error state as lost, with the reason, and deletes it', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const prolog = join(rig.bench.root, 'prolog')
  writeFileSync(prolog, '#!/bin/sh\nexit 100\n', { mode: 0o755 })
  await rig.cluster.command(['qconf', '-mattr', 'queue', 'prolog', prolog, 'main'])
  ctx.after(() => rig.cluster.command(['qconf', '-mattr', 'queue', 'prolog', 'NONE', 'main']))
  assert.accepted(await driver.submit(submissionOf(rig, '00000000000006aa', 'echo ran'), never))
  const ended = await until(driver, 'ended')
  assert.ok(ended.kind === 'ended')
  assert.equal([ended.how, ended.exitCode], ['lost', -1])
  assert.match(ended.words ?? '', /prolog/)
  assert.equal((await rig.cluster.command(['qstat'])).trim(), '', 'the job can no longer start')
})

t('runs, queries and cancels a task under another account', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('only root can submit for others')
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig)
  const nobody = { name: 'nobody', uid: 65_534, gid: 65_534, groups: [65_534], home: '/' }
  const asking = (tag: string, script: string): Submission => {
    const submission = { ...submissionOf(rig, tag, script), account: nobody }
    for (const { directory } of submission.tasks) chownSync(directory, nobody.uid, nobody.gid)
    return submission
  }
  const brief = asking('0000000000000aaa', 'id -u; id -G; echo "$USER"; exit 4')
  const long = asking('0000000000000aab', 'sleep 8000')
  for (const one of [brief, long]) assert.accepted(await driver.submit(one, never))
  const statusOf = async (tag: string): Promise<TaskStatus | undefined> =>
    (await driver.query(never)).find((one) => one.tag === tag)?.status
  const ended = await eventually(async () => {
    const status = await statusOf(brief.tag)
    return status?.kind === 'ended' ? status : undefined
  })
  assert.equal([ended.how, ended.exitCode], ['exited', 4])
  // Grid Engine adds one group from the cluster's gid_range.
  assert.match(readOutput(brief, 0).stdout, /^65534\n65534( \d{7})?\nnobody\n$/)
  await eventually(async () => (await statusOf(long.tag))?.kind === 'running', {})
  const kill = { kind: 'signal', name: 'KILL' } as const
  assert.accepted(await driver.control(long.tag, 'all', kill, never))
  const killed = await eventually(async () => {
    const status = await statusOf(long.tag)
    return status?.kind === 'ended' ? status : undefined
  })
  assert.equal([killed.how, killed.exitCode], ['exited', 137])
})

t(
  "mounts a task's directory at the submission path, also for a command run inside the task",
  async (ctx) => {
    if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status !== 0) {
      ctx.skip('needs bwrap: apt install bubblewrap')
    }
    const rig = await openRig(ctx)
    const driver = await open(ctx, rig, { bubblewrap: true })
    const seenAt = '/not/on this/node'
    const script = "trap 'exit 5' USR1; pwd; echo mine >file; while :; do sleep 0.1; done"
    const command = ['bash', '-c', script]
    const submission = { ...submissionOf(rig, '00000000000009aa', ''), command, seenAt }
    assert.accepted(await driver.submit(submission, never))
    await until(driver, 'running')
    await eventually(() => readOutput(submission, 0).stdout === `${seenAt}\n`)
    const into = assert.accepted(await driver.enter!(submission.tag, 0, never))
    const visit = [
      ...into.prefix,
      ...into.innerPrefix!,
      'sh',
      '-c',
      `pwd; cat '${seenAt}/file'; echo "$JOB_ID" >id`,
    ]
    const inside = await run(visit, { env: into.environment, cwd: into.cwd, timeoutMs: 600_000 })
    assert.equal([inside.code, inside.stdout], [0, `${seenAt}\nmine\n`], inside.stderr)
    assert.match(readFileSync(join(submission.tasks[0]!.directory, 'id'), 'utf8'), /^\d+\n$/)
    const hint = { kind: 'signal', name: 'USR1' } as const
    assert.accepted(await driver.control(submission.tag, 'all', hint, never))
    const ended = await until(driver, 'ended')
    assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['exited', 5])
    assert.ok(!existsSync('/not'), 'no directory is created on the node')
  },
)

t('detects the local Grid Engine and generates a working config', async (ctx) => {
  const { cluster } = await openRig(ctx)
  const environment = { ...process.env, ...cluster.env }
  const {
    found: [found],
  } = await detectSchedulers(environment, 'grid-engine')
  assert.equal([found?.version, found?.capacity?.coresTotal], ['8.1.9', cluster.coresTotal])
  assert.equal(found?.keys, {
    bin: JSON.stringify(cluster.programs),
    root: JSON.stringify(cluster.root),
    cell: '"default"',
    qmaster_port: cluster.env['SGE_QMASTER_PORT'],
    execd_port: cluster.env['SGE_EXECD_PORT'],
    parallel_environment: '"smp"',
    gpu_complex: '"gpu"',
  })
})

t('requests GPU and license complexes per slot or per job, as configured', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig, {
    gpuComplex: 'gpu',
    licenceComplexes: ['solver'],
    perJobComplexes: ['solver'],
  })
  const asking = (tag: string, gpusPerTask: number, count: number): Submission => ({
    ...submissionOf(rig, tag, 'exit 0'),
    resources: {
      coresPerTask: 2,
      memoryBytesPerTask: 0,
      walltimeSeconds: 60,
      gpusPerTask,
      licences: [{ name: 'solver', count }],
    },
  })
  assert.refused(await driver.submit(asking('00000000000007aa', 3, 1), never), 'tooLarge')
  assert.refused(await driver.submit(asking('00000000000007ab', 8, 1), never), 'tooLarge')
  assert.refused(await driver.submit(asking('00000000000007ac', 2, 2), never), 'tooLarge')
  const { localId } = assert.accepted(await driver.submit(asking('00000000000007ad', 4, 1), never))
  const told = await rig.cluster.command(['qstat', '-j', localId]).catch(() => '')
  if (told !== '') assert.match(told, /gpu=2,solver=1|solver=1.*gpu=2/)
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['exited', 0])
})

t('terminates a task that exceeds its requested memory, and reports the reason', async (ctx) => {
  const rig = await openRig(ctx)
  const driver = await open(ctx, rig, { memoryComplex: 'h_vmem' })
  // Each of its processes is within the limit.
  const submission = submissionOf(
    rig,
    '00000000000010aa',
    `
    fill() { x=$(head -c 40000000 /dev/zero | tr '\\0' a); sleep 8000; }
    fill & fill & fill & wait`,
  )
  const resources = { ...submission.resources, memoryBytesPerTask: 100 * 2 ** 20 }
  assert.accepted(await driver.submit({ ...submission, resources }, never))
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['memory', 137])
})

t(
  'requests memory through the mem_free complex, and refuses an amount that no node has',
  async (ctx) => {
    const rig = await openRig(ctx)
    const driver = await open(ctx, rig, { memoryComplex: 'mem_free' })
    const asking = (tag: string, memoryBytesPerTask: number): Submission => ({
      ...submissionOf(rig, tag, 'exit 0'),
      resources: { coresPerTask: 2, memoryBytesPerTask, walltimeSeconds: 60 },
    })
    assert.refused(await driver.submit(asking('00000000000008aa', 2 ** 50), never), 'tooLarge')
    assert.accepted(await driver.submit(asking('00000000000008ab', 2 ** 20), never))
    const ended = await until(driver, 'ended')
    assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['exited', 0])
  },
)

t('[RUN-19] an array above max_aj_tasks runs in parts', async (ctx) => {
  const rig = await openRig(ctx)
  const path = join(ctx.tmp(), 'global')
  const before = await rig.cluster.command(['qconf', '-sconf'])
  const configure = async (text: string): Promise<void> => {
    writeFileSync(path, text)
    await rig.cluster.command(['qconf', '-Mconf', path])
  }
  await configure(before.replace(/^max_aj_tasks .*/m, 'max_aj_tasks 5'))
  ctx.after(() => configure(before))
  const measures = openMeasurements()
  ctx.after(() => measures.stop())
  const driver = withGuestCores(measuredDriver(await open(ctx, rig), measures.scheduler), {
    stateDirectory: ctx.tmp(),
    logger: { warn() {} },
    coresMax: () => 0,
    submittedCores: () => [],
  })
  await driver.start()
  const tasks = Array.from({ length: 12 }, (_, taskIndex) => ({
    taskIndex,
    directory: rig.taskDirectory(),
  }))
  const submission = { ...submissionOf(rig, '00000000000009aa', 'exit 0'), tasks }
  assert.accepted(await driver.submit(submission, never))
  assert.equal(
    rig.bench.asked('qsub'),
    6,
    'arrays of 12 and 6 are rejected, and four of 3 accepted',
  )
  await eventually(async () => {
    const seen = await driver.query(never)
    return (
      seen.filter(({ status }) => status.kind === 'ended' && status.exitCode === 0).length === 12
    )
  })
})
