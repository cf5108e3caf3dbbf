// Sends all ordinary jobs from one Slurm center to the other.

import { allJobs } from './jobs.ts'
import { outcomeSuite } from './outcome-suite.ts'

outcomeSuite('centers: from north to south', 'normal', allJobs)
