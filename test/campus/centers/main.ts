// `npm run centers`: runs the ordinary jobs between the two centers, and prints their outcomes.
// Exits with 1 if one is wrong.

import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { receivedBytes } from '../../outside/campus/compared.ts'
import { apptainerPrefix } from '../../real/data/apptainer.ts'
import { installedNames } from '../installed-schedulers.ts'
import { withContext, writeCommands } from '../manual-use.ts'
import { systemChoices, variants } from './centers.ts'
import { allJobs } from './jobs.ts'
import { formatTable, openTrial, runnable, type Verdicts } from './outcomes.ts'
import { ways, waysOf, type Way } from './rounds.ts'

const usage = `usage: npm run centers -- [OPTION...] [JOB...]

  --way WAY           ${ways.join(' or ')} (default: all that the home has)
  --variant VARIANT   ${variants.join(', ')} (default: normal)
  --systems SYSTEMS   ${systemChoices.join(', ')} (default: published)
  --apptainer         the host has Apptainer instead of bubblewrap
  --north SCHEDULER   north runs ${installedNames.join(' or ')} instead of Slurm
  --north-slurm DIR   runs this Slurm of test/real/install-slurm at north
  --south-slurm DIR   the same at south
  --verbose           prints the diagnosis of every run, not only of wrong ones
  --keep DIR          keeps the centers open, with commands such as DIR/ada@north

jobs: ${allJobs.join(' ')}
`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    way: { type: 'string', multiple: true },
    variant: { type: 'string', default: 'normal' },
    systems: { type: 'string', default: 'published' },
    apptainer: { type: 'boolean' },
    north: { type: 'string' },
    'north-slurm': { type: 'string' },
    'south-slurm': { type: 'string' },
    verbose: { type: 'boolean' },
    keep: { type: 'string' },
    help: { type: 'boolean' },
  },
})

function oneOf<Name extends string>(names: readonly Name[], given: string): Name {
  const found = names.find((name) => name === given)
  if (found !== undefined) return found
  process.stderr.write(`expected one of ${names.join(', ')}, got ${given}\n`)
  process.exit(2)
}

const print = (text: string): boolean => process.stdout.write(text)
const variant = oneOf(variants, values.variant)
const northScheduler = values.north === undefined ? undefined : oneOf(installedNames, values.north)
const possibleWays = waysOf({ variant, northScheduler })
const selectedWays = values.way?.map((way) => oneOf(possibleWays, way)) ?? possibleWays
if (northScheduler) oneOf(['normal', 'exchanged'], variant)
const jobs = runnable(
  variant,
  positionals.length > 0 ? positionals.map((name) => oneOf(allJobs, name)) : allJobs,
)

if (values.help) print(usage)
else {
  await withContext(async (ctx) => {
    const { keep } = values
    const trial = await openTrial(ctx, {
      variant,
      jobs,
      systems: oneOf(systemChoices, values.systems),
      apptainer: values.apptainer ? apptainerPrefix(ctx) : undefined,
      northScheduler,
      northSlurm: values['north-slurm'],
      southSlurm: values['south-slurm'],
    })
    const { campus, home, host } = trial.centers
    if (keep !== undefined) await writeCommands(ctx, campus, keep)
    print(`${variant}: ${jobs.length} jobs from ${home.name} to ${host.name}\n\n`)
    const columns = new Map<Way, Verdicts>()
    for (const way of selectedWays) {
      const earlier = await receivedBytes(campus, host.id)
      columns.set(way, await trial.run(way, jobs))
      print(
        `${way}: the host received ${(await receivedBytes(campus, host.id)) - earlier} bytes\n\n`,
      )
      for (const [name, { outcome, diagnosis }] of columns.get(way)!) {
        if (outcome === 'wrong') process.exitCode = 1
        if (outcome === 'wrong' || values.verbose)
          print(`${name}, ${way}: ${outcome}\n${diagnosis}\n\n`)
      }
    }
    print(formatTable(columns))
    if (variant === 'refusing')
      print(`\nthe host refused ${trial.centers.refusals()} submissions\n`)
    if (keep === undefined) return
    print(`\ntry ${keep}/ada@${home.id} [COMMAND]; stop: kill ${process.pid}\n`)
    await once(ctx.signal, 'abort')
  })
}
