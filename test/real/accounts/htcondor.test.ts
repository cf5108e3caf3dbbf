// Runs the common driver suite under a job account, on a real HTCondor.

import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'
import { clusterSuite } from '../cluster-suite.ts'
import { openCluster, prepare } from '../htcondor-rig.ts'

withGuideAccounts()

const { t, borrow } = clusterSuite('HTCondor, under a job account', openCluster)
accountSuite(t, 'htcondor', async (ctx) => prepare(ctx, await borrow(ctx)), { outages: true })
