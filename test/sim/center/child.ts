// Runs one scenario, and prints its results as JSON: `child.ts NAME OPTIONS_AS_JSON`.

import type { Measure } from './measure.ts'
import { cpuSeconds, type RunOptions } from './new-sites.ts'
import { scenarios } from './scenarios.ts'

const [name = '', options = ''] = process.argv.slice(2)
const measures: Measure[] = [
  ...(await scenarios[name]!.run(JSON.parse(options) as RunOptions)),
  { name: 'CPU time of the run', unit: 's', value: Math.round(cpuSeconds()) },
]
console.log(JSON.stringify(measures))
