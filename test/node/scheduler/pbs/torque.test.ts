// Runs the common driver suite for Torque, with fake commands.

import { torqueDialect } from '../../../../node/scheduler/pbs/torque.ts'
import { fakeRig } from '../../../fakes/batch-commands/rig.ts'
import { torque } from '../../../fakes/pbs-commands/torque.ts'
import { overlappingSuite } from '../../../overlap.ts'
import { pointedAt } from '../../../real/pointed.ts'
import { driverSuite } from '../../../suites/driver.ts'

driverSuite(
  overlappingSuite('driver: torque', 3),
  (ctx) =>
    fakeRig(ctx, {
      dialect: (machine) => torque(machine, { operator: true }),
      schedulerDialect: (config) => torqueDialect({ ...config, operator: true }),
      query: 'qstat',
      machine: { nodes: [{ name: 'n1', cores: 4, memoryBytes: 4 * 2 ** 30 }] },
    }),
  { outages: true },
)

pointedAt('GRIDNODE_TEST_TORQUE', torqueDialect)
