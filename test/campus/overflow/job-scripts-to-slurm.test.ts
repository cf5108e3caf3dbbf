// Forwards the researchers' job scripts to a cluster with another release of Slurm.

import { testJobScripts } from './job-script-suite.ts'

testJobScripts('campus: job scripts with overflow to Slurm', { south: { slurmPrefix: '/usr' } })
