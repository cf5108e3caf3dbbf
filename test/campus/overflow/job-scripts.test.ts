// Forwards a quarter of the researchers' job scripts to a site without a scheduler: those that use
// most of Slurm.
// group: overflow-jobs

import { jobsGroup } from './groups.ts'
import { testJobScripts } from './job-script-suite.ts'

testJobScripts('campus: job scripts with overflow', jobsGroup, [
  'modules',
  'srun-steps',
  'mpi-one-node',
  'mpi-two-nodes',
  'node-local',
  'requeue',
  'time-left',
])
