// `npm run scenarios -- forecast FILE FILE…`: reads the options and the exports, and prints the forecast.

import { readFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { plural } from '../../../../protocol/base/units.ts'
import { forecast, forecastText, type Cluster } from './forecast.ts'
import { InputError, quoted } from './input-error.ts'
import { omittedText, parseExport } from './sacct-export.ts'
import { decodeExport } from './sacct-table.ts'
import type { DateOrder } from './sacct-values.ts'

const usage = `usage: npm run scenarios -- forecast [OPTION…] FILE FILE…

Each file has the output of sacct for one cluster; see docs/admin/forecast.md.

  --share PERCENT   the share of jobs that may leave (default: 10)
  --cores N,N…      the size of each cluster (default: the most cores in use at once)
  --seed N          selects the jobs that may leave (default: 1)
  --dates ORDER     day-first or month-first, for dates such as 01/02/2027`

/** Returns the exit code. */
export function forecastCommand(args: readonly string[]): number {
  try {
    // npm runs its scripts in the checkout.
    const text = runForecast(args, process.env['INIT_CWD'] ?? '.', (line) => console.error(line))
    process.stdout.write(text)
    return 0
  } catch (error) {
    if (!(error instanceof InputError)) throw error
    console.error(`forecast: ${error.message}`)
    return 2
  }
}

/** @throws InputError */
export function runForecast(
  args: readonly string[],
  directory: string,
  note: (line: string) => void,
): string {
  const { values, positionals: paths } = parseOptions(args)
  if (values.help) return `${usage}\n`
  if (paths.length < 2) throw new InputError(`expected at least two files\n${usage}`)
  const { share = '10', seed = '1', dates } = values
  const percent = Number(share.replace(/%$/, ''))
  const cores = values.cores?.split(',').map(Number)
  const isCount = (value: number): boolean => Number.isSafeInteger(value) && value > 0
  const check = (option: keyof typeof values, isValid: boolean, expected: string): void => {
    if (!isValid)
      throw new InputError(
        `--${option}: expected ${expected}, got ${quoted(String(values[option]))}`,
      )
  }
  check('share', percent >= 1 && percent <= 100, 'a percentage from 1 to 100')
  check('seed', isCount(Number(seed)), 'a positive integer')
  check(
    'cores',
    !cores || (cores.length === paths.length && cores.every(isCount)),
    `${paths.length} numbers of cores, one for each file`,
  )
  check(
    'dates',
    [undefined, 'day-first', 'month-first'].includes(dates),
    'day-first or month-first',
  )
  const names = paths.map((path) => basename(path).replace(/(?<=.)(\.[a-z]{3,5})?(\.gz)?$/i, ''))
  const clusters = paths.map((path, at): Cluster => {
    try {
      const text = decodeExport(readInput(resolve(directory, path)))
      const { runs, omitted } = parseExport(text, dates as DateOrder | undefined)
      note(`${path}: ${plural(runs.length, 'job')}${omittedText(omitted)}`)
      return {
        name: new Set(names).size < names.length ? path : names[at]!,
        runs,
        cores: cores?.[at],
      }
    } catch (cause) {
      throw cause instanceof InputError
        ? new InputError(`${path}: ${cause.message}`, { cause })
        : cause
    }
  })
  const all = forecast(clusters, { sharePermille: Math.round(10 * percent), seed: Number(seed) })
  const heading = `Forecast if ${percent}% of the jobs may leave, and none returns.\n`
  return [heading, ...all.map(forecastText)].join('\n')
}

function parseOptions(args: readonly string[]) {
  const text = { type: 'string' } as const
  const help = { type: 'boolean', short: 'h' } as const
  const options = { share: text, cores: text, seed: text, dates: text, help }
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true })
  } catch (cause) {
    throw new InputError(`${(cause as Error).message}\n${usage}`, { cause })
  }
}

function readInput(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (cause) {
    throw new InputError(`cannot read it: ${(cause as Error).message}`, { cause })
  }
}
