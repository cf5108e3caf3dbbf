// Runs the common driver suite on a real Slurm cluster, and tests behavior that only a real cluster
// shows.

import { chownSync } from 'node:fs'
import type { Submission, TaskStatus } from '../../node/scheduler/driver.ts'
import { slurmDialect } from '../../node/scheduler/slurm/driver.ts'
import { detectSchedulers } from '../../node/site/detect-scheduler.ts'
import { assert, eventually, suite } from '../harness.ts'
import { allEnded, letGo, make, untilLetGo } from '../suites/driver-rig.ts'
import { driverSuite } from '../suites/driver.ts'
import { readOutput } from './batch-rig.ts'
import { clusterSuite } from './cluster-suite.ts'
import { pointedAt } from './pointed.ts'
import { slurmBin, type SlurmCluster } from './slurm-cluster.ts'
import { never, open, openCluster, prepare, submissionOf, until } from './slurm-rig.ts'

const common = clusterSuite('driver: slurm', openCluster)
driverSuite(common.t, async (ctx) => prepare(ctx, await common.borrow(ctx)), { outages: true })

pointedAt('GRIDNODE_TEST_SLURM', slurmDialect)

const t = suite('slurm driver on a real cluster')
/** Slurm purges a finished job after two seconds, which is the minimum setting. */
let forgetful: SlurmCluster | undefined
t.before(async (ctx) => {
  forgetful = await openCluster(ctx, {
    minJobAgeSeconds: 2,
    nodes: [
      { name: 'n1', cpus: 2 },
      { name: 'n2', cpus: 2 },
    ],
  })
})
t.after.each(async () => {
  await forgetful?.clear()
})

t('[METRIC-2] measures a job step, which is not a descendant of the job script', async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const driver = await open(ctx, rig)
  const step = `held=x; for i in $(seq 24); do held=$held$held; done; ${untilLetGo(driver)}`
  const submission = make(rig, `srun --export=ALL sh -c '${step}'`)
  assert.accepted(await driver.submit(submission, never))
  await eventually(async () => {
    const live = await driver.metrics?.(submission.tag, 0, never)
    if (!live) await driver.query(never)
    return (live?.memoryBytes ?? 0) >= 2 ** 24 && !live?.partial?.includes('memory')
  })
  letGo(submission)
  const [ended] = await allEnded(rig, driver, submission)
  assert.equal([ended?.exitCode, ended?.partial], [0, ['cpu']])
})

t('finds the job of a submission that got no response, instead of resubmitting it', async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const driver = await open(ctx, rig)
  const lost = 'echo "sbatch: error: Socket timed out" >&2; exit 1'
  for (const program of ['sbatch', 'squeue']) {
    rig.bench.replace(program, `"$real" "$@" >/dev/null; ${lost}`)
  }
  const submission = submissionOf(rig, '00000000000001aa', 'echo once; sleep 1; exit 4')
  const error = await assert.rejects(driver.submit(submission, never), /timed out/)
  assert.equal((error as { code?: string }).code, 'unreachable')
  rig.bench.restore('squeue')
  assert.equal(await driver.query(never), [], 'a task that may not exist is not reported')
  await driver.stop()
  const again = await open(ctx, rig)
  assert.accepted(await again.submit(submission, never))
  assert.equal(rig.bench.asked('sbatch'), 1)
  const ended = await until(again, 'ended')
  assert.equal(ended.kind === 'ended' && ended.exitCode, 4)
  assert.equal(readOutput(submission, 0).stdout, 'once\n')
})

t('runs a task once even if it was submitted twice', async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const driver = await open(ctx, rig)
  rig.bench.replace(
    'sbatch',
    `cat >'${rig.root}/script'; $real "$@" <'${rig.root}/script'
$real "$@" <'${rig.root}/script' >'${rig.root}/second'`,
  )
  const submission = submissionOf(rig, '00000000000002aa', 'echo once; sleep 2; exit 3')
  assert.accepted(await driver.submit(submission, never))
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['exited', 3])
  await eventually(async () => (await rig.cluster.command(['squeue', '-h'])).trim() === '')
  assert.equal(readOutput(submission, 0).stdout, 'once\n')
})

t('reports the outcome of a task that Slurm has already purged', async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const first = await open(ctx, rig)
  const done = submissionOf(rig, '00000000000003aa', 'exit 4')
  const blocked = { ...submissionOf(rig, '00000000000003bb', 'echo ran'), queue: 'main' }
  assert.accepted(await first.submit(done, never))
  await rig.cluster.command(['scontrol', 'update', 'nodename=n1,n2', 'state=drain', 'reason=test'])
  const { localId } = assert.accepted(await first.submit(blocked, never))
  await first.stop()
  await rig.cluster.command(['scancel', localId])
  await rig.cluster.command(['scontrol', 'update', 'nodename=n1,n2', 'state=resume'])
  const known = async (): Promise<string> =>
    (await rig.cluster.command(['squeue', '-h', '-t', 'all'])).trim()
  await eventually(async () => (await known()) === '')
  const driver = await open(ctx, rig)
  const seen = await eventually(async () => {
    const all = await driver.query(never)
    return all.every(({ status }) => status.kind === 'ended') ? all : undefined
  })
  assert.equal(
    seen.map(({ status }) => status.kind === 'ended' && [status.how, status.exitCode]),
    [
      ['exited', 4],
      ['stopped', -1],
    ],
  )
})

t("an operator's scancel is not reported as a cancellation by the owner", async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const driver = await open(ctx, rig)
  const submission = submissionOf(rig, '00000000000004aa', 'echo begun; sleep 8000')
  const { localId } = assert.accepted(await driver.submit(submission, never))
  await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
  await rig.cluster.command(['scancel', localId])
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode, ended.words], [
    'stopped',
    143,
    'cancelled directly in the scheduler by a user at the site',
  ])
})

t('reports a task as lost when its node goes down', async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const driver = await open(ctx, rig)
  assert.accepted(await driver.submit(submissionOf(rig, '00000000000005aa', 'sleep 8000'), never))
  await until(driver, 'running')
  const node = (await rig.cluster.command(['squeue', '-h', '-o', '%N'])).trim()
  await rig.cluster.command(['scontrol', 'update', `nodename=${node}`, 'state=down', 'reason=test'])
  // The node may have recovered automatically, because slurmd is still running.
  const resume = ['scontrol', 'update', `nodename=${node}`, 'state=resume']
  ctx.after(() => rig.cluster.command(resume).catch(() => {}))
  const ended = await until(driver, 'ended')
  assert.equal(ended.kind === 'ended' && [ended.how, ended.exitCode], ['lost', -1])
})

t('runs, queries and cancels a task under another account', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('only root can submit for others')
  const rig = await prepare(ctx, forgetful)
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
  assert.match(readOutput(brief, 0).stdout, /^65534\n65534( 64\d\d\d)?\nnobody\n$/)
  await eventually(async () => (await statusOf(long.tag))?.kind === 'running', {})
  const kill = { kind: 'signal', name: 'KILL' } as const
  assert.accepted(await driver.control(long.tag, 'all', kill, never))
  const killed = await eventually(async () => {
    const status = await statusOf(long.tag)
    return status?.kind === 'ended' ? status : undefined
  })
  assert.equal([killed.how, killed.exitCode], ['exited', 137])
})

t('detects the local Slurm and generates a working config', async (ctx) => {
  const rig = await prepare(ctx, forgetful)
  const PATH = `${slurmBin}:${process.env['PATH']}`
  const environment = { ...process.env, PATH, SLURM_CONF: rig.cluster.confPath }
  const {
    found: [found],
  } = await detectSchedulers(environment, 'slurm')
  assert.equal(
    [found?.kind, found?.capacity?.coresTotal, found?.keys['conf']],
    ['slurm', rig.cluster.coresTotal, JSON.stringify(rig.cluster.confPath)],
  )
})

const several = suite('slurm driver with heterogeneous nodes')
let kinds: SlurmCluster | undefined
several.before(async (ctx) => {
  kinds = await openCluster(ctx, {
    nodes: [
      { name: 'n1', cpus: 2, gpus: 2 },
      { name: 'n2', cpus: 2 },
      { name: 'n3', cpus: 2 },
    ],
    configuration: ['Licenses=solver:3'],
  })
})
several.after.each(async () => {
  await kinds?.clear()
})

several(
  "requests GPUs, nodes, chunks and licenses, and reports the cluster's capacity",
  async (ctx) => {
    const rig = await prepare(ctx, kinds)
    const driver = await open(ctx, rig)
    const { nodesTotal, gpusTotal, gpusFree, licences } = await driver.capacity(never)
    assert.equal(
      [nodesTotal, gpusTotal, gpusFree, licences],
      [3, 2, 2, [{ name: 'solver', count: 3 }]],
    )
    const asking = (tag: string, changes: Partial<Submission['resources']>): Submission => ({
      ...submissionOf(rig, tag, 'sleep 8000'),
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000, ...changes },
    })
    const two = { nodes: 2, coresPerNode: 2, memoryBytesPerNode: 0, gpusPerNode: 0 }
    const one = { nodes: 1, coresPerNode: 1, memoryBytesPerNode: 0, gpusPerNode: 2 }
    const wide = asking('00000000000006aa', {
      coresPerTask: 5,
      gpusPerTask: 2,
      chunks: [one, two],
      licences: [{ name: 'solver', count: 2 }],
    })
    const { localId } = assert.accepted(await driver.submit(wide, never))
    await until(driver, 'running')
    const shown = await rig.cluster.command(['squeue', '-h', '-o', '%N|%W|%D', '-S', 'i'])
    assert.equal(shown.trim().split('\n'), ['n1|solver:2|1', 'n[2-3]|(null)|2'])
    await eventually(async () => (await driver.capacity(never)).gpusFree === 0)
    const more = asking('00000000000006ab', { gpusPerTask: 1 })
    assert.accepted(await driver.submit(more, never))
    await driver.cancel(wide.tag, 'all', never)
    await eventually(async () => {
      const seen = await driver.query(never)
      const kindOf = (tag: string): string | undefined =>
        seen.find((one) => one.tag === tag)?.status.kind
      return kindOf(wide.tag) === 'ended' && kindOf(more.tag) === 'running'
    })
    await eventually(async () => (await driver.capacity(never)).gpusFree === 1)
    assert.ok(localId.length > 0)
    assert.refused(
      await driver.submit(asking('00000000000006ac', { gpusPerTask: 3 }), never),
      'tooLarge',
    )
    const tasks = [0, 1].map((taskIndex) => ({ taskIndex, directory: rig.taskDirectory() }))
    const mixed = { ...asking('00000000000006ad', { coresPerTask: 5, chunks: [one, two] }), tasks }
    assert.match(
      assert.refused(await driver.submit(mixed, never), 'tooLarge').words,
      /submit the tasks individually/,
    )
  },
)
