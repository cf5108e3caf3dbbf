// Runs the common driver suite with the fake commands of volclava. Those of IBM's product run it under
// a job account, in test/real/accounts/fake-schedulers.test.ts.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import { fakeRig } from '../../../fakes/batch-commands/rig.ts'
import { lsf } from '../../../fakes/lsf-commands/lsf.ts'
import type { Context } from '../../../harness.ts'
import { overlappingSuite } from '../../../overlap.ts'
import { pointedAt } from '../../../real/pointed.ts'
import { driverSuite } from '../../../suites/driver.ts'

async function rigOf(ctx: Context) {
  const environment = { LSF_ENVDIR: ctx.tmp() }
  writeFileSync(join(environment.LSF_ENVDIR, 'lsf.conf'), '')
  return await fakeRig(ctx, {
    dialect: (machine) => lsf(machine, { isVolclava: true }),
    schedulerDialect(config) {
      const dialect = lsfDialect(config)
      return { ...dialect, environment: { ...dialect.environment, ...environment } }
    },
    query: 'bjobs',
    machine: { nodes: [{ name: 'n1', cores: 4, memoryBytes: 4 * 2 ** 30 }] },
  })
}

driverSuite(overlappingSuite('driver: lsf', 3), rigOf, { outages: true })

pointedAt('GRIDNODE_TEST_LSF', lsfDialect)
