// Runs tasks in an image on a real Slurm cluster, and cancels them with scancel.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { slurmDriver } from '../../node/scheduler/slurm/driver.ts'
import { assert, suite, type Context } from '../harness.ts'
import { busyboxImage, checkImageTask, nobody, submitScript, usesProgram } from '../suites/image.ts'
import { slurmBin, type SlurmCluster } from './slurm-cluster.ts'
import { openCluster } from './slurm-rig.ts'

const t = suite('container images on Slurm')
let cluster: SlurmCluster | undefined
t.before(async (ctx) => {
  cluster = await openCluster(ctx)
})
t.after.each(() => cluster?.clear())

async function openDriver(ctx: Context) {
  const { confPath } = cluster!
  const config = {
    stateDirectory: ctx.tmp(),
    binDirectory: slurmBin,
    environment: { SLURM_CONF: confPath },
  }
  const driver = slurmDriver({ ...config, graceSeconds: 300, bubblewrap: true })
  await driver.start()
  ctx.after(() => driver.stop())
  return driver
}

function scancel(jobId: string): void {
  const env = { SLURM_CONF: cluster!.confPath }
  assert.equal(spawnSync(join(slurmBin, 'scancel'), [jobId], { env }).status, 0)
}

t('a task runs in an image with bubblewrap', async (ctx) => {
  await checkImageTask(
    ctx,
    await openDriver(ctx),
    { image: busyboxImage(ctx, 'bubblewrap') },
    scancel,
  )
})

t(
  'a task runs in an image with bubblewrap, under a job account and at the submission path',
  async (ctx) => {
    const more = {
      image: busyboxImage(ctx, 'bubblewrap'),
      account: nobody,
      seenAt: '/home/ada/run',
    }
    await checkImageTask(ctx, await openDriver(ctx), more, scancel)
  },
)

t('a task runs in an image with Apptainer, under a job account', async (ctx) => {
  usesProgram(ctx, 'apptainer')
  const more = { image: busyboxImage(ctx, 'apptainer'), account: nobody }
  await checkImageTask(ctx, await openDriver(ctx), more, scancel)
})

t('linked input files are read-only for a task that runs at the submission path', async (ctx) => {
  const script = 'cat input; (: >>input) 2>/dev/null || echo protected'
  const task = await submitScript(ctx, await openDriver(ctx), script, { seenAt: '/home/ada/run' })
  await task.ended()
  assert.equal(task.output(), 'data\nprotected\n')
})
