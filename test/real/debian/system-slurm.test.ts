// Repeats the tests of the Slurm driver with the machine's own Slurm. The other files use the Slurm
// that install-slurm unpacks.

import './use-system-slurm.ts'
import '../slurm-driver.test.ts'
import '../slurm-accounting.test.ts'
import '../slurm-drills.test.ts'
import '../slurm-packing.test.ts'
import '../slurm-processes.test.ts'
import '../slurm-reading.test.ts'
import '../slurm-routes.test.ts'
import '../slurm-setups.test.ts'
import '../rentals/slurm.test.ts'
import '../../e2e/slurm-limits.test.ts'
