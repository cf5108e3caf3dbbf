// Runs the common driver suite for LSF, with fake commands.
// tier: full

import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import { fakeRig } from '../../../fakes/batch-commands/rig.ts'
import { lsf } from '../../../fakes/lsf-commands/lsf.ts'
import type { Context } from '../../../harness.ts'
import { pointedAt } from '../../../real/pointed.ts'
import { driverSuite } from '../../../suites/driver.ts'

const rigOf = (ctx: Context) =>
  fakeRig(ctx, {
    dialect: lsf,
    schedulerDialect: lsfDialect,
    query: 'bjobs',
    machine: { nodes: [{ name: 'n1', cores: 4, memoryBytes: 4 * 2 ** 30 }] },
  })

driverSuite('driver: lsf', rigOf, { outages: true })

pointedAt('GRIDNODE_TEST_LSF', lsfDialect)
