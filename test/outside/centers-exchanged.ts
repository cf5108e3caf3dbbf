// Sends the ordinary jobs in the other direction, to the center with accounting and prologs.
// time limit: 3600 s

import { allJobs } from '../campus/centers/jobs.ts'
import { outcomeSuite } from '../campus/centers/outcome-suite.ts'

outcomeSuite('centers: from south to north', 'exchanged', allJobs)
