// Restates `module restore` as the commands that it stands for. A collection is code of the user, so it
// is read here and evaluated only in the job.

import { join } from 'node:path'
import type { ModuleCall, Scan } from '../../../../protocol/scripts/shell/scan-result.ts'
import type { Terminal } from '../../../base/terminal.ts'
import { realPathOf, textOf } from '../file-lookup.ts'

type Command = readonly [action: string, name: string]

/** Returns the scan without the restorations that it could replace, and the files that those read. */
export function withCollections(scan: Scan, env: Terminal['env']) {
  const files = new Map<string, string>()
  const moduleCalls = scan.moduleCalls.flatMap((call): ModuleCall[] => {
    if (!/^(restore|r)$/.test(call.action) || !/^[\w+-]*$/.test(call.name)) return [call]
    const found = pathsOf(call.name || 'default', env)
      .map((path) => [path, textOf(path)] as const)
      .filter(([, text]) => text !== '')
    if (found.length === 0)
      return [
        /^(system|__init__)?$/.test(call.name) ? { ...call, action: 'reset', name: '' } : call,
      ]
    for (const [path, text] of found) files.set(path, text)
    return found
      .flatMap(([, text]) => collectionCommands(text))
      .map(([action, name]) => ({ ...call, action, name, isFailureHandled: false }))
  })
  return { scan: { ...scan, moduleCalls }, files: [...files] }
}

/** Lmod 8.7 has moved its collections, and reads both directories. */
function pathsOf(name: string, env: Terminal['env']): string[] {
  const [directories, suffix] = env['LMOD_CMD']
    ? [['.lmod.d', '.config/lmod'], env['LMOD_SYSTEM_NAME']]
    : [['.module'], env['MODULES_COLLECTION_TARGET']]
  const home = realPathOf(env['HOME'] ?? '/')
  return directories.map((one) => join(home, one, suffix ? `${name}.${suffix}` : name))
}

/** Reads a collection of Lmod, which is a Lua table, or one of Environment Modules. */
export function collectionCommands(text: string): Command[] {
  const { directories, names } = text.includes('_ModuleTable_') ? ofTable(text) : ofCommands(text)
  return [
    ['purge', ''],
    ...directories.toReversed().map((one) => ['use', one] as const),
    ...names.map((one) => ['load', one] as const),
  ]
}

function ofCommands(text: string) {
  const operands = (action: string): string[] =>
    text.split('\n').flatMap((line) => {
      const [program, verb, ...words] = line.trim().split(/[\s{}]+/)
      const isMatch = program === 'module' && verb === action
      return (isMatch && words.find((one) => /^[\w/]/.test(one))) || []
    })
  return { directories: operands('use'), names: operands('load') }
}

/** A module is restored as the user named it or, with `LMOD_PIN_VERSIONS`, in its saved version. */
function ofTable(text: string) {
  const valueOf = (entry: string, key: string): string =>
    new RegExp(`\\b${key}(?:"\\])? ?= ?"?([^",\\n]*)`).exec(entry)?.[1] ?? ''
  // Lmod sorts the keys, of which `fn` precedes those that matter.
  const names = text
    .split(/\bfn(?:"\])? ?=/)
    .slice(1)
    .filter(
      (entry) => valueOf(entry, 'status') === 'active' && !Number(valueOf(entry, 'stackDepth')),
    )
    .toSorted((a, b) => Number(valueOf(a, 'loadOrder')) - Number(valueOf(b, 'loadOrder')))
    .flatMap((entry) => [...new Set([valueOf(entry, 'fullName'), valueOf(entry, 'userName')])])
  const path = /\bmpathA ?= ?\{([^}]*)/.exec(text)?.[1] ?? ''
  return { directories: path.match(/\/[^"]*/g) ?? [], names: names.filter(Boolean) }
}
