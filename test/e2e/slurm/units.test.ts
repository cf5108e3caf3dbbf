// Compares the core time in the ledger with Slurm's accounting, where Slurm allocates whole nodes,
// all threads of a core, and CPUs for memory. Also tests GPU slices.

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { slurmMissing, startSlurmCluster, type SlurmCluster } from '../../real/slurm-cluster.ts'
import { gridnodeAs } from '../command.ts'
import {
  ended,
  entriesOf,
  jobOf,
  openFederation,
  settled,
  verifyLedgers,
  type Federation,
} from '../federation.ts'
import { submit, type Work } from '../jobs.ts'

const t = suite('charges by the unit of allocation in Slurm')
const options = {
  accounting: true,
  nodes: [
    { name: 'w1', cpus: 4 },
    { name: 'w2', cpus: 4 },
    { name: 'w3', cpus: 4 },
    { name: 't1', cpus: 12, threads: 2 },
    { name: 'm1', cpus: 8 },
    { name: 'g1', cpus: 2, gpus: 1, gpuModel: 'a100_1g.10gb' },
    { name: 'g2', cpus: 2, gpus: 1, gpuModel: 'a100_80gb' },
  ],
  configuration: ['SelectTypeParameters=CR_Core_Memory'],
  partitions: [
    'PartitionName=whole Nodes=w1,w2,w3 OverSubscribe=EXCLUSIVE',
    'PartitionName=threads Nodes=t1',
    'PartitionName=memory Nodes=m1 MaxMemPerCPU=1024',
    'PartitionName=gpu Nodes=g1,g2',
  ],
} as const
const routes = [
  '{ gpus_min = 1, queue = "gpu" }',
  '{ walltime_max = "5m", queue = "whole" }',
  '{ walltime_max = "10m", queue = "threads" }',
  '{ queue = "memory" }',
]
let federation: Federation
let cluster: SlurmCluster
const home = () => federation.site('home.example')

t.before(async (ctx) => {
  const missing = slurmMissing(options)
  const packages = 'slurm-wlm munge slurmdbd mariadb-server'
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${packages}`)
  cluster = await startSlurmCluster(ctx.tmp(), options)
  ctx.after(() => cluster.stop())
  const set = {
    'scheduler.conf': JSON.stringify(cluster.confPath),
    'scheduler.routes': `[${routes.join(', ')}]`,
    'credit.default_limit': '"1000000 cr"',
    'tariff.gpu_hour': '"36000 cr"',
    'price.slice.gpu_model': '"a100_1g.10gb"',
    'price.slice.gpu_hour': '"7200 cr"',
  }
  federation = await openFederation(ctx, {
    sites: [{ name: 'home.example' }, { name: 'host.example', scheduler: 'slurm', set }],
  })
})

async function run(work: Work): Promise<string> {
  const job = await submit(home(), {
    budgetCredits: 100_000,
    ...work,
    options: { place: 'remote', ...work.options },
  })
  assert.equal((await ended(home(), job)).state, 'done')
  return job
}

/** Waits until accounting has the end of this many jobs. */
async function sacct(partition: string, fields: string, jobs: number): Promise<string[][]> {
  return await eventually(async () => {
    const argv = ['sacct', '-nPX', '-S', 'now-1days', '-r', partition, '-o', `State,${fields}`]
    const rows = (await cluster.command(argv))
      .trim()
      .split('\n')
      .map((line) => line.split('|'))
    const isFinal = rows.every(([state]) => /^(COMPLETED|CANCELLED)/.test(state!))
    return isFinal && rows.length >= jobs ? rows.map((row) => row.slice(1)) : undefined
  })
}

t('[UNIT-2] quote shows the price of the whole node', async () => {
  const words = [
    'quote',
    '--sites',
    'remote',
    '--walltime',
    '100s',
    '--budget',
    '9999',
    '--',
    'true',
  ]
  const { out, err } = await gridnodeAs(home(), words, {
    user: 'ada',
    folder: federation.directory,
  })
  assert.ok(/\b400\b/.test(out) && out.includes('charges 4 cores for each task'), out + err)
})

t('[UNIT-3] the core time in the ledger is within 5% of that in sacct', async () => {
  const script = '#!/bin/sh\nsleep 80\n'
  const uneven = '#!/bin/sh\nsleep $((10 + GRIDNODE_TASK_ID % 4 * 25))\n'
  const jobs = await Promise.all([
    run({ script: uneven, tasks: '0-7' }),
    run({ script }),
    run({ script, tasks: '0-2', walltimeSeconds: 600 }),
    run({ script, cores: 3, walltimeSeconds: 600 }),
    run({ script, memoryMib: 4_096, walltimeSeconds: 900 }),
    run({ script, cores: 2, memoryMib: 3_000, walltimeSeconds: 900 }),
  ])
  await verifyLedgers(federation)
  const billed = (await entriesOf(home()))
    .filter(({ kind, body }) => kind === 'usage' && body['final'] === 1)
    .reduce((sum, { body }) => sum + Number(body['core_s']), 0)
  const rows = await sacct('whole,threads,memory', 'AllocCPUS,ElapsedRaw,Partition', 9)
  const allocated = rows.reduce((sum, [cpus, seconds]) => sum + Number(cpus) * Number(seconds), 0)
  const text = `billed ${billed} of ${allocated} core-seconds: ${rows.join(' ')}`
  assert.ok(Math.abs(billed - allocated) <= allocated / 20, text)
  assert.equal(rows.filter(([, , partition]) => partition === 'whole').length, 3, text)
  const spent = await Promise.all(jobs.map(async (job) => BigInt((await jobOf(home(), job)).spent)))
  assert.equal(
    spent.reduce((sum, one) => sum + one),
    BigInt(billed) * 1_000_000n,
  )
  const why = await gridnodeAs(home(), ['why', jobs[0]], {
    user: 'tester',
    folder: federation.directory,
  })
  assert.ok(why.out.includes('charges 4 cores for each group of 4 tasks'), why.out + why.err)
})

t('[PRICE-10] a slice is requested by name, and has its own price', async () => {
  const perSecond: bigint[] = []
  for (const model of ['a100', undefined, '1g.10gb']) {
    const requirements = model && { requirements: withGpuModel(undefined, model) }
    const job = await run({ script: '#!/bin/sh\nsleep 2\n', options: { gpus: 1, ...requirements } })
    await settled(federation)
    const usages = (await entriesOf(home())).filter(({ kind }) => kind === 'usage')
    const last = usages.reduce((a, b) => (a.index > b.index ? a : b))
    perSecond.push(BigInt((await jobOf(home(), job)).spent) / BigInt(Number(last.body['core_s'])))
  }
  assert.equal(perSecond, [11_000_000n, 11_000_000n, 3_000_000n])
  assert.equal((await sacct('gpu', 'NodeList', 3)).flat(), ['g2', 'g2', 'g1'])
})

t(
  'the steps of Slurm scripts that share a node run concurrently, and exec reaches its task',
  async (ctx) => {
    const [folder, marks] = [federation.directory, ctx.tmp()]
    const script = join(folder, 'steps.sh')
    const step = `touch ${marks}/$SLURM_ARRAY_TASK_ID.$SLURM_PROCID; until [ -e ${marks}/go ]; do sleep 1; done`
    const directives = '#SBATCH --array=0-1 --ntasks=2 --nodes=1 --time=5 --mem=100'
    writeFileSync(script, `#!/bin/sh\n${directives}\nsrun sh -c '${step}'\n`)
    const as = (...words: string[]) => gridnodeAs(home(), words, { user: 'ada', folder })
    const { out, err } = await as(
      'submit',
      '--json',
      '--sites',
      'remote',
      '--budget',
      '9999',
      script,
    )
    assert.ok(out !== '', err)
    const { job } = JSON.parse(out) as { job: string }
    await eventually(() => readdirSync(marks).length === 4, { what: 'all steps have started' })
    assert.equal(readdirSync(marks).toSorted(), ['0.0', '0.1', '1.0', '1.1'])
    assert.equal((await cluster.command(['squeue', '-hr', '-o', '%t'])).trim(), 'R')
    await eventually(async () => (await jobOf(home(), job)).tasks.running === 2)
    const inside = await as('exec', '--task', '1', job, '--', 'sh', '-c', 'echo $GRIDNODE_TASK_ID')
    assert.equal(inside.out, '1\n', inside.err)
    writeFileSync(join(marks, 'go'), '')
    assert.equal((await ended(home(), job)).state, 'done')
  },
)
