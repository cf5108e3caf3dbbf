// Repeats the tests of the Slurm driver with the machine's own Slurm. The other files use the Slurm
// that install-slurm unpacks.
// time limit: 3600 s

import '../real/debian/use-system-slurm.ts'
import '../real/slurm-driver.test.ts'
import '../real/slurm-accounting.test.ts'
import '../real/slurm-drills.test.ts'
import '../real/slurm-packing.test.ts'
import '../real/slurm-processes.test.ts'
import '../real/slurm-reading.test.ts'
import '../real/slurm-routes.test.ts'
import '../real/slurm-setups.test.ts'
import '../real/rentals/slurm.test.ts'
import '../e2e/slurm-limits.test.ts'
