// Matches files against a job's output patterns. Matching proceeds one path component at a time, so
// a directory walk can prune subtrees in which nothing can match. It never backtracks across
// components, so its cost is bounded.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { pathErrorOf, type StageRefusal } from './manifest.ts'

export const outputPatternsMax = 256
export const outputPatternBytesMax = 16 * 1024

/** A validated output pattern [STAGE-8]; `names` are its components without the trailing '/'. */
export interface OutputPattern {
  readonly text: string
  readonly names: readonly string[]
  /** The pattern ended in '/', so it matches a directory's contents but not a file of that name. */
  readonly directoryOnly: boolean
}

/**
 * Parses output patterns, which are relative to the job's directory. Within a component, '*'
 * matches any string and '?' one character. The component '**' matches zero or more components. A
 * matching directory is included recursively. There are no character classes or escapes, and a
 * leading dot is not special.
 */
export function parseOutputPatterns(
  texts: readonly string[],
): Outcome<readonly OutputPattern[], StageRefusal> {
  const length = texts.reduce((sum, one) => sum + one.length, 0)
  const over =
    texts.length > outputPatternsMax
      ? { what: 'output patterns', count: texts.length, countMax: outputPatternsMax }
      : { what: 'characters of patterns', count: length, countMax: outputPatternBytesMax }
  if (over.count > over.countMax) return refuse({ reason: 'too_many', ...over })
  const patterns: OutputPattern[] = []
  for (const one of texts) {
    const directoryOnly = one.endsWith('/') && one !== '/'
    const path = directoryOnly ? one.slice(0, -1) : one
    const problem = pathErrorOf(path)
    if (problem) return refuse({ reason: 'bad_path', path: one, fault: problem })
    patterns.push({ text: one, names: path.split('/'), directoryOnly })
  }
  return ok(patterns)
}

/**
 * The match state at a directory: for each pattern, a set of positions in its n components.
 * Position n means that this directory matched, and n + 1 that an ancestor matched.
 */
export type MatchState = readonly (readonly number[])[]

export function matchAtRoot(patterns: readonly OutputPattern[]): MatchState {
  return patterns.map((pattern) => closure(pattern.names, [0]))
}

/** Advances the state by one component, in at most |name| × |pattern| steps per pattern. */
export function enterName(
  patterns: readonly OutputPattern[],
  state: MatchState,
  name: string,
): MatchState {
  return patterns.map(({ names }, index) => {
    const next: number[] = []
    for (const position of state[index] ?? []) {
      if (position >= names.length) return [names.length + 1]
      const expected = names[position] ?? ''
      if (expected === '**') next.push(position)
      else if (matchName(expected, name)) next.push(position + 1)
    }
    return closure(names, next)
  })
}

/** Checks whether nothing at or below this directory can match. */
export function canPrune(state: MatchState): boolean {
  return state.every((positions) => positions.length === 0)
}

/** Returns the indexes of the patterns that match in this state. */
export function matchingPatterns(
  patterns: readonly OutputPattern[],
  state: MatchState,
  kind: 'file' | 'directory',
): number[] {
  const taken: number[] = []
  patterns.forEach(({ names, directoryOnly }, index) => {
    const min = kind === 'file' && directoryOnly ? names.length + 1 : names.length
    if (state[index]?.some((position) => position >= min)) taken.push(index)
  })
  return taken
}

/** Returns the matching paths in their given order, and the patterns without a match. */
export function matchOutputs(
  patterns: readonly OutputPattern[],
  tree: { readonly files: readonly string[]; readonly directories: readonly string[] },
): { files: string[]; directories: string[]; missing: string[] } {
  const used = new Set<number>()
  const taken =
    (kind: 'file' | 'directory') =>
    (path: string): boolean => {
      let state = matchAtRoot(patterns)
      for (const name of path.split('/')) state = enterName(patterns, state, name)
      const by = matchingPatterns(patterns, state, kind)
      for (const index of by) used.add(index)
      return by.length > 0
    }
  const files = tree.files.filter(taken('file'))
  const directories = tree.directories.filter(taken('directory'))
  const missing = patterns.filter((_, index) => !used.has(index)).map((pattern) => pattern.text)
  return { files, directories, missing }
}

/**
 * Checks whether `pattern` ('*' and '?') matches all of `name`. On a mismatch only the last '*' is
 * extended, so there are at most |name| × |pattern| steps.
 */
export function matchName(pattern: string, name: string): boolean {
  let at = 0
  let to = 0
  let star = -1
  let starTook = 0
  while (to < name.length) {
    const expected = pattern[at]
    if (expected === '*') {
      star = at++
      starTook = to
    } else if (expected === '?') {
      to += (name.codePointAt(to) ?? 0) > 0xffff ? 2 : 1
      at++
    } else if (expected !== undefined && expected === name[to]) {
      to++
      at++
    } else if (star >= 0) {
      at = star + 1
      to = ++starTook
    } else {
      return false
    }
  }
  while (pattern[at] === '*') at++
  return at === pattern.length
}

/** Adds the positions that a '**' may skip to, each once, in ascending order. */
function closure(names: readonly string[], positions: readonly number[]): number[] {
  const all = new Set<number>()
  for (const start of positions) {
    let position = start
    all.add(position)
    while (names[position] === '**' && !all.has(position + 1)) all.add(++position)
  }
  return [...all].toSorted((a, b) => a - b)
}
