// [MISS-3] Stores and applies what the scan knows and a record does not show: which entries of a
// directory a pattern selects, and which tests of a file only decide on its header.

import { basename, dirname, isAbsolute } from 'node:path'
import { fixedDirectoryOf } from '../../../../protocol/scripts/shell/report-paths.ts'
import type { Scan } from '../../../../protocol/scripts/shell/scan-result.ts'
import {
  compilePattern,
  generalized,
  hasWildcard,
  isFixed,
  matches,
  star,
  unique,
  digits,
} from '../../../../protocol/scripts/shell/values.ts'
import { resolveLinks } from '../../../submit/local-paths.ts'

export interface Selection {
  /** The script has a pattern for this directory, which explains why a shell has listed it. */
  readonly isExplained: boolean
  selects(name: string): boolean
}

const patternsMax = 256
const patternsPerDirectoryMax = 32

/** Returns absolute patterns, and those of names in an unknown directory. A partial list would hide misses. */
export function patternsOf({ patterns, commands, isTruncated }: Scan): string[] {
  const hasOptions = commands.some(
    ({ words }) =>
      words[0] === 'shopt' && words.some((one) => /^((dot|ext|nocase)glob|globstar)$/.test(one)),
  )
  if (hasOptions) return [star, `.${star}`]
  const few = [...Map.groupBy(patterns, (one) => dirname(one)).values()].flatMap((group) =>
    group.length > patternsPerDirectoryMax ? generalized(group) : group,
  )
  if (isTruncated || few.length > patternsMax) return []
  return few.map((pattern) => {
    if (!isAbsolute(pattern)) return pattern
    const { directory } = fixedDirectoryOf(pattern)
    return resolveLinks(directory).real + pattern.slice(directory.length)
  })
}

export function selectionIn(directory: string, patterns: readonly string[] = []): Selection {
  const names = directory.split('/')
  const matcherOf = (pattern: string): ((name: string) => boolean) => {
    const steps = compilePattern(pattern.replaceAll(unique, digits))
    return (name) => (!name.startsWith('.') || pattern.startsWith('.')) && matches(steps, name)
  }
  const own = patterns.filter(isAbsolute).flatMap((pattern) => {
    const parts = pattern.split('/')
    const part = parts[names.length]
    const isHere = part && !isFixed(part) && names.every((name, at) => matcherOf(parts[at]!)(name))
    return isHere ? part : []
  })
  const matchers = [...own, ...patterns.filter((one) => one === basename(one))].map(matcherOf)
  return {
    isExplained: own.some(hasWildcard),
    selects: (name) => matchers.some((one) => one(name)),
  }
}

/** Returns the real paths of the files to which the script only appends, perhaps after a header. */
export function appendedFilesOf({ writes }: Scan): string[] {
  return [...Map.groupBy(writes, ({ path }) => path)]
    .filter(([path, all]) => isFixed(path) && all.some(({ mode }) => mode === 'append'))
    .filter(([, all]) => all.every(({ mode }) => mode === 'append' || mode === 'header'))
    .slice(0, patternsMax)
    .map(([path]) => resolveLinks(path).real)
}
