// `npm run bench`: runs all benchmarks, or the named ones. It prints ratios that are measured in
// one run, and asserts nothing.
//
//   --released   also run the end-to-end benchmarks with the latest released version

import { availableParallelism, cpus } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildProgram } from '../runner/build-program.ts'
import { benchContext } from './context.ts'
import { printFigures, seconds, type Figure } from './results.ts'

const benches: Readonly<Record<string, () => Promise<Figure[]>>> = {
  data: async () => (await import('./data.ts')).dataFigures(),
  start: async () => (await import('./start.ts')).startFigures(),
  history: async () => (await import('./history.ts')).historyFigures(),
  polling: async () => (await import('./polling.ts')).pollingFigures(),
  sizes: () => measure('sizes', 'current'),
  failover: async () => (await import('./failover.ts')).failoverFigures(),
  workflow: async () => (await import('./workflow.ts')).workflowFigures(),
  image: async () => (await import('./image.ts')).imageFigures(),
  'remote-status': () => measure('remote-status', 'current'),
  environment: () => measure('environment', 'current'),
  'changed-environment': () => measure('changed-environment', 'current'),
  modules: () => measure('modules', 'current'),
  'large-inputs': () => measure('large-inputs', 'current'),
  'copy-back': () => measure('copy-back', 'current'),
  'small-inputs': () => measure('small-inputs', 'current'),
  'files-on-use': () => measure('files-on-use', 'current'),
  recording: async () => (await import('./recording.ts')).recordingFigures(),
  'at-home': () => measure('at-home', 'current'),
  overflow: async () => [
    ...(await measure('overflow-busy', 'current')),
    ...(await measure('overflow', 'current')),
  ],
  containers: async () => (await import('./containers.ts')).containerFigures(),
  center: async () => (await import('../sim/center/compare.ts')).scenarioFigures(['center']),
  queue: async () => {
    const { queueScenarios } = await import('../sim/center/scenarios.ts')
    return (await import('../sim/center/compare.ts')).scenarioFigures(queueScenarios)
  },
}

/** The end-to-end benchmarks, which work with any version. Each is `federation/NAME.ts`. */
const endToEnd = [
  'transfers',
  'round-trips',
  'tasks',
  'stream',
  'many-sites',
  'slurm-array',
  'slurm-jobs',
  'cost',
  'forward',
  'relays',
  'verify',
]

const { values, positionals: named } = parseArgs({
  options: { released: { type: 'boolean', default: false } },
  allowPositionals: true,
})
const available = [...endToEnd, ...Object.keys(benches)]
const unknown = named.filter((name) => !available.includes(name))
if (unknown.length > 0) {
  console.error(`unknown benchmark ${unknown.join(', ')}; available: ${available.join(', ')}`)
  process.exit(2)
}
const cpu = cpus()[0]?.model ?? 'unknown'
console.log(`on ${availableParallelism()} cores, ${cpu}, Node ${process.version}`)
console.log('ratio: median of paired rounds (range); above 1 means that gridnode is faster\n')
// Users run the compiled program.
const root = join(import.meta.dirname, '../..')
Object.assign(process.env, await buildProgram(root, join(root, '.cache', `program-${process.pid}`)))
for (const name of named.length > 0 ? named : available) {
  console.log(`== ${name}`)
  try {
    const duration = await seconds(async () => {
      const figures = await figuresOf(name)
      if (figures.length > 0) printFigures(figures)
    })
    console.log(`(${duration.toFixed(0)} s)\n`)
  } catch (error) {
    // A run can take hours, so one failure must not discard the other results.
    console.error(`${name} failed:`, error)
    process.exitCode = 1
  }
}

async function figuresOf(name: string): Promise<Figure[]> {
  if (!endToEnd.includes(name)) return benches[name]!()
  const current = await measure(name, 'current')
  return values.released ? [...current, ...(await measure(name, 'released'))] : current
}

async function measure(name: string, version: 'current' | 'released'): Promise<Figure[]> {
  const { currentProgram, latestRelease, releasedProgram } = await import('./programs.ts')
  const bench = (await import(`./federation/${name}.ts`)) as {
    figures(ctx: ReturnType<typeof benchContext>, program: string): Promise<Figure[]>
  }
  const ctx = benchContext()
  try {
    if (version === 'current') return await bench.figures(ctx, currentProgram)
    const measured = await bench.figures(ctx, await releasedProgram(ctx))
    return measured.map((figure) => ({ ...figure, name: `${latestRelease}: ${figure.name}` }))
  } finally {
    await ctx.end()
  }
}
