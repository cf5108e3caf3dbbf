// Tests routes, and the limits of partitions, QOS and associations, with a daemon and a real Slurm.

import { userInfo } from 'node:os'
import { detectSchedulers } from '../../node/site/detect-scheduler.ts'
import type { OfferRow } from '../../protocol/api/jobs.ts'
import { ended, openFederation, whyOf, type Federation } from '../e2e/federation.ts'
import { submit, type Work } from '../e2e/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { slurmBin, type SlurmCluster } from './slurm-cluster.ts'
import { openCluster } from './slurm-rig.ts'

const t = suite('routes on Slurm')
let federation: Federation
let cluster: SlurmCluster

const routes = [
  '{ gpus_min = 1, queue = "gpu", memory = "gpu", cores_per_gpu = 2 }',
  '{ queue = "mpi", memory = "none" }',
  '{ queue = "main", qos = "normal", memory = "core" }',
  '{ queue = "main", qos = "long", account = "slow", constraint = "old" }',
]

t.before(async (ctx) => {
  cluster = await openCluster(ctx, {
    accounting: true,
    nodes: [
      { name: 'n1', cpus: 4, features: 'old' },
      { name: 'g1', cpus: 4, gpus: 2 },
    ],
    configuration: [
      'AccountingStorageEnforce=associations,limits,qos',
      'AccountingStorageTRES=gres/gpu',
    ],
    partitions: [
      'PartitionName=mpi Nodes=n1,g1 MinNodes=2 MaxTime=60',
      'PartitionName=gpu Nodes=g1 MaxTime=60',
    ],
  })
  const { username } = userInfo()
  for (const line of [
    'modify qos normal set MaxWall=2:00:00 Flags=DenyOnLimit',
    'add qos long MaxTRES=cpu=2',
    'add qos gpu MinTRES=gres/gpu=1,cpu=2 Flags=DenyOnLimit',
    'add account slow MaxWall=12:00:00 QOS=long DefaultQOS=long',
    `add user ${username} account=slow`,
    'add account grid',
    `add user ${username} account=grid`,
  ]) {
    await cluster.command(['sacctmgr', '-i', ...line.split(' ')])
  }
  await cluster.command(['scontrol', 'update', 'partitionname=gpu', 'qos=gpu'])
  const set = {
    'scheduler.conf': JSON.stringify(cluster.confPath),
    'scheduler.arguments': '["--account=grid"]',
  }
  federation = await openFederation(ctx, {
    sites: [
      {
        name: 'r.example',
        scheduler: 'slurm',
        set: { ...set, 'scheduler.routes': `[${routes.join(', ')}]` },
      },
      {
        name: 'p.example',
        scheduler: 'slurm',
        set: { ...set, 'scheduler.partition': '"main,mpi,gpu"' },
      },
    ],
  })
})

function submitAt(name: string, { options, ...work }: Partial<Work>): Promise<string> {
  return submit(federation.site(name), {
    script: '#!/bin/sh\ntrue\n',
    ...work,
    options: { place: 'home', ...options },
  })
}

/** Runs a job, and returns the options of the Slurm job with its time limit. */
async function optionsAt(
  name: string,
  walltimeSeconds: number,
  work: Partial<Work> = {},
): Promise<string> {
  const job = await submitAt(name, { ...work, walltimeSeconds })
  assert.equal((await ended(federation.site(name), job)).state, 'done')
  const limit = `TimeLimit=${new Date(walltimeSeconds * 1_000).toISOString().slice(11, 19)}`
  const jobs = await cluster.command(['scontrol', '-o', 'show', 'job'])
  const fields =
    /(?<= (?:Account|QOS|Partition|Features)=)\w+|(?<= )(?:MinMemory(?:CPU|Node)=[1-9]\w*|MemPerTres=\S+)/g
  return jobs
    .split('\n')
    .find((one) => one.includes(limit))!
    .match(fields)!
    .join(' ')
}

t('[SELECT-1] each job takes the first route that its limits allow', async () => {
  const cases = [
    [300, { cores: 2 }, 'grid normal main MinMemoryCPU=32M'],
    [3 * 3_600, {}, 'slow long main MinMemoryNode=64M old'],
    [360, { options: { nodes: 2 } }, 'grid normal mpi'],
    [420, { options: { gpus: 2 } }, 'grid normal gpu MemPerTres=gres.gpu:32'],
  ] as const
  const outputs = await Promise.all(
    cases.map(([seconds, work]) => optionsAt('r.example', seconds, work)),
  )
  for (const [at, [, , expected]] of cases.entries())
    assert.match(outputs[at]!, new RegExp(`^${expected}$`))
})

t(
  '[SELECT-3] the offer has the limits of the association, and a job beyond its QOS gets no bid',
  async () => {
    const site = federation.site('r.example')
    const offers = await site.client.get<OfferRow[]>('/v1/offers')
    const limits = offers.map((row) => [row.site, row.walltimeSecondsMax])
    assert.equal(Object.fromEntries(limits), { 'r.example': 12 * 3_600, 'p.example': 2 * 3_600 })
    const job = await submitAt('r.example', { cores: 4, walltimeSeconds: 3 * 3_600 })
    await eventually(async () =>
      /limit for 4 cores .* is 2h|QOS long allows at most 2 cores/.test(
        JSON.stringify(await whyOf(site, job)),
      ),
    )
    assert.equal(await cluster.command(['squeue', '-h', '-t', 'pending']), '')
  },
)

t(
  '[SELECT-3] without routes, an array at the limit of its QOS avoids partitions with a minimum size',
  async () => {
    const [site, work] = [
      federation.site('p.example'),
      { tasks: '1-3', walltimeSeconds: 2 * 3_600 },
    ]
    const { state, tasks } = await ended(site, await submitAt('p.example', work))
    assert.equal([state, tasks.done], ['done', 3])
    assert.match(await optionsAt('p.example', 480), /^grid normal main /)
    assert.ok(!/QOSM|rejected/.test(site.log()))
  },
)

t('init drafts a route for each partition and QOS that extends the default one', async () => {
  await cluster.command(['scontrol', 'update', 'partitionname=main', 'nodes=n1'])
  await cluster.command(['scontrol', 'update', 'partitionname=mpi', 'allowgroups=root'])
  const { found } = await detectSchedulers({ ...cluster.env, PATH: slurmBin }, 'slurm', {
    draftsRoutes: true,
  })
  const drafted = [
    '{ queue = "main", qos = "normal" }',
    '{ queue = "main", qos = "long" }',
    '{ gpus_min = 1, queue = "gpu", qos = "normal" }',
  ]
  assert.equal(found[0]!.keys['routes'], `[${drafted.join(', ')}]`)
})
