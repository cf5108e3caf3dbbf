// Checks that the driver reads the output of the machine's own Slurm, and runs tasks there.
// outside/system-slurm.ts repeats all tests of the driver with that version.

import './use-system-slurm.ts'
import '../slurm-reading.test.ts'
import { driverSuite } from '../../suites/driver.ts'
import { openCluster, prepare } from '../slurm-rig.ts'

driverSuite("driver: the machine's Slurm", async (ctx) => prepare(ctx, await openCluster(ctx)), {
  outages: false,
  except: /^(?!applies a control command|refuses a task)/,
})
