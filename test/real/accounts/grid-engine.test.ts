// Runs the common driver suite under a job account, on a real Grid Engine.

import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'
import { clusterSuite } from '../cluster-suite.ts'
import { openCluster, prepare } from '../grid-engine-rig.ts'

withGuideAccounts()

const { t, borrow } = clusterSuite('Grid Engine, under a job account', openCluster)
accountSuite(t, 'grid-engine', async (ctx) => prepare(ctx, await borrow(ctx)), { outages: true })
