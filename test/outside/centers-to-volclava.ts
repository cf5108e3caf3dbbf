// Sends all ordinary jobs from Slurm to volclava. It needs GRIDNODE_TEST_VOLCLAVA_PREFIX.
// time limit: 3600 s

import { allJobs } from '../campus/centers/jobs.ts'
import { outcomeSuite } from '../campus/centers/outcome-suite.ts'

outcomeSuite('centers: from Slurm to volclava', 'exchanged', allJobs, {
  northScheduler: 'volclava',
})
