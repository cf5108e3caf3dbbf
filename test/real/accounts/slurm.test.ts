// Runs the common driver suite under a job account, on a real Slurm.

import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'
import { clusterSuite } from '../cluster-suite.ts'
import { openCluster, prepare } from '../slurm-rig.ts'

withGuideAccounts()

const { t, borrow } = clusterSuite('Slurm, under a job account', openCluster)
accountSuite(t, 'slurm', async (ctx) => prepare(ctx, await borrow(ctx)), { outages: true })
