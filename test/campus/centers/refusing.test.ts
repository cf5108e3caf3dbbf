// Offers all ordinary jobs to a host that bids for them, and then starts none.

import { allJobs } from './jobs.ts'
import { outcomeSuite } from './outcome-suite.ts'

outcomeSuite('centers: with a host that refuses', 'refusing', allJobs)
