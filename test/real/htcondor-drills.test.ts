// Runs the failure drills on a real HTCondor. As root, the file runs again as another user.

import { htcondorDriver } from '../../node/scheduler/htcondor/driver.ts'
import { suite, type Context } from '../harness.ts'
import { drillTests, idsComeAgain, type Drill } from './drills.ts'
import type { HtcondorCluster } from './htcondor-cluster.ts'
import { asOrdinaryUser, openCluster, prepare } from './htcondor-rig.ts'

function drillOn(
  ctx: Context,
  cluster: HtcondorCluster | undefined,
  extraLines: readonly string[] = [],
): Drill {
  const { bench, config } = prepare(ctx, cluster, { graceSeconds: 1, extraLines })
  return {
    bench,
    submitProgram: 'condor_submit',
    queryProgram: 'condor_q',
    tasksMany: 40,
    order: (submission) => ({ kind: 'htcondor', config, submission }),
    driver: (changes = {}) => htcondorDriver({ ...config, ...changes }),
    killScheduler: async () => await cluster?.stopSchedd(),
    startScheduler: async () => await cluster?.startSchedd(),
  }
}

asOrdinaryUser(import.meta.filename, () => {
  const t = suite('failure drills on a real HTCondor')
  let shared: HtcondorCluster | undefined
  t.before(async (ctx) => {
    shared = await openCluster(ctx, { cores: 32 })
  })
  drillTests(t, (ctx) => drillOn(ctx, shared))

  t('jobs are tracked correctly when job ids wrap around', async (ctx) => {
    const configuration = [
      'SCHEDD_CLUSTER_INITIAL_VALUE = 1001',
      'SCHEDD_CLUSTER_MAXIMUM_VALUE = 1004',
    ]
    const cluster = await openCluster(ctx, { configuration })
    // An id is free once its job has left the queue. After that, only the history has the job.
    await idsComeAgain(ctx, drillOn(ctx, cluster, ['leave_in_queue = False']))
  })
})
