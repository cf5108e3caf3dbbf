// The config file that init writes: every key with a comment, defaults commented out, so that the
// file says all there is to say and an upgrade can still change a default that nobody chose.

import { Problem } from '../system/failure.ts'
import { configFileName } from './config.ts'
import type { Machine } from './fields.ts'
import { configKeys, kindsText, wrapped, type ConfigKey } from './reference.ts'
import type { SchedulerKind } from './scheduler.ts'
import { machineTimeZone } from './time-zone.ts'

export interface ConfigChoices {
  readonly site: string
  readonly listen: readonly string[]
  readonly scheduler: SchedulerKind
  /** For the embedded executor; what this machine has when undefined. */
  readonly cores?: number
  readonly memoryBytes?: number
  /** Further keys as TOML, such as `{ 'market.window': '"200ms"' }`. */
  readonly set?: Readonly<Record<string, string>>
}

export function configText(choices: ConfigChoices, machine: Machine): string {
  const cores = choices.cores ?? machine.cores
  const memory = `${Math.floor((choices.memoryBytes ?? machine.memoryBytes) / 2 ** 20)}MiB`
  const chosen = new Map([
    ['site.name', JSON.stringify(choices.site)],
    ['network.listen', `[${choices.listen.map((one) => JSON.stringify(one)).join(', ')}]`],
    ['scheduler.kind', JSON.stringify(choices.scheduler)],
    ['accounts.shared', 'false'],
    ['credit.default_limit', '"10000 cr"'],
    ['site.time_zone', JSON.stringify(machineTimeZone())],
    ['limits.default_budget', '"5000 cr"'],
  ])
  if (choices.scheduler === 'embedded') {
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
  for (const [key, value] of Object.entries(choices.set ?? {})) text = setKey(text, key, value)
  return text
}

const head = `# ${configFileName}: the config of one site, read when the node starts and
# by 'gridnode reload'.
#
# A line that starts with # is a comment; keys shown so have the value they have by default, or an
# example where they have none. 'gridnode help config' has all keys with their bounds.
# Times carry a unit ("90s", "10m", "1h30m", "2d"), sizes too ("512MiB", "4GiB"), and so does
# money ("12.5 cr"). An unknown key, a wrong unit or a missing value stops the start with the
# line and what was expected.
`

/** A key with its comment; commented out unless it was chosen. */
function lineOf(key: ConfigKey, chosen: ReadonlyMap<string, string>): string {
  const value = chosen.get(`${key.section}.${key.name}`)
  const kinds = kindsText(key)
  const otherwise = key.otherwise === undefined ? '' : ` (By default ${key.otherwise}.)`
  const about = comment(`${kinds === '' ? '' : `(${kinds}) `}${key.means}${otherwise}`)
  const assigned = `${key.name} = ${value ?? key.byDefault ?? key.example ?? ''}\n`
  return `${about}${value === undefined ? '#' : ''}${assigned}`
}

const exampleNames: Readonly<Record<string, string>> = { person: 'eve', project: 'physics' }

function exampleSection(section: string, keys: readonly ConfigKey[]): string {
  const lines = keys.map(
    ({ name, byDefault, example = '' }) => `#   ${name} = ${byDefault ?? example}\n`,
  )
  return `#\n#   [${section}.${exampleNames[section] ?? 'night'}]\n${lines.join('')}`
}

const comment = (text: string): string => wrapped(text, '# ', 100)

/** Gives `section.key` a value: its line, commented out or not, is replaced, else one is added. */
function setKey(text: string, path: string, value: string): string {
  const match = /^(credit\.limits|billing\.addresses|[a-z_]+)\.([A-Za-z0-9_.-]+)$/.exec(path)
  if (!match || /[\r\n]/.test(value)) {
    const shape = 'section.key and a TOML value on one line'
    throw new Problem('config', `cannot set ${JSON.stringify(path)}: expected ${shape}`)
  }
  const [, section = '', key = ''] = match
  const lines = text.split('\n')
  let start = lines.indexOf(`[${section}]`)
  if (start < 0) start = lines.push(`[${section}]`) - 1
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
