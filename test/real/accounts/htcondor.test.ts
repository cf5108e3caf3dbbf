// Runs the common driver suite under a job account, on a real HTCondor.

import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'
import { openCluster, prepare } from '../htcondor-rig.ts'

withGuideAccounts()

let cluster: Awaited<ReturnType<typeof openCluster>> | undefined
const t = accountSuite('HTCondor', 'htcondor', async (ctx) => prepare(ctx, cluster), {
  outages: true,
})
t.before(async (ctx) => {
  cluster = await openCluster(ctx)
})
t.after.each(() => cluster?.clear())
