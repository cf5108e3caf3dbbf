// Generates the config file that init writes. Other keys than those that init sets are commented
// out, so that an upgrade can change a default that the administrator did not choose. For a config
// that was deployed first, init records the same choices as defaults in a file of their own.

import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { currentPath, withCurrentNames } from '../migrations/config-keys.ts'
import { Problem } from '../system/failure.ts'
import { configFileName, ConfigProblem } from './config.ts'
import type { Machine } from './fields.ts'
import { mergeSources, treeText, valuesByKey } from './files/merge.ts'
import { initDefaultsName, type ConfigSource } from './files/sources.ts'
import { yieldForDefault } from './prices.ts'
import { configKeys } from './reference.ts'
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

/** A dotted key and its TOML value. */
type Entry = readonly [key: string, value: string]

/** @param proposed keys of [data], which are commented out */
export function configText(
  initial: InitialConfig,
  machine: Machine,
  proposed: readonly Entry[] = [],
): string {
  const { site, listen, scheduler, set = {} } = initial
  const { cores = machine.cores, memoryBytes = machine.memoryBytes } = initial
  const commented = commentedKeys(scheduler, machine)
  for (const [name, value] of proposed) commented.get('data')!.set(name, `#${name} = ${value}\n`)
  return fileText(
    head,
    [
      ...entriesOf({ site, listen, scheduler }),
      ...newSiteEntries(),
      ...(scheduler === 'embedded'
        ? [...entriesOf({ cores, memoryBytes }), ...embeddedEntries]
        : []),
      ...Object.entries(set),
    ],
    commented,
  )
}

/** By section and key: a line that is commented out. */
type CommentedKeys = ReadonlyMap<string, Map<string, string>>

function commentedKeys(scheduler: SchedulerKind, machine: Machine): CommentedKeys {
  const sections = new Map<string, Map<string, string>>()
  for (const { section, name, table, byDefault, example, kinds } of configKeys(machine)) {
    if (inNamedSection.test(`${section}.NAME.key`) || kinds?.includes(scheduler) === false) continue
    // Even an empty table would be invalid after a change of `scheduler.kind`.
    if (table && kinds) continue
    const title = table && name !== '' ? `${section}.${name}` : section
    const line = table ? `#${example}\n` : `#${name} = ${byDefault ?? example}\n`
    sections.getOrInsert(title, new Map()).set(name, line)
  }
  return sections
}

/** Returns only the keys that these options set. @throws Problem if a value is not TOML */
export function chosenText(chosen: Partial<InitialConfig>): string {
  const text = fileText('', [...entriesOf(chosen), ...Object.entries(chosen.set ?? {})])
  const { issues } = mergeSources([{ file: '--set', text }])
  if (issues.length > 0) throw new ConfigProblem(issues)
  return text
}

export function initDefaults(): ConfigSource {
  const entries = [...newSiteEntries(), ...embeddedEntries]
  return { file: initDefaultsName, text: fileText(defaultsHead, [...entries, ...recordedEntries]) }
}

/** Returns the defaults that accompany a generated config. */
export function recordedDefaults(): ConfigSource {
  return { file: initDefaultsName, text: fileText(defaultsHead, recordedEntries) }
}

/** Lists the values in `merged` that come from init's defaults, as `key = value`. */
export function appliedDefaults(sources: readonly ConfigSource[], merged: string): string[] {
  const written = valuesByKey(treeText(mergeSources(sources).tree!))
  return [...valuesByKey(merged)]
    .filter(([key]) => !written.has(key))
    .map(([key, value]) => `${key} = ${value}`)
}

/** What init chooses for a new site instead of the schema's defaults. */
function newSiteEntries(): Entry[] {
  return [
    ['accounts.shared', 'false'],
    ['accounts.in_place', 'true'],
    ['data.allow', '["public"]'],
    ['credit.default_limit', '"10000 cr"'],
    ['site.time_zone', JSON.stringify(machineTimeZone())],
    ['site.fair_share', 'true'],
    ['limits.default_budget', '"5000 cr"'],
  ]
}

/** A generated config omits these, so that any file may set them: a key may be set only once. */
const recordedEntries: readonly Entry[] = [
  ['guests.yield_for', JSON.stringify(yieldForDefault)],
  ['guests.copies', 'true'],
  ['staging.spool_max', '"auto"'],
  ['staging.share_max', '"auto"'],
  ['data.cache_max', '"auto"'],
]

const embeddedEntries: readonly Entry[] = [['scheduler.walltime_max', '"7d"']]

function entriesOf({
  site,
  listen,
  scheduler,
  cores,
  memoryBytes,
}: Partial<InitialConfig>): Entry[] {
  const values = {
    'site.name': site === undefined ? undefined : JSON.stringify(site),
    'network.listen': listen && `[${listen.map((one) => JSON.stringify(one)).join(', ')}]`,
    'scheduler.kind': scheduler && JSON.stringify(scheduler),
    'scheduler.cores': cores?.toString(),
    'scheduler.memory':
      memoryBytes === undefined ? undefined : `"${Math.floor(memoryBytes / 2 ** 20)}MiB"`,
  }
  return Object.entries(values).flatMap(([key, value]): Entry[] =>
    value === undefined ? [] : [[key, value]],
  )
}

/** A later entry replaces an earlier one with the same key. */
function fileText(
  comment: string,
  entries: readonly Entry[],
  commented: CommentedKeys = new Map(),
): string {
  const sections = new Map<string, Map<string, string>>()
  for (const [key, value] of entries) {
    const path = currentPath(pathOf(key, value)).map(quoted)
    const title = path.slice(0, -1).join('.')
    sections.getOrInsert(title, new Map()).set(path.at(-1)!, value)
  }
  const parts = [...sections].map(([title, keys]) => {
    const lines = [...keys].map(([name, value]) => `${name} = ${withRouteLines(name, value)}\n`)
    for (const [name, line] of commented.get(title) ?? []) if (!keys.has(name)) lines.push(line)
    return `[${title}]\n${lines.join('')}`
  })
  for (const [title, lines] of commented) {
    const path = title.split('.')
    const isInline = sections.get(path[0]!)?.has(path[1] ?? '')
    if (sections.has(title) || isInline) continue
    parts.push(`[${title}]\n${[...lines.values()].join('')}`)
  }
  return withCurrentNames('--set', [comment, ...parts].join('\n')).text
}

/** Puts each route on a line of its own. Leaves a list unchanged whose strings have braces. */
function withRouteLines(name: string, value: string): string {
  const tables = value.match(/\{ \w+ = [^{}]* \}/g)
  if (name !== 'routes' || !tables || `[${tables.join(', ')}]` !== value) return value
  const isBalanced = tables.every(
    (table) => !/['\\]/.test(table) && table.split('"').length % 2 === 1,
  )
  return isBalanced ? `[\n${tables.map((table) => `  ${table},\n`).join('')}]` : value
}

const head = `# ${configFileName}: the configuration of this site.
# 'gridnode help config' describes the keys and their defaults.
# A commented-out key shows its default, or an example if it has none.
# The values in ${initDefaultsName} replace these defaults.
# 'gridnode admin reload' checks and applies changes.
`

export const defaultsHead = `# The defaults that 'gridnode init' chose for this site. Do not edit this file:
# a key in ${configFileName} or its include directory takes precedence.
# [scheduler] applies only to its kind, by default the embedded executor.
`

/** The forms of a dotted key. The names of sites, users and projects may contain dots. */
const inSubsection = /^(network|credit|billing|queues|scheduler)\.([a-z_]+)\.([\w.*-]+)$/
const inNamedSection = /^(dataset|price|queue|user|person|project)\.([\w.-]+)\.(\w+)$/
const inSection = /^([a-z_]+)\.([\w.-]+)$/

function pathOf(key: string, value: string): string[] {
  const nested = value.startsWith('{') ? null : (inSubsection.exec(key) ?? inNamedSection.exec(key))
  const match = nested ?? inSection.exec(key)
  if (match && !/[\r\n]/.test(value)) return match.slice(1)
  const shape = 'section.key and a TOML value on one line'
  throw new Problem('config', `cannot set ${JSON.stringify(key)}: expected ${shape}`)
}

function quoted(name: string): string {
  return /^[\w-]+$/.test(name) ? name : JSON.stringify(name)
}
