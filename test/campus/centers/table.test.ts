// Sends all ordinary jobs from one Slurm center to the other through overflow. The effects of the batch
// commands, a submit filter and a refusing host do not depend on the program, so a few jobs test those.

import { allJobs } from './jobs.ts'
import { outcomeSuite } from './outcome-suite.ts'

outcomeSuite('centers: from north to south', 'normal', allJobs, {
  stages: [
    { way: 'overflow' },
    { way: 'batch', jobs: ['steps', 'sweep-fopen'] },
    {
      variant: 'unfiltered',
      way: 'batch',
      jobs: [
        'mpi',
        'array-merge',
        'unsorted-glob',
        'work-list',
        'driver',
        'preloaded',
        'licensed-needed',
        'node-scratch',
      ],
    },
    { variant: 'refusing', way: 'batch', jobs: ['steps', 'sweep-fopen'] },
    { variant: 'refusing', way: 'overflow', jobs: ['script-directory'] },
  ],
})
