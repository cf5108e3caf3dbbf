// Generates the documentation of every config key (description, values and default) from the
// schemas that parse the config. `gridnode help config` prints it.

import * as v from 'valibot'
import {
  schedulerKinds,
  traitsOf,
  type SchedulerKind,
} from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { isReloadable } from './changes.ts'
import { datasetSchema } from './data.ts'
import type { KeyNotes, Machine } from './fields.ts'
import { priceSchema } from './prices.ts'
import { queueSchema } from './queues.ts'
import { schemaFor } from './schema.ts'
import { projectSchema, userSchema } from './users.ts'

export interface ConfigKey extends KeyNotes {
  readonly section: string
  /** '' for a section whose keys the administrator chooses. */
  readonly name: string
  /** The default in TOML, or undefined if there is none. */
  readonly byDefault: string | undefined
  /** Schedulers that support this key; absent if all do. */
  readonly kinds?: readonly SchedulerKind[]
  /** Whether `gridnode admin reload` applies a change without a restart. */
  readonly live: boolean
}

/** Placeholder for documentation that shows no machine-specific defaults. */
const anyMachine: Machine = { cores: 1, memoryBytes: 2 ** 30 }

/** Sections whose tables the administrator names, such as `[queue.NAME]`. */
const named: Readonly<Record<string, v.GenericSchema>> = {
  price: priceSchema,
  dataset: datasetSchema,
  queue: queueSchema,
  user: userSchema,
  project: projectSchema,
}

/** Returns all keys. The keys of a named table are in a section such as `queue.NAME`. */
export function configKeys(machine: Machine = anyMachine): readonly ConfigKey[] {
  const keys = new Map<string, ConfigKey>()
  const kindsOf = new Map<string, SchedulerKind[]>()
  for (const kind of schedulerKinds) {
    for (const [section, schema] of Object.entries(schemaFor(kind, machine).entries)) {
      for (const key of keysOf(section, schema.wrapped)) {
        const path = `${section}.${key.name}`
        keys.getOrInsert(path, key)
        kindsOf.getOrInsert(path, []).push(kind)
      }
    }
  }
  const all = [...keys].map(([path, key]) => {
    const kinds = kindsOf.get(path) ?? []
    return kinds.length === schedulerKinds.length ? key : { ...key, kinds }
  })
  return all.flatMap((key) => {
    const schema = named[key.section]
    return schema ? [key, ...keysOf(`${key.section}.NAME`, schema)] : [key]
  })
}

function keysOf(section: string, schema: v.GenericSchema): ConfigKey[] {
  if (!('entries' in schema)) return [keyOf(section, '', schema)]
  const entries = Object.entries(schema.entries as Record<string, v.GenericSchema>)
  return entries.map(([name, value]) => keyOf(section, name, value))
}

function keyOf(section: string, name: string, schema: v.GenericSchema): ConfigKey {
  const { wrapped = schema, default: byDefault } = schema as {
    readonly wrapped?: v.GenericSchema
    readonly default?: unknown
  }
  return {
    ...(v.getMetadata(wrapped) as unknown as KeyNotes),
    section,
    name,
    live: isReloadable(`${section}.${name}`),
    byDefault: byDefault === undefined ? undefined : JSON.stringify(byDefault),
  }
}

/** Returns a sentence that states when changes to these keys take effect. */
export function reloadText(keys: readonly ConfigKey[]): string {
  const live = keys.filter((key) => key.live).map(({ name }) => name)
  if (live.length === 0) return 'Changes take effect after a restart.'
  if (live.length === keys.length) return "Changes take effect on 'gridnode admin reload'."
  const names = live.join(' and ')
  return `Changes to ${names} take effect on 'gridnode admin reload', others after a restart.`
}

/** Formats the keys by section for a terminal. `isFull` adds the advanced keys. */
export function configHelp(isFull = false): string {
  const keys = configKeys()
  const common = sectionTexts(keys.filter(({ advanced }) => !advanced))
  const rest = isFull
    ? [
        'Advanced keys\n',
        wrapped(aboutAdvanced, ''),
        ...sectionTexts(keys.filter(({ advanced }) => advanced)),
      ]
    : ["'gridnode help config --all' adds advanced keys, such as contract terms.\n"]
  return [
    'Keys of gridnode.toml\n',
    wrapped(configFormat, ''),
    ...aboutFiles.map((text) => wrapped(text, '')),
    ...common,
    ...rest,
  ].join('\n')
}

function sectionTexts(all: readonly ConfigKey[]): string[] {
  return [...Map.groupBy(all, (key) => key.section)].map(([section, keys]) => {
    const lines = keys.map((key) => {
      const facts = [kindsText(key), valuesText(key), defaultText(key)].filter((one) => one !== '')
      const text = [key.means, `(${facts.join('; ')})`].map((part) => wrapped(part, '      '))
      return `  ${key.name === '' ? 'NAME' : key.name}\n${text.join('')}`
    })
    return `[${section}]\n${wrapped(reloadText(keys), '')}\n${lines.join('')}`
  })
}

/** Describes the valid values, with an example unless the text has one or lists them all. */
export function valuesText({ section, name, means, takes, example, table }: ConfigKey): string {
  if (example === undefined) return takes
  if (table) return `${takes}, such as ${example}${name === '' ? '' : ` in [${section}.${name}]`}`
  const isEvident = /^-?\d|^true|^"|such as/.test(takes) || means.includes(example)
  return isEvident ? takes : `${takes}, such as ${example}`
}

export const aboutAdvanced =
  'Contract terms and the tuning of auctions. The defaults suit most federations.'

export const aboutFiles: readonly string[] = [
  "gridnode.toml is in the data directory, or is a link that 'gridnode init --config' creates. " +
    'The files NAME.toml in the directory gridnode.d beside the real file are read after it, in ' +
    'the byte order of their names. Their sections are merged. A key, including a list, may be set ' +
    'in only one file. Relative paths refer to the data directory.',
  'In gridnode.d, hidden files, README, and the leftovers of editors and package managers are ' +
    'ignored, as are names that end in .disabled. Any other entry is an error. The limits are ' +
    '1,000 files and 1 MiB in total. The files and their directories must belong to root or the ' +
    "daemon's account, and be writable only by their owner.",
  "A value that 'gridnode init' sets also applies to a site that was created from a deployed " +
    'file that omits the key. init-defaults.toml in the data directory records these values, and ' +
    "'gridnode config check' lists them. They depend on the version and the machine's time zone, " +
    'so set them in your files to make the site reproducible. A deployed file must set ' +
    'scheduler.kind.',
]

export const configFormat =
  'Durations ("90s", "1h30m", "200ms"), sizes ("4GiB") and amounts ("12.5 cr") require a unit.'

/** Describes the default of a key. Returns '' for a table, which is empty by default. */
export function defaultText({ otherwise, byDefault, table }: ConfigKey): string {
  return table
    ? ''
    : byDefault === undefined && otherwise === undefined
      ? 'required'
      : `default ${otherwise ?? byDefault}`
}

const columns = 80

/** Wraps text for a terminal, prefixing each line with `margin`. */
function wrapped(text: string, margin: string): string {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(' ')) {
    if (line !== '' && margin.length + line.length + 1 + word.length > columns) {
      lines.push(line)
      line = word
    } else line = line === '' ? word : `${line} ${word}`
  }
  return [...lines, line].map((one) => `${margin}${one}\n`).join('')
}

/** Lists the schedulers that support the key, such as `slurm, lsf`. Returns '' if all do. */
export function kindsText({ kinds }: ConfigKey): string {
  if (kinds === undefined) return ''
  const batch = schedulerKinds.filter((kind) => {
    const { tasksRun, login } = traitsOf(kind)
    return tasksRun === 'cluster' && login === 'host'
  })
  if (!batch.every((kind) => kinds.includes(kind))) return kinds.join(', ')
  return ['batch schedulers', ...kinds.filter((kind) => !batch.includes(kind))].join(', ')
}
