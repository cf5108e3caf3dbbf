// Parses the listings of Lmod and Environment Modules into the entries of a module list. Pure.

import * as v from 'valibot'
import { compareBytes } from '../../../protocol/base/ids.ts'
import {
  softwareAttribute,
  type ModuleEntry,
} from '../../../protocol/rules/jobs/platform/module-list.ts'
import type { OwnPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import { compareVersions } from '../../../protocol/rules/jobs/platform/version-order.ts'

interface TreeModule extends ModuleEntry {
  readonly file: string
}

const softwareMax = 40

/**
 * Parses `module -t avail`. A line is a directory (`/apps:` or `gcc/`), or a name with optional
 * symbolic versions and tags: `gcc/12(default:latest) <L>`. An alias has `(@)` or `(@TARGET)`.
 */
export function parseAvailable(text: string): ModuleEntry[] {
  return text.split('\n').flatMap((line) => {
    const [, name, symbols = ''] = /^(\w[^\s(<]*)(?:\(([^)]*)\))?(?:\s*<.*>)?\s*$/.exec(line) ?? []
    if (name === undefined || /[:/]$/.test(name)) return []
    const directory = name.slice(0, name.lastIndexOf('/') + 1)
    const others = symbols.split(':').filter((one) => directory && /^(?!default$)\w/.test(one))
    return [name, ...others.map((symbol) => directory + symbol)].map((one) => ({ name: one }))
  })
}

/** Lmod writes an empty table as a list. */
const table = <Value extends v.GenericSchema>(value: Value) =>
  v.union([
    v.pipe(
      v.strictTuple([]),
      v.transform(() => ({})),
    ),
    v.record(v.string(), value),
  ])
const spiderSchema = table(
  table(v.object({ fullName: v.string(), parentAA: v.optional(v.array(v.array(v.string()))) })),
)

/** Parses `spider -o spider-json`: one entry for each set of parents that provides a module. */
export function parseSpider(json: string): TreeModule[] {
  const byName: Record<
    string,
    Record<string, { fullName: string; parentAA?: string[][] | undefined }>
  > = v.parse(spiderSchema, JSON.parse(json))
  return Object.values(byName).flatMap((byFile) =>
    Object.entries(byFile).flatMap(([file, { fullName: name, parentAA = [] }]) =>
      (parentAA.length > 0 ? parentAA : [[]]).map((parents) => ({ name, parents, file })),
    ),
  )
}

/**
 * Records for each module the parents that it loads, directly or not, as a toolchain loads its
 * compiler and MPI library.
 *
 * @param direct the result of `loadsOf`, by file
 */
export function withLoadedParents(
  tree: readonly TreeModule[],
  direct: ReadonlyMap<string, readonly string[]>,
): ModuleEntry[] {
  const parents = new Set(tree.flatMap((one) => one.parents ?? []))
  const byName = Map.groupBy(tree, ({ name }) => name)
  const byDirectory = Map.groupBy(tree, ({ name }) => name.replace(/\/[^/]*$/, ''))
  return tree.map((module) => {
    const reached = new Set([module])
    for (const { file } of reached) {
      for (const name of direct.get(file) ?? []) {
        for (const one of byName.get(name) ?? byDirectory.get(name) ?? []) reached.add(one)
      }
    }
    const loads = [...reached]
      .map(({ name }) => name)
      .filter(
        (name) => name !== module.name && parents.has(name) && !module.parents?.includes(name),
      )
    return {
      name: module.name,
      parents: module.parents ?? [],
      loads: [...new Set(loads)].slice(0, 32),
    }
  })
}

/** Returns the highest version of the first modules that are named `NAME/VERSION`. */
export function softwareOf(entries: readonly ModuleEntry[]): OwnPlatform['software'] {
  const versions = new Map<string, string>()
  for (const entry of entries) {
    const [, name, version] =
      /^([A-Za-z][\w+.-]{0,40})\/v?(\d[\w.+-]{0,40})$/.exec(entry.name) ?? []
    if (name === undefined || version === undefined) continue
    const key = softwareAttribute(name)
    if (compareVersions(versions.get(key) ?? '', version) < 0) versions.set(key, version)
  }
  return [...versions]
    .sort(([a], [b]) => compareBytes(a, b))
    .slice(0, softwareMax)
    .map(([name, value]) => ({ name, value }))
}
