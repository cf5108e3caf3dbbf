// Tests that the Slurm driver neither offers proxy nodes nor submits to them, on a real Slurm.

import { batchShell } from '../../../node/scheduler/batch/shell.ts'
import type { Route } from '../../../node/scheduler/capacity.ts'
import { slurmNative } from '../../../node/scheduler/native/slurm.ts'
import { readSlurmCalendar } from '../../../node/scheduler/slurm/calendar.ts'
import { draftSlurmRoutes } from '../../../node/scheduler/slurm/draft-routes.ts'
import type { SlurmConfig } from '../../../node/scheduler/slurm/driver.ts'
import { clock } from '../../../node/system/clock.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { readOutput } from '../batch-rig.ts'
import { slurmBin, type SlurmCluster } from '../slurm-cluster.ts'
import { never, open, openCluster, prepare, submissionOf, until } from '../slurm-rig.ts'

const t = suite('proxy nodes and the Slurm driver')
let cluster: SlurmCluster
let tags = 0

t.before(async (ctx) => {
  cluster = await openCluster(ctx, {
    omitsMain: true,
    configuration: ['JobRequeue=0'],
    nodes: [
      { name: 'grid1', cpus: 16, gpus: 2, gpuModel: 'a100', features: 'avx2,gridnode-proxy' },
      { name: 'n1', cpus: 2 },
    ],
    // Slurm prefers the proxy node wherever it may use it.
    partitions: [
      'PartitionName=main Nodes=n1 Default=YES',
      'PartitionName=grid Nodes=grid1 PriorityTier=9 DefMemPerCPU=1 OverTimeLimit=0',
      'PartitionName=mixed Nodes=ALL',
    ],
  })
  await cluster.command(['scontrol', 'update', 'nodename=n1', 'weight=100'])
})

function routeTo(queue: string, position: number, args: readonly string[] = []): Route {
  const unset = { gpuModel: undefined, qos: undefined, account: undefined, constraint: undefined }
  const usual = { coresPerGpu: undefined, omitsQueue: false, memory: 'node' } as const
  return { ...unset, ...usual, position, queue, conditions: [], arguments: args }
}

async function siteWith(ctx: Context, config: Partial<SlurmConfig>) {
  const rig = await prepare(ctx, cluster)
  const driver = await open(ctx, { ...rig, config: { ...rig.config, ...config } })
  ctx.after(() => cluster.clear())
  const submission = submissionOf(rig, String(++tags).padStart(16, '0'), 'echo $SLURMD_NODENAME')
  return { rig, driver, submission }
}

const reported = /^Slurm partition grid forwards jobs to other sites/

for (const [what, config] of Object.entries<Partial<SlurmConfig>>({
  'a list of partitions': { partition: 'grid,main' },
  'a list in the arguments': { extraArguments: ['-p', 'grid,main'] },
  routes: { routes: [routeTo('grid', 0), routeTo('main', 1, ['--part=grid,main'])] },
  'a partition with both kinds of nodes': { partition: 'mixed' },
})) {
  t(`with ${what}, only the compute node is offered and used`, async (ctx) => {
    const { driver, submission } = await siteWith(ctx, config)
    const seen = await driver.capacity(never)
    assert.equal([seen.coresTotal, seen.nodesTotal, seen.node?.cores], [2, 1, 2])
    assert.equal([seen.gpusTotal, seen.gpuModels, seen.nodeFeatures], [0, [], undefined])
    assert.match(seen.reasons!.join(), config.partition === 'mixed' ? /^$/ : reported)
    assert.accepted(await driver.submit(submission, never))
    await until(driver, 'ended')
    assert.equal(readOutput(submission, 0).stdout, 'n1\n')
  })
}

t('a task that has only the proxy partition is rejected without sbatch', async (ctx) => {
  const rejects = async (config: Partial<SlurmConfig>, more = {}): Promise<void> => {
    const { rig, driver, submission } = await siteWith(ctx, config)
    const outcome = await driver.submit({ ...submission, ...more }, never)
    assert.match(assert.refused(outcome, 'queueUnknown').words, reported)
    assert.equal(rig.bench.asked('sbatch'), 0)
  }
  await rejects({ partition: 'grid' })
  await rejects({ partition: 'main', extraArguments: ['--partition=grid'] })
  await rejects({ routes: [routeTo('grid', 0)] })
  await rejects({}, { queue: 'grid' })
  ctx.after(() => cluster.command(['scontrol', 'update', 'partition=main', 'default=yes']))
  await cluster.command(['scontrol', 'update', 'partition=grid', 'default=yes'])
  await rejects({})
})

t('the counts omit held and dependent jobs, and those before their begin time', async (ctx) => {
  const { driver } = await siteWith(ctx, {})
  for (const args of ['-a 1-5%1', '-H', '-d singleton', '-b tomorrow', '-n 2 -a 1-3']) {
    await cluster.command(['sbatch', '-o/dev/null', '--wrap=sleep 900', ...args.split(' ')])
  }
  await eventually(async () => {
    const { tasksRunning, tasksQueued } = await driver.capacity(never)
    assert.equal([tasksRunning, tasksQueued], [1, 3])
    return true
  })
})

t('the counts omit jobs that run on proxy nodes or wait only for them', async (ctx) => {
  const sites = [await siteWith(ctx, {}), await siteWith(ctx, { partition: 'main,mixed' })]
  const submit = (args: string) =>
    cluster.command(['sbatch', '-o/dev/null', '--wrap=sleep 900', '-p', ...args.split(' ')])
  for (const partitions of ['grid', 'main,grid', 'mixed', 'main']) await submit(partitions)
  const nodes = () => cluster.command(['squeue', '-h', '-tR', '-Si', '-o%N'])
  await eventually(async () => (await nodes()) === 'grid1\ngrid1\ngrid1\nn1\n')
  // If submitted earlier, these would reserve the proxy node for its higher tier.
  for (const args of ['grid -n 16 -a 1-5', 'main,grid -n 2 --exclusive']) await submit(args)
  for (const { driver } of sites) {
    const { tasksRunning, tasksQueued, coresFree } = await driver.capacity(never)
    assert.equal([tasksRunning, tasksQueued, coresFree], [1, 1, 1])
  }
})

t("[NATIVE-2] a user's job that ended on a proxy node is marked as forwarded", async (ctx) => {
  const { bench } = await prepare(ctx, cluster)
  const shell = batchShell(
    { binDirectory: bench.binDirectory },
    { ...cluster.env, ...slurmNative.environment },
  )
  const submit = async (partition: string) => {
    const args = ['--parsable', '-W', '-o/dev/null', '--wrap=true', '-p', partition]
    return { id: Number(await cluster.command(['sbatch', ...args])), user: '', tasks: [] }
  }
  const jobs = await Promise.all(['main,grid', 'main'].map(submit))
  await cluster.clear()
  for (const source of ['list', 'history'] as const) {
    const rows = await slurmNative[source](shell, jobs, never)
    const marks = jobs.map((job) => rows.find(({ id }) => id === job.id)!.row.forwarded)
    assert.equal(marks, [1, undefined])
  }
  assert.equal(bench.asked('sinfo'), 1)
})

t('health reports unavailable proxy nodes and harmful settings, with remedies', async (ctx) => {
  const update = (words: string) => cluster.command(['scontrol', 'update', ...words.split(' ')])
  const findings = async () => {
    const { driver } = await siteWith(ctx, { routes: [routeTo('main', 0)] })
    await driver.capacity(never)
    return driver.findings!({ config: {}, arch: '', outage: undefined, charged: () => 0n })
  }
  const { overflow_settings: settings } = await findings()
  assert.equal(settings!.count, 4)
  assert.match(
    settings!.text,
    /^partition mixed contains proxy.*grid lacks its partition grid-proxy, so no job leaves.*PriorityTier=9/,
  )
  assert.match(settings!.todo, /Nodes=ALL; run 'gridnode overflow setup' .*; set PriorityTier/)

  await update('NodeName=grid1 State=DRAIN Reason=test')
  const { text, todo } = (await findings()).overflow_nodes!
  assert.match(text, /grid has the state up; the proxy node grid1 is drained$/)
  for (const [, words] of todo.matchAll(/'scontrol update (.*?)'/g)) await update(words!)
  await eventually(async () => (await findings()).overflow_nodes === undefined)

  await cluster.command([
    'scontrol',
    'create',
    'PartitionName=grid-proxy',
    'Nodes=grid1',
    'DefMemPerCPU=1',
    'OverTimeLimit=0',
    'PriorityTier=65533',
    'Hidden=YES',
  ])
  ctx.after(() => cluster.command(['scontrol', 'delete', 'PartitionName=grid-proxy']))
  await update('PartitionName=grid State=UP')
  const both = await findings()
  assert.match(both.overflow_nodes!.todo, /^run 'scontrol update PartitionName=grid State=DOWN'/)
  assert.match(both.overflow_settings!.text, /grid has PriorityTier=9.*grid-proxy has Hidden=YES/)
})

t('drafted routes, the calendar and reservations omit proxy nodes', async (ctx) => {
  const shell = batchShell({ binDirectory: slurmBin }, cluster.env)
  assert.equal(await draftSlurmRoutes(shell, never), [])
  const calendar = await readSlurmCalendar(shell, 'grid,mixed', never)
  assert.equal(
    calendar.map(({ name }) => name),
    ['n1'],
  )
  const { driver, submission } = await siteWith(ctx, { partition: 'grid,mixed' })
  const startsEpochMs = clock.now() + 3_600_000
  assert.accepted(await driver.submit({ ...submission, startsEpochMs }, never))
  assert.match(await cluster.command(['scontrol', '-o', 'show', 'reservation']), / Nodes=n1 /)
})
