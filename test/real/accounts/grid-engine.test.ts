// Runs the common driver suite under a job account, on a real Grid Engine.

import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'
import { openCluster, prepare } from '../grid-engine-rig.ts'

withGuideAccounts()

let cluster: Awaited<ReturnType<typeof openCluster>> | undefined
const t = accountSuite('Grid Engine', 'grid-engine', async (ctx) => prepare(ctx, cluster), {
  outages: true,
})
t.before(async (ctx) => {
  cluster = await openCluster(ctx)
})
t.after.each(() => cluster?.clear())
