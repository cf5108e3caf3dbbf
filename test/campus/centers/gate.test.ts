// Sends three cheap ordinary jobs from one Slurm center to the other, through overflow.

import { outcomeSuite } from './outcome-suite.ts'

outcomeSuite('centers: three ordinary jobs', 'normal', ['mpi', 'array-merge', 'sweep-shell'], {
  testedWays: ['overflow'],
  systems: 'machine',
})
