// Runs the failure drills on a real Slurm, and tests how it handles a task that uses too much
// memory.

import { join } from 'node:path'
import { slurmDriver, type SlurmConfig } from '../../node/scheduler/slurm/driver.ts'
import { assert, suite, type Context } from '../harness.ts'
import { openBench } from './batch-rig.ts'
import {
  allEnded,
  drillTests,
  idsComeAgain,
  never,
  started,
  submissionOf,
  type Drill,
} from './drills.ts'
import { slurmBin, type SlurmCluster } from './slurm-cluster.ts'
import { openCluster } from './slurm-rig.ts'

function drillOn(
  ctx: Context,
  cluster: SlurmCluster | undefined,
  changes: Partial<SlurmConfig> = {},
): Drill {
  assert.ok(cluster)
  const programs = ['sbatch', 'squeue', 'scancel', 'sinfo', 'scontrol']
  const bench = openBench(ctx.tmp(), slurmBin, programs)
  const config: SlurmConfig = {
    stateDirectory: join(bench.root, 'state'),
    binDirectory: bench.binDirectory,
    environment: { SLURM_CONF: cluster.confPath },
    graceSeconds: 1,
    worklifeSeconds: 60,
    ...changes,
  }
  return {
    bench,
    submitProgram: 'sbatch',
    queryProgram: 'squeue',
    tasksMany: 200,
    order: (submission) => ({ kind: 'slurm', config, submission }),
    driver: (more = {}) => slurmDriver({ ...config, ...more }),
    killScheduler: () => cluster.stopController(),
    startScheduler: () => cluster.startController(),
  }
}

const t = suite('Slurm failure drills')
let shared: SlurmCluster | undefined
t.before(async (ctx) => {
  shared = await openCluster(ctx, { nodes: [{ name: 'n1', cpus: 32 }] })
})
drillTests(t, (ctx) => drillOn(ctx, shared))

const own = suite('failure drills on dedicated Slurm clusters')

own('jobs are tracked correctly when job ids wrap around', async (ctx) => {
  const cluster = await openCluster(ctx, {
    minJobAgeSeconds: 2,
    configuration: ['FirstJobId=1001', 'MaxJobId=1004'],
  })
  await idsComeAgain(ctx, drillOn(ctx, cluster))
})

own('Slurm terminates a task that exceeds its requested memory', async (ctx) => {
  const cluster = await openCluster(ctx, {
    configuration: [
      'JobAcctGatherType=jobacct_gather/linux',
      'JobAcctGatherFrequency=task=1',
      'JobAcctGatherParams=OverMemoryKill',
      'SelectTypeParameters=CR_CPU_Memory',
    ],
  })
  const drill = drillOn(ctx, cluster, { memoryEnforced: true })
  const driver = await started(ctx, drill.driver())
  const hungry = submissionOf(drill, "x=$(head -c 99000000 /dev/zero | tr '\\0' a); sleep 8000")
  const { resources } = hungry
  const small = { ...hungry, resources: { ...resources, memoryBytesPerTask: 32 * 2 ** 20 } }
  assert.accepted(await driver.submit(small, never))
  const [ended] = await allEnded(driver, small.tag)
  assert.equal([ended?.how, ended?.exitCode], ['memory', 137])
})
