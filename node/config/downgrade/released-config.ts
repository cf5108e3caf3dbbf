// Translates the files of a config for 0.6.0, and lists what is lost.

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
type Difference = readonly [code: 'config' | 'settings', key: string]

interface ReleasedConfig {
  readonly config: Config
  /** Only the files that 0.6.0 cannot read. All are in the data directory. */
  readonly replacements: readonly sources.ConfigSource[]
  readonly differences: readonly Difference[]
}

/** The keys that 0.6.0 lacks. */
export const newKeys: ReadonlySet<string> = new Set(['data.module_maintainers'])

/** Reads the administrator's files, even if they have been set aside. @throws Problem */
export function releasedConfig(directory: string): ReleasedConfig {
  const main = join(directory, configFileName)
  const read = (file: string): string => sources.readText(originalPath(file))
  const files = sources.siteConfigFiles(originalPath(main))
  const written = sources.readSources(files, read)
  const found = sources.readInitDefaults(directory)
  const defaults = found && { ...found, text: read(found.file) }
  const { config, text } = parseSources(written, localMachine(), defaults)
  const differences = removeNewKeys(parseTree(text))
  // A file that replaces a link is no longer beside the fragments, so it must include them.
  const local = sources.isSameFile(join(directory, sources.includeName), files.include)
    ? written.with(0, { ...written[0]!, file: main })
    : [{ file: main, text: treeText(mergeSources(written).tree!) }]
  const replacements = local.concat(defaults ?? []).flatMap((source) => {
    const tree = parseTree(source.text)
    const before = treeText(tree)
    removeNewKeys(tree)
    return treeText(tree) === before ? [] : { ...source, text: treeText(tree) }
  })
  for (const { file } of replacements) if (!isReplaceable(file)) differences.push(['config', file])
  return { config, replacements, differences }
}

/** Returns the removed keys, except those with an empty list. */
function removeNewKeys(table: Tree, parent: Path = []): Difference[] {
  return Object.entries(table).flatMap(([name, value]): Difference[] => {
    const path = standardPath([...parent, name])
    const key = path.join('.')
    if (!newKeys.has(key)) return isTable(value) ? removeNewKeys(value, path) : []
    Reflect.deleteProperty(table, name)
    return Array.isArray(value) && value.length === 0 ? [] : [['settings', key]]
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
