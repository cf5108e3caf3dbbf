// Changes keys in the files of a site's config [SETUP-3].
//
// Invariants: no file is written unless the whole config is valid. Other lines stay as they are.

import { realpathSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { currentPath } from '../../migrations/config-keys.ts'
import { replaceFile } from '../../system/files.ts'
import { configFileName, loadConfig, localMachine, parseSources } from '../config.ts'
import { chosenText, defaultsHead } from '../text.ts'
import { isSamePath, parseToml, spliced } from '../toml.ts'
import { valuesByKey } from './merge.ts'
import {
  initDefaultsName,
  readInitDefaults,
  readSources,
  siteConfigFiles,
  type ConfigSource,
} from './sources.ts'

/** Dotted keys with their TOML values. */
export type KeyValues = Readonly<Record<string, string>>

/** Returns the keys that the config or its recorded defaults set. */
export function currentValues(directory: string): Map<string, string> {
  return valuesByKey(loadConfig(join(directory, configFileName)).text)
}

/** Sets each key in the file that has it, or else in the main file. @throws Problem */
export function setKeys(directory: string, values: KeyValues): void {
  const before = readSources(siteConfigFiles(join(directory, configFileName)))
  const sources = [...before]
  for (const [given, value] of Object.entries(values)) {
    const key = currentPath(given.split('.')).join('.')
    const at = Math.max(
      0,
      sources.findIndex(({ text }) => valuesByKey(text).has(key)),
    )
    sources[at] = withKey(sources[at]!, [key, value])
  }
  parseSources(sources, localMachine(), readInitDefaults(directory))
  for (const { file, text } of sources.filter((one, at) => one.text !== before[at]!.text))
    replaceFile(realpathSync(file), text, statSync(file).mode & 0o777)
}

/** Records values that yield to the config, and returns the keys that change. @throws Problem */
export function setDefaults(directory: string, values: KeyValues): string[] {
  const sources = readSources(siteConfigFiles(join(directory, configFileName)))
  const before = currentValues(directory)
  const file = join(directory, initDefaultsName)
  const kind = before.get('scheduler.kind') ?? '"embedded"'
  const recorded = valuesByKey(readInitDefaults(directory)?.text ?? '')
  const isSameKind = (recorded.get('scheduler.kind') ?? '"embedded"') === kind
  const kept = [...recorded].filter(([key]) => isSameKind || !key.startsWith('scheduler.'))
  const set = { ...Object.fromEntries(kept), 'scheduler.kind': kind, ...values }
  const text = defaultsHead + chosenText({ set })
  const after = valuesByKey(parseSources(sources, localMachine(), { file, text }).text)
  const changed = Object.keys(values).filter((key) => before.get(key) !== after.get(key))
  if (changed.length > 0) replaceFile(file, text, 0o600)
  return changed
}

function withKey(
  { file, text }: ConfigSource,
  [key, value]: readonly [string, string],
): ConfigSource {
  const added = chosenText({ set: { [key]: value } }).trim()
  const [header, assignment] = parseToml(added).statements
  const { statements } = parseToml(text)
  const old = statements.find(({ path }) => isSamePath(path, assignment!.path))?.node
  if (old?.type === 'TOMLKeyValue') return { file, text: spliced(text, old.value.range, value) }
  const section = statements.find(({ path }) => isSamePath(path, header!.path))?.node
  const lines = text.split('\n')
  if (section?.type === 'TOMLTable')
    lines.splice(section.loc.start.line, 0, added.slice(...assignment!.node.range))
  else lines.push(added, '')
  return { file, text: lines.join('\n') }
}
