// Translates the files of a config for 0.5.0, and lists what is lost.

import { accessSync, constants } from 'node:fs'
import { dirname, join } from 'node:path'
import { standardPath } from '../../../protocol/api/config-aliases.ts'
import { configFileName, localMachine, parseSources, type Config } from '../config.ts'
import { isTable } from '../fields.ts'
import { mergeSources, treeText } from '../files/merge.ts'
import * as sources from '../files/sources.ts'
import { parseTree } from '../toml.ts'
import { originalPath } from './saved-config.ts'

type Tree = Record<string, unknown>
type Path = readonly string[]
/** The codes are those of node/downgrade/findings.ts. */
type Difference = readonly [
  code: 'config' | 'config_limits' | 'environment' | 'job_data' | 'settings' | 'sizes',
  key: string,
]

interface ReleasedConfig {
  readonly config: Config
  /** Only the files that 0.5.0 cannot read. All are in the data directory. */
  readonly replacements: readonly sources.ConfigSource[]
  readonly differences: readonly Difference[]
}

/** The keys that 0.5.0 lacks. */
export const newKeys: ReadonlyMap<string, Difference[0]> = new Map([
  ['data.licensed_modules', 'config_limits'],
  ['data.module_maintainers', 'settings'],
  ['dataset.NAME.mirrored', 'settings'],
  ['platform.node_names', 'settings'],
  ['platform.stack', 'settings'],
  ['scheduler.environment', 'environment'],
  ['staging.directory', 'job_data'],
])

/** 0.5.0 rejects the value "auto" for these. */
const sizeKeys = new Set(['data.cache_max', 'staging.share_max', 'staging.spool_max'])

/** Reads the administrator's files, even if they have been set aside. @throws Problem */
export function releasedConfig(directory: string): ReleasedConfig {
  const main = join(directory, configFileName)
  const read = (file: string): string => sources.readText(originalPath(file))
  const files = sources.siteConfigFiles(originalPath(main))
  const written = sources.readSources(files, read)
  const found = sources.readInitDefaults(directory)
  const defaults = found && { ...found, text: read(found.file) }
  const { config, text } = parseSources(written, localMachine(), defaults)
  const [merged, own] = [parseTree(text), mergeSources(written).tree!]
  // A personal site has a default list, on which its owner relies only after allowing an export.
  const isListUnused =
    config.data.exportedSoftware.length === 0 &&
    !(own['data'] as Tree | undefined)?.['licensed_modules']
  const differences = removeNewKeys(merged).map(([code, key]): Difference => [
    isListUnused && key === 'data.licensed_modules' ? 'settings' : code,
    key,
  ])
  // 0.5.0 ignores the recorded defaults of a batch scheduler, such as its sandbox and its account.
  const detected = Object.entries(
    config.scheduler.kind === 'embedded' ? {} : (merged['scheduler'] as Tree),
  ).filter(([name]) => !Object.hasOwn(own['scheduler'] as Tree, name))
  // A file that replaces a link is no longer beside the fragments, so it must include them.
  const local = sources.isSameFile(join(directory, sources.includeName), files.include)
    ? written.with(0, { ...written[0]!, file: main })
    : [{ file: main, text: treeText(own) }]
  const replacements = local.concat(defaults ?? []).flatMap((source) => {
    const tree = parseTree(source.text)
    const before = treeText(tree)
    removeNewKeys(tree)
    if (source.file === main && detected.length > 0)
      tree['scheduler'] = { ...(tree['scheduler'] as Tree), ...Object.fromEntries(detected) }
    return treeText(tree) === before ? [] : { ...source, text: treeText(tree) }
  })
  for (const { file } of replacements) if (!isReplaceable(file)) differences.push(['config', file])
  return { config, replacements, differences }
}

/** Returns the removed keys, except those that were turned off. */
function removeNewKeys(table: Tree, parent: Path = []): Difference[] {
  return Object.entries(table).flatMap(([name, value]): Difference[] => {
    const path = standardPath([...parent, name])
    const key = (path.length === 3 ? path.with(1, 'NAME') : path).join('.')
    const code = value === 'auto' && sizeKeys.has(key) ? 'sizes' : newKeys.get(key)
    if (!code) return isTable(value) ? removeNewKeys(value, path) : []
    Reflect.deleteProperty(table, name)
    const isOff = value === false || (typeof value === 'object' && !Object.keys(value!).length)
    return isOff ? [] : [[code, path.join('.')]]
  })
}

function isReplaceable(file: string): boolean {
  try {
    accessSync(dirname(file), constants.W_OK)
    return true
  } catch {
    return false
  }
}
