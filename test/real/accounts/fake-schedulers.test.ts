// Runs the common driver suite under a job account, with the fake commands of the schedulers that
// CI cannot install.

import { lsfDialect } from '../../../node/scheduler/lsf/driver.ts'
import { pbsDialect } from '../../../node/scheduler/pbs/driver.ts'
import { torqueDialect } from '../../../node/scheduler/pbs/torque.ts'
import type { FakeMachine } from '../../fakes/batch-commands/machine.ts'
import { fakeRig } from '../../fakes/batch-commands/rig.ts'
import { lsf } from '../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../fakes/pbs-commands/openpbs.ts'
import { torque } from '../../fakes/pbs-commands/torque.ts'
import { overlappingSuite } from '../../overlap.ts'
import { accountSuite } from '../../suites/accounts/account-suite.ts'
import type { BatchKind } from '../../suites/accounts/driver-process.ts'
import { withGuideAccounts } from '../../suites/accounts/guide-accounts.ts'

withGuideAccounts()

const machine = { nodes: [{ name: 'n1', cores: 4, memoryBytes: 4 * 2 ** 30 }] }
const fakes = {
  pbs: {
    dialect: (one: FakeMachine) => openPbs(one, { history: true, operator: true }),
    schedulerDialect: pbsDialect,
    query: 'qstat',
    holdsOnlyWhole: true,
  },
  torque: {
    dialect: (one: FakeMachine) => torque(one, { operator: false }),
    schedulerDialect: torqueDialect,
    query: 'qstat',
  },
  lsf: { dialect: lsf, schedulerDialect: lsfDialect, query: 'bjobs' },
} as const

for (const [kind, fake] of Object.entries(fakes)) {
  accountSuite(
    overlappingSuite(`fake ${kind}, under a job account`, 3),
    kind as BatchKind,
    async (ctx) => {
      const rig = await fakeRig(ctx, { ...fake, machine })
      return { ...rig, config: { ...rig.config, operator: kind === 'pbs' } }
    },
    { outages: true },
  )
}
