// Runs the common driver suite under a job account, on a real Slurm.

import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'
import { openCluster, prepare } from '../slurm-rig.ts'

withGuideAccounts()

let cluster: Awaited<ReturnType<typeof openCluster>> | undefined
const t = accountSuite('Slurm', 'slurm', async (ctx) => prepare(ctx, cluster), { outages: true })
t.before(async (ctx) => {
  cluster = await openCluster(ctx)
})
t.after.each(() => cluster?.clear())
