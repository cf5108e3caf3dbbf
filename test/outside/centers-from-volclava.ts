// Sends all ordinary jobs from volclava to Slurm. It needs GRIDNODE_TEST_VOLCLAVA_PREFIX.
// time limit: 3600 s

import { allJobs } from '../campus/centers/jobs.ts'
import { outcomeSuite } from '../campus/centers/outcome-suite.ts'

outcomeSuite('centers: from volclava to Slurm', 'normal', allJobs, { northScheduler: 'volclava' })
