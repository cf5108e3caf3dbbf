// Removes the keys that 0.4.0 lacks from the files of a config, and lists them.

import { accessSync, constants } from 'node:fs'
import { dirname, join } from 'node:path'
import { configFileName, localMachine, parseSources, type Config } from '../config.ts'
import { isTable } from '../fields.ts'
import { mergeSources, treeText, valuesByKey } from '../files/merge.ts'
import * as sources from '../files/sources.ts'
import { parseTree } from '../toml.ts'
import { originalPath } from './saved-config.ts'

type Tree = Record<string, unknown>
type Path = readonly string[]
/** The codes are those of node/downgrade/findings.ts. */
type Difference = readonly [code: 'config' | 'config_limits' | 'job_data' | 'settings', key: string]

interface ReleasedConfig {
  readonly config: Config
  /** Only the files that 0.4.0 cannot read. All are in the data directory. */
  readonly replacements: readonly sources.ConfigSource[]
  readonly differences: readonly Difference[]
}

/** The keys that 0.4.0 lacks. */
export const newKeys: ReadonlyMap<string, Difference[0]> = new Map([
  ['accounts.in_place', 'settings'],
  ['accounts.own_sites', 'config_limits'],
  ['billing.number_suffix_from', 'settings'],
  ['credit.require_approval', 'config_limits'],
  ['data.licensed_modules', 'config_limits'],
  ['dataset.NAME.mirrored', 'settings'],
  ['guests.copies', 'settings'],
  ['guests.yield_for', 'settings'],
  ['platform.cvmfs', 'settings'],
  ['platform.node_names', 'settings'],
  ['platform.stack', 'settings'],
  ['price.NAME.gpu_model', 'config_limits'],
  ['scheduler.apptainer', 'settings'],
  ['scheduler.environment', 'config_limits'],
  ['scheduler.routes', 'config_limits'],
  ['staging.directory', 'job_data'],
  ['staging.share_max', 'settings'],
])

/** Reads the administrator's files, even if they have been set aside. @throws Problem */
export function releasedConfig(directory: string): ReleasedConfig {
  const main = join(directory, configFileName)
  const read = (file: string): string => sources.readText(originalPath(file))
  const files = sources.siteConfigFiles(originalPath(main))
  const written = sources.readSources(files, read)
  const found = sources.readInitDefaults(directory)
  const defaults = found && { ...found, text: read(found.file) }
  const { config, text } = parseSources(written, localMachine(), defaults)
  const omitted = [...omissions(parseTree(text), [])]
  // A file that replaces a link is no longer beside the fragments, so it must include them.
  const local = sources.isSameFile(join(directory, sources.includeName), files.include)
    ? written.with(0, { ...written[0]!, file: main })
    : [{ file: main, text: treeText(mergeSources(written).tree!) }]
  const replacements = local.concat(defaults ?? []).flatMap((source) => {
    const tree = parseTree(source.text)
    const removed = omitted.filter(({ path }) => removeKey(tree, path))
    return removed.length > 0 ? { ...source, text: treeText(tree) } : []
  })
  const differences = [
    ...omitted.flatMap(({ path, code }): Difference[] => (code ? [[code, path.join('.')]] : [])),
    ...replacements.flatMap(({ file }): Difference[] =>
      isReplaceable(file) ? [] : [['config', file]],
    ),
  ]
  // Released versions ignore the recorded defaults of a batch scheduler.
  const own = valuesByKey(treeText(mergeSources(written).tree!))
  for (const key of config.scheduler.kind === 'embedded' ? [] : valuesByKey(text).keys()) {
    if (key.startsWith('scheduler.') && !own.has(key) && !newKeys.has(key))
      differences.push(['settings', key])
  }
  return { config, replacements, differences }
}

/** A key that is turned off has no code, because nothing is lost. */
function* omissions(table: Tree, parent: Path): Iterable<{ path: Path; code?: Difference[0] }> {
  for (const [name, value] of Object.entries(table)) {
    const path = [...parent, name]
    const key = (path.length === 3 ? path.with(1, 'NAME') : path).join('.')
    const code = newKeys.get(key)
    const isOff = value === false || value === 'none' || (Array.isArray(value) && !value.length)
    // Without its condition, the section would set the price of other tasks.
    if (code)
      yield { path: key === 'price.NAME.gpu_model' ? parent : path, ...(!isOff && { code }) }
    else if (isTable(value)) yield* omissions(value, path)
  }
}

function removeKey(table: unknown, [name = '', ...rest]: Path): boolean {
  if (!isTable(table) || !Object.hasOwn(table, name)) return false
  return rest.length > 0 ? removeKey(table[name], rest) : Reflect.deleteProperty(table, name)
}

function isReplaceable(file: string): boolean {
  try {
    accessSync(dirname(file), constants.W_OK)
    return true
  } catch {
    return false
  }
}
