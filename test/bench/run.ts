// `npm run bench`: every benchmark, or those named. Prints ratios taken in one run; asserts
// nothing.

import { availableParallelism, cpus } from 'node:os'
import { join } from 'node:path'
import { buildProgram } from '../runner/build-program.ts'
import { printFigures, type Figure } from './results.ts'

const benches: Readonly<Record<string, () => Promise<Figure[]>>> = {
  ledger: async () => (await import('./ledger.ts')).ledgerFigures(),
  audit: async () => (await import('./audit.ts')).auditFigures(),
  'audit-memory': async () => (await import('./audit.ts')).auditMemoryFigures(),
  staging: async () => (await import('./staging.ts')).stagingFigures(),
  data: async () => (await import('./data.ts')).dataFigures(),
  submit: async () => (await import('./submit.ts')).submitFigures(),
  start: async () => (await import('./start.ts')).startFigures(),
  'image-slurm': async () => (await import('./image-slurm.ts')).imageSlurmFigures(),
  embedded: async () => (await import('./embedded.ts')).embeddedFigures(),
  crowd: async () => (await import('./crowd.ts')).crowdFigures(),
  arrays: async () => (await import('./arrays.ts')).arrayFigures(),
  console: async () => (await import('./console.ts')).consoleFigures(),
  image: async () => (await import('./image.ts')).imageFigures(),
  containers: async () => (await import('./containers.ts')).containerFigures(),
}

const named = process.argv.slice(2)
const unknown = named.filter((name) => !Object.hasOwn(benches, name))
if (unknown.length > 0) {
  console.error(
    `unknown benchmark ${unknown.join(', ')}; available: ${Object.keys(benches).join(', ')}`,
  )
  process.exit(2)
}
const cpu = cpus()[0]?.model ?? 'unknown'
console.log(`on ${availableParallelism()} cores, ${cpu}, Node ${process.version}`)
console.log('ratio: median of paired rounds (range); above 1 means that gridnode is faster\n')
// People run it in the form in which it is installed.
const root = join(import.meta.dirname, '../..')
Object.assign(process.env, await buildProgram(root, join(root, '.cache', `program-${process.pid}`)))
const figures: Figure[] = []
for (const name of named.length > 0 ? named : Object.keys(benches)) {
  figures.push(...(await benches[name]!()))
}
printFigures(figures)
