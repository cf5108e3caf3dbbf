// Stores the location of the home's scheduler for each site that lacks it. Version 0.5.0 has stored
// the environment only in the plan of a job that may leave, and a placeholder outlasts its plan.

import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { serialize } from 'node:v8'
import { stateDirectory } from '../base/state-directory.ts'
import { sitePrefixLength } from '../base/state-table.ts'
import { locationOf, type Place } from '../jobs/native/scheduler-location.ts'
import { namesIn, readTable, replace, type Step } from './step.ts'

const table = 'native-scheduler'

export const schedulerLocations: Step = {
  format: 1,
  changes(terminal) {
    const entryOf = (job: string): string => `${job.slice(0, sitePrefixLength)}last`
    const located = new Set(namesIn(terminal, table))
    const jobs = namesIn(terminal, 'native').filter((job) => !located.has(entryOf(job)))
    const plans = new Map<string, Place>()
    for (const { name, value } of readTable<{ readonly plan?: Place }>(terminal, 'native', jobs)) {
      if (value.plan) plans.getOrInsert(entryOf(name), value.plan)
    }
    return Array.from(plans, ([entry, plan]) => ({
      paths: [],
      apply() {
        const path = join(stateDirectory(terminal), table, entry)
        mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
        replace(terminal, path, serialize(locationOf(plan)))
      },
    }))
  },
}
