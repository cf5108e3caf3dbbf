// Sends the ordinary jobs in the other direction, to the center with accounting and prologs.

import { allJobs } from './jobs.ts'
import { outcomeSuite } from './outcome-suite.ts'

outcomeSuite('centers: from south to north', 'exchanged', allJobs)
