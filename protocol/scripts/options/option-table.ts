// The table of gridnode's own job options, which have the same name in `#GRID` lines, on the command
// line, in the API and in the web console. Its order is that of `gridnode explain`.

import { ok, type Outcome } from '../../base/outcome.ts'
import type { JobChange } from '../../rules/jobs/request.ts'
import { withoutConflicts, type BadValue, type JobOptions, type Read } from './job-options.ts'
import type { NativeUse, OptionAlias, OptionEntry } from './table/entry.ts'
import { fileOptions } from './table/files.ts'
import { placementOptions } from './table/placement.ts'
import { resourceOptions } from './table/resources.ts'
import { schedulingOptions } from './table/scheduling.ts'

const table = { ...resourceOptions, ...schedulingOptions, ...fileOptions, ...placementOptions }

export type OptionName = keyof typeof table
export type AlterableName = {
  [Name in OptionName]: (typeof table)[Name]['alter'] extends null ? never : Name
}[OptionName]

export const optionTable: Readonly<Record<OptionName, OptionEntry>> = table

/** Lists the entries of a record of options, in the record's order. */
export function entriesOf<Name extends string, Value>(
  record: Readonly<Record<Name, Value>>,
): readonly (readonly [Name, Value])[] {
  return Object.entries(record) as [Name, Value][]
}

export const optionNames = entriesOf(optionTable).map(([name]) => name)
/** The options of `#GRID` lines. */
export const directiveNames = optionNames.filter((name) => !optionTable[name].isCommandOnly)
export const flagNames: readonly string[] = optionNames.filter(
  (name) => optionTable[name].kind === 'flag',
)

/** Every name and alias, with the option that it sets. */
export const optionSpellings: ReadonlyMap<string, OptionAlias & { readonly option: OptionName }> =
  new Map(
    entriesOf(optionTable).flatMap(([option, { shownAs = option, aliases = [] }]) =>
      [{ name: option }, { name: shownAs }, ...aliases].map(
        (alias) => [alias.name, { ...alias, option }] as const,
      ),
    ),
  )

/** Returns the option that a name or alias sets, if it is valid in a `#GRID` line. */
export function directiveNamed(spelling: string): OptionName | undefined {
  const name = optionSpellings.get(spelling)?.option
  return name && !optionTable[name].isCommandOnly ? name : undefined
}

export function readJobOption(name: OptionName, text: string): Read {
  return optionTable[name].read(text)
}

/** Parses the value of a name or alias. Returns undefined if there is no such option. */
export function readSpelledOption(spelling: string, text: string): Read | undefined {
  const alias = optionSpellings.get(spelling)
  if (!alias) return undefined
  const converted = alias.convert?.(text) ?? ok(text)
  return converted.ok ? readJobOption(alias.option, converted.value) : converted
}

/** Returns the name of the option's row in `gridnode explain`. */
export function rowOf(name: OptionName): string {
  return optionTable[name].row ?? name
}

/** Parses a new value. Without `change`, the caller must resolve `options`. */
export function readAlteration(
  name: AlterableName,
  text: string,
): Outcome<{ readonly change: JobChange | undefined; readonly options: JobOptions }, BadValue> {
  const entry = optionTable[name]
  if (text === 'none' && entry.alter?.none) return ok({ change: entry.alter.none, options: {} })
  const read = (entry.alter?.read ?? entry.read)(text)
  return read.ok ? ok({ change: entry.changeOf(read.value), options: read.value }) : read
}

/** The fields that are not the `key` of an option, such as those of a scheduler's directives. */
const otherKeys: Readonly<Record<NativeUse, readonly (keyof JobOptions)[]>> = {
  travel: ['isPlaceFromSites'],
  host: ['warningSignal', 'umask', 'propagate'],
  translated: [
    'memoryMibPerCore',
    'chunks',
    'rerun',
    'stdoutPath',
    'stderrPath',
    'appendStdout',
    'appendStderr',
    'joinStreams',
    'wholeEnvironment',
    'runVariables',
    'slots',
    'hasImpliedTasks',
    'warningSignal',
    'umask',
    'propagate',
    'shell',
    'workDirectory',
  ],
}

export function nativeKeys(use: NativeUse): (keyof JobOptions)[] {
  const entries = Object.values(optionTable).filter(({ native }) => native.includes(use))
  return [...entries.map(({ key }) => key), ...otherKeys[use]]
}

const listKeys = Object.values(optionTable).flatMap(({ kind, key }) => (kind === 'list' ? key : []))

/** Merges the options of one source in order. Lists accumulate; otherwise the last value wins. */
export function joinJobOptions(all: readonly JobOptions[]): JobOptions {
  let joined: JobOptions = {}
  const lists = listKeys
    .map((key) => [key, all.flatMap((one): unknown => one[key] ?? [])] as const)
    .filter(([, values]) => values.length > 0)
  const notify = all.flatMap((one) => (one.notify ? [one.notify] : []))
  for (const one of all) joined = { ...withoutConflicts(joined, one), ...one }
  return {
    ...joined,
    ...Object.fromEntries(lists),
    ...(notify.length > 0 && { notify: [...new Set(notify.flat())] }),
  }
}
