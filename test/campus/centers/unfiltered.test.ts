// Sends all ordinary jobs from a center whose users may modify their jobs.

import { allJobs } from './jobs.ts'
import { outcomeSuite } from './outcome-suite.ts'

outcomeSuite('centers: without a filter at the home', 'unfiltered', allJobs)
