// Generates the config file that init writes. Every key appears with its description. Defaults are
// commented out, so that an upgrade can change a default that the administrator did not set.

import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { Problem } from '../system/failure.ts'
import { configFileName } from './config.ts'
import type { Machine } from './fields.ts'
import { configKeys, kindsText, wrapped, type ConfigKey } from './reference.ts'
import { machineTimeZone } from './time-zone.ts'

export interface InitialConfig {
  readonly site: string
  readonly listen: readonly string[]
  readonly scheduler: SchedulerKind
  /** For the embedded executor. The defaults are all cores and three quarters of the memory. */
  readonly cores?: number
  readonly memoryBytes?: number
  /** Additional keys with TOML values, such as `{ 'market.window': '"200ms"' }`. */
  readonly set?: Readonly<Record<string, string>>
}

export function configText(initial: InitialConfig, machine: Machine): string {
  const cores = initial.cores ?? machine.cores
  const memory = `${Math.floor((initial.memoryBytes ?? machine.memoryBytes) / 2 ** 20)}MiB`
  const chosen = new Map([
    ['site.name', JSON.stringify(initial.site)],
    ['network.listen', `[${initial.listen.map((one) => JSON.stringify(one)).join(', ')}]`],
    ['scheduler.kind', JSON.stringify(initial.scheduler)],
    ['accounts.shared', 'false'],
    ['data.from', '["public"]'],
    ['credit.default_limit', '"10000 cr"'],
    ['site.time_zone', JSON.stringify(machineTimeZone())],
    ['site.fair_share', 'true'],
    ['limits.default_budget', '"5000 cr"'],
  ])
  if (initial.scheduler === 'embedded') {
    chosen
      .set('scheduler.cores', String(cores))
      .set('scheduler.memory', JSON.stringify(memory))
      .set('scheduler.walltime_max', '"7d"')
      .set('scheduler.sandbox_view', '"system"')
  }
  const keys = configKeys(machine)
  const sections = Map.groupBy(keys, ({ section }) => section)
  const parts = [head]
  for (const [section, own] of sections) {
    if (section.endsWith('.NAME')) continue
    const plain = own.filter(({ table }) => !table)
    const lines = plain.map((key) => lineOf(key, chosen)).join('')
    if (lines !== '') parts.push(`[${section}]\n${lines}`)
    for (const key of own.filter(({ table }) => table)) {
      const title = key.name === '' ? section : `${section}.${key.name}`
      const ofEach = sections.get(`${section}.NAME`)
      const example = ofEach ? exampleSection(section, ofEach) : `#${key.example}\n`
      parts.push(`[${title}]\n${comment(key.means)}${example}`)
    }
  }
  let text = parts.join('\n')
  for (const [key, value] of Object.entries(initial.set ?? {})) text = setKey(text, key, value)
  return text
}

const head = `# ${configFileName}: the configuration of one site. It is read when the daemon starts and
# on 'gridnode admin reload'.
#
# Lines that start with # are comments. A commented-out key shows its default, or an example if it
# has no default. 'gridnode help config' lists all keys with their valid ranges.
# Durations ("90s", "10m", "1h30m", "2d"), sizes ("512MiB", "4GiB") and amounts ("12.5 cr")
# require a unit. An unknown key, an invalid unit or a missing value prevents startup; the error
# message gives the line and the expected value.
`

/** Formats a key with its description. The key is commented out unless init sets it. */
function lineOf(key: ConfigKey, chosen: ReadonlyMap<string, string>): string {
  const value = chosen.get(`${key.section}.${key.name}`)
  const kinds = kindsText(key)
  const otherwise = key.otherwise === undefined ? '' : ` (Default: ${key.otherwise}.)`
  const about = comment(`${kinds === '' ? '' : `(${kinds}) `}${key.means}${otherwise}`)
  const assigned = `${key.name} = ${value ?? key.byDefault ?? key.example ?? ''}\n`
  return `${about}${value === undefined ? '#' : ''}${assigned}`
}

const exampleNames: Readonly<Record<string, string>> = {
  dataset: 'genomes',
  person: 'eve',
  project: 'physics',
}

function exampleSection(section: string, keys: readonly ConfigKey[]): string {
  const lines = keys.map(
    ({ name, byDefault, example = '' }) => `#   ${name} = ${byDefault ?? example}\n`,
  )
  return `#\n#   [${section}.${exampleNames[section] ?? 'night'}]\n${lines.join('')}`
}

const comment = (text: string): string => wrapped(text, '# ', 100)

/** Sets `section.key` by replacing its line, whether commented out or not, or by adding one. */
function setKey(text: string, path: string, value: string): string {
  const match =
    /^(credit\.limits|billing\.addresses|(?:dataset|price)\.[\w-]+|[a-z_]+)\.([A-Za-z0-9_.-]+)$/.exec(
      path,
    )
  if (!match || /[\r\n]/.test(value)) {
    const shape = 'section.key and a TOML value on one line'
    throw new Problem('config', `cannot set ${JSON.stringify(path)}: expected ${shape}`)
  }
  const [, section = '', key = ''] = match
  const lines = text.split('\n')
  let start = lines.indexOf(`[${section}]`)
  if (start < 0) start = lines.push(`[${section}]`, '') - 2
  const next = lines.findIndex((line, index) => index > start && line.startsWith('['))
  const end = next < 0 ? lines.length : next
  const assigned = `${/^[a-z0-9_-]+$/.test(key) ? key : JSON.stringify(key)} = ${value}`
  const at = lines.findIndex(
    (line, index) => index > start && index < end && new RegExp(`^#?${key} = `).test(line),
  )
  if (at >= 0) lines[at] = assigned
  else lines.splice(start + 1, 0, assigned)
  return lines.join('\n')
}
