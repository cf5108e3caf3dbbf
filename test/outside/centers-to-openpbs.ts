// Sends all ordinary jobs from Slurm to OpenPBS. It needs GRIDNODE_TEST_OPENPBS_PREFIX.
// time limit: 3600 s

import { allJobs } from '../campus/centers/jobs.ts'
import { outcomeSuite } from '../campus/centers/outcome-suite.ts'

outcomeSuite('centers: from Slurm to OpenPBS', 'exchanged', allJobs, { northScheduler: 'openpbs' })
