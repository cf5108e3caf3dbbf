// Forwards the researchers' job scripts to a cluster with another release of Slurm.
// group: overflow-to-slurm

import { slurmGroup } from './groups.ts'
import { testJobScripts } from './job-script-suite.ts'

testJobScripts('campus: job scripts with overflow to Slurm', slurmGroup)
