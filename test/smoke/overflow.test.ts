// Sends three ordinary jobs from one Slurm center to the other through overflow; `mpi` uses srun.
// Each must run at the host, and leave the files and exit codes of plain Slurm.

import { outcomeSuite } from '../campus/centers/outcome-suite.ts'

outcomeSuite('overflow between two centers', 'normal', ['mpi', 'array-merge', 'sweep-shell'], {
  stages: [{ way: 'overflow' }],
  systems: 'machine',
})
