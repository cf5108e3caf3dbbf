// Every key of the config as people are told of it: its meaning, values and default, from the
// schemas that read the config. `gridnode help config` prints it.

import * as v from 'valibot'
import { countsAtOnce } from './changes.ts'
import type { KeyNotes, Machine } from './fields.ts'
import { priceSchema } from './prices.ts'
import { queueSchema } from './queues.ts'
import { schedulerKinds, type SchedulerKind } from './scheduler.ts'
import { schemaFor } from './schema.ts'
import { projectSchema, userSchema } from './users.ts'

export interface ConfigKey extends KeyNotes {
  readonly section: string
  /** '' for a section whose keys are the administrator's own. */
  readonly name: string
  /** As TOML; undefined: it has none. */
  readonly byDefault: string | undefined
  /** Schedulers that have this key; all when left out. */
  readonly kinds?: readonly SchedulerKind[]
  /** Whether `gridnode reload` changes it while the node runs. */
  readonly live: boolean
}

/** For texts that tell no defaults of a machine. */
const anyMachine: Machine = { cores: 1, memoryBytes: 2 ** 30 }

/** Sections whose tables the administrator names, such as `[queue.NAME]`. */
const named: Readonly<Record<string, v.GenericSchema>> = {
  price: priceSchema,
  queue: queueSchema,
  person: userSchema,
  project: projectSchema,
}

/** In the order of the file that init writes; those of a queue in the section `queue.NAME`. */
export function configKeys(machine: Machine = anyMachine): readonly ConfigKey[] {
  const keys = new Map<string, ConfigKey>()
  const kindsOf = new Map<string, SchedulerKind[]>()
  for (const kind of schedulerKinds) {
    for (const [section, schema] of Object.entries(schemaFor(kind, machine).entries)) {
      for (const key of keysOf(section, schema.wrapped)) {
        const path = `${section}.${key.name}`
        if (!keys.has(path)) keys.set(path, key)
        kindsOf.set(path, [...(kindsOf.get(path) ?? []), kind])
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
    live: countsAtOnce(`${section}.${name}`),
    byDefault: byDefault === undefined ? undefined : JSON.stringify(byDefault),
  }
}

/** What of a section `gridnode reload` changes, as a sentence. */
export function reloadText(keys: readonly ConfigKey[]): string {
  const live = keys.filter((key) => key.live).map(({ name }) => name)
  if (live.length === 0) return 'A change counts from the next start of the node.'
  if (live.length === keys.length) return "A change counts from 'gridnode reload' on."
  const names = live.join(' and ')
  return `A change of ${names} counts from 'gridnode reload' on, others from the next start.`
}

/** All keys by section, for a terminal. */
export function configHelp(): string {
  const parts = ['Keys of gridnode.toml', configFormat]
  for (const [section, keys] of Map.groupBy(configKeys(), (key) => key.section)) {
    const lines = keys.map((key) => {
      const facts = [kindsText(key), key.takes, defaultText(key)].filter((fact) => fact !== '')
      const text = [key.means, `(${facts.join('; ')})`].map((part) => wrapped(part, '      ', 96))
      return `  ${key.name === '' ? 'NAME' : key.name}\n${text.join('')}`
    })
    parts.push(`[${section}]\n${wrapped(reloadText(keys), '', 96)}\n${lines.join('')}`)
  }
  return parts.join('\n\n').replaceAll('\n\n\n', '\n\n')
}

export const configFormat =
  'Times carry a unit ("90s", "1h30m", "200ms"), sizes too ("4GiB"), and so does money ("12.5 cr").'

/** What counts when the key is left out; '' for a table, which is then empty. */
export function defaultText({ otherwise, byDefault, table }: ConfigKey): string {
  return table
    ? ''
    : byDefault === undefined && otherwise === undefined
      ? 'has to be there'
      : `default ${otherwise ?? byDefault}`
}

/** Lines of at most `columns`, each after `margin`. */
export function wrapped(text: string, margin: string, columns: number): string {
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

/** Schedulers that have the key, as `slurm, lsf`; '' for all. */
export function kindsText({ kinds }: ConfigKey): string {
  if (kinds === undefined) return ''
  return kinds.length === schedulerKinds.length - 1 ? 'all but embedded' : kinds.join(', ')
}
