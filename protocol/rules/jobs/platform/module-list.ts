// Defines the list of a site's environment modules, and finds the modules that `module load` would
// not find in it [PLATFORM-3].
//
// The list is one string of sorted lines and is searched in place, because a home keeps the lists
// of many sites with thousands of modules each. An unsorted list only misrepresents its own site.

import { sha256Hex } from '../../../base/crypto.ts'
import { compareBytes } from '../../../base/ids.ts'
import { hash, list, openRecord, text, type Shaped } from '../../../base/shape.ts'

/** Enough for about 20,000 modules. */
const linesBytesMax = 900_000
const loadedMax = 100
const matchesMax = 500
const namePattern = /^\w[\w+.@/:~-]{0,199}$/

export const moduleListFields = {
  /** The hash of the other fields. The site's offer has the same value. */
  digest: hash(),
  /** The characters before which a version may be cut: with `.`, `gcc/9` selects `gcc/9.3`. */
  separators: text({ bytesMax: 16 }),
  /** The modules that every login shell has loaded. */
  loaded: list(text({ bytesMax: 200 }), { max: loadedMax }),
  /**
   * Sorted lines `NAME[ PARENTS[ LOADS]]`, each with a newline. NAME becomes available once all
   * PARENTS are loaded, and LOADS are the parents of other modules that it loads. Both are
   * separated by commas.
   */
  lines: text({ bytesMax: linesBytesMax }),
}
const moduleListShape = openRecord(moduleListFields)
export type ModuleList = Shaped<typeof moduleListShape>

export interface ModuleEntry {
  readonly name: string
  readonly parents?: readonly string[]
  readonly loads?: readonly string[]
}

interface MissingModule {
  readonly name: string
  /** Present if the site has the module, but only after these are loaded. */
  readonly parents?: readonly string[]
}

/** Omits invalid names, and the modules beyond the size limit, which `omitted` counts. */
export function moduleListOf(
  entries: readonly ModuleEntry[],
  site: Pick<ModuleList, 'separators' | 'loaded'>,
): { readonly modules: ModuleList; readonly omitted: number } {
  const all = entries
    .filter(({ name, parents = [], loads = [] }) => [name, ...parents, ...loads].every(isName))
    .map(({ name, parents = [], loads = [] }) => `${[name, parents, loads].join(' ').trimEnd()}\n`)
  let length = 0
  const unique = [...new Set(all)].sort(compareBytes)
  const kept = unique.filter((line) => (length += line.length) <= linesBytesMax)
  const loaded = site.loaded.filter(isName).slice(0, loadedMax)
  const content = { separators: site.separators, loaded, lines: kept.join('') }
  return {
    modules: { digest: digestOf(content), ...content },
    omitted: unique.length - kept.length,
  }
}

export function digestOf(content: Omit<ModuleList, 'digest'>): ModuleList['digest'] {
  const { separators, loaded, lines } = content
  return sha256Hex('gridnode/v1/modules\n', JSON.stringify([separators, loaded]), lines)
}

/** Returns the first of `names` that cannot be loaded, if they are loaded in this order. */
export function missingModule(
  modules: ModuleList,
  names: readonly string[],
  { hasFullNames = false } = {},
): MissingModule | undefined {
  const loaded = new Set(modules.loaded)
  for (const name of names) {
    const matches = matchingModules(modules, name).filter(
      (one) => !hasFullNames || one.name === name,
    )
    const available = matches.filter(({ parents }) => parents.every((one) => loaded.has(one)))
    if (available.length === 0) return { name, ...(matches[0] && { parents: matches[0].parents }) }
    // Any of the matches may be the default.
    for (const match of available) for (const one of [match.name, ...match.loads]) loaded.add(one)
  }
  return undefined
}

/** A name selects the module of that name, the modules below it, and those of a longer version. */
export function matchingModules(
  { lines, separators }: ModuleList,
  name: string,
): Required<ModuleEntry>[] {
  const ends = ['\n', ' ', '/', ...(name.includes('/') ? separators : '')]
  return ends
    .flatMap((end) => linesStartingWith(lines, name + end))
    .map((line) => {
      const [found = '', ...others] = line.split(' ')
      const [parents = [], loads = []] = others.map((one) => (one === '' ? [] : one.split(',', 32)))
      return { name: found, parents, loads }
    })
}

function linesStartingWith(lines: string, prefix: string): string[] {
  const endOf = (start: number): number => lines.indexOf('\n', start) + 1 || lines.length
  let [low, high] = [0, lines.length]
  while (low < high) {
    const middle = (low + high) >> 1
    const start = middle === 0 ? 0 : Math.max(low, lines.lastIndexOf('\n', middle - 1) + 1)
    if (compareBytes(lines.slice(start, start + prefix.length), prefix) < 0) low = endOf(start)
    else high = start
  }
  const found: string[] = []
  for (let at = low; lines.startsWith(prefix, at) && found.length < matchesMax; at = endOf(at)) {
    found.push(lines.slice(at, endOf(at)).trimEnd())
  }
  return found
}

function isName(name: string): boolean {
  return namePattern.test(name)
}

/** Returns the literal names that a modulefile in Lua or Tcl loads. */
export function loadsOf(modulefile: string): string[] {
  const call = /^(?![ \t]*(?:--|#)).*?\b(?:(?:always_)?load|depends_on)\s*\(([^)]*)\)/gm
  const command = /^[ \t]*(?:module[ \t]+(?:load|add)|depends-on|always-load)[ \t]+(.*)/gm
  return [...modulefile.matchAll(call), ...modulefile.matchAll(command)].flatMap(
    ([, operands = '']) => operands.match(/\w[\w+./-]*/g) ?? [],
  )
}

/** Returns the attribute under which a site publishes one version of a module. */
export function softwareAttribute(module: string): string {
  return `software_${module.toLowerCase().replaceAll(/[^a-z0-9]/g, '_')}`
}
