// The command line of the soak test. See `usage`.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildProgram } from '../runner/build-program.ts'
import { drawSeed } from '../seed.ts'
import { allCampaigns, type Campaign } from './campaigns.ts'
import { soak } from './soak.ts'

const root = join(import.meta.dirname, '../..')
const minutesDefault = 10
const minutesMost = 10_080
/** Campaigns count up from their seed. */
const seedMost = 900_000_000

const usage = (campaigns: readonly Campaign[]): string => `npm run soak -- [OPTIONS]

Looks for faults that no test has met: random campaigns with new seeds, one after the other.
Each failure is printed with one command that repeats it.

  --minutes N    how long all of them take together; ${minutesDefault} when left out
  --only NAME    only this campaign; several are split at commas
  --seed S       the first seed, 0 to ${seedMost}; drawn and printed when left out
  --help         this text

${campaigns.map(({ name, what }) => `  ${name.padEnd(15)}${what}`).join('\n')}
`

interface Wanted {
  readonly campaigns: readonly Campaign[]
  readonly minutes: number
  readonly seed: number
}

/** @throws an error for the user if the arguments are invalid */
function wantedOf(args: readonly string[], all: readonly Campaign[]): Wanted | 'help' {
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: { type: 'string' },
      only: { type: 'string' },
      seed: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help === true) return 'help'
  const names = values.only?.split(',') ?? all.map(({ name }) => name)
  const unknown = names.find((name) => !all.some((one) => one.name === name))
  if (unknown !== undefined) {
    throw new Error(
      `no campaign is called '${unknown}'; there are: ${all.map(({ name }) => name).join(', ')}`,
    )
  }
  const minutes = numberOf('--minutes', values.minutes, minutesMost) ?? minutesDefault
  if (minutes === 0) throw new Error('--minutes must be more than 0')
  const seed = numberOf('--seed', values.seed, seedMost) ?? drawSeed()
  if (!Number.isInteger(seed)) throw new Error(`--seed takes a whole number, not '${values.seed}'`)
  return { campaigns: all.filter(({ name }) => names.includes(name)), minutes, seed }
}

function numberOf(option: string, text: string | undefined, most: number): number | undefined {
  if (text === undefined) return undefined
  if (/^\d{1,9}(\.\d{1,3})?$/.test(text) && Number(text) <= most) return Number(text)
  throw new Error(`${option} takes a number from 0 to ${most}, not '${text}'`)
}

async function main(all: readonly Campaign[], wanted: Wanted): Promise<void> {
  const { campaigns, minutes, seed } = wanted
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => stop.abort())
  }
  const only =
    campaigns.length < all.length ? ` --only ${campaigns.map(({ name }) => name).join(',')}` : ''
  console.log(
    `seed ${seed}; all of it again:\n  ` +
      `npm run soak -- --minutes ${minutes} --seed ${seed}${only}`,
  )
  const cache = join(root, '.cache')
  mkdirSync(cache, { recursive: true })
  const failures = await soak(campaigns, {
    root,
    seed,
    seconds: minutes * 60,
    say: (line) => console.log(line),
    signal: stop.signal,
    env: await buildProgram(root, join(cache, `program-${process.pid}`)),
  })
  if (failures.length > 0) console.log('\nWhat failed, again:')
  for (const { command } of failures) console.log(`  ${command}`)
  console.log(`\n${failures.length} failed${stop.signal.aborted ? ', stopped before the end' : ''}`)
  process.exitCode = failures.length > 0 || stop.signal.aborted ? 1 : 0
}

const all = allCampaigns(root)
let wanted: Wanted | 'help' | undefined
try {
  wanted = wantedOf(process.argv.slice(2), all)
} catch (error) {
  console.error(`${error instanceof Error ? error.message : String(error)}\n\n${usage(all)}`)
  process.exitCode = 2
}
if (wanted === 'help') console.log(usage(all))
else if (wanted) await main(all, wanted)
