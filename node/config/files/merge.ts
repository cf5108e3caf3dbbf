// Merges the files of a config into one tree, and locates its keys for error messages.
//
// Invariants: tables are merged at every depth, in the order of the files. Any other value, including
// a list, may be set only once, so no file overrides another. Only init's defaults yield.

import { stringify } from 'smol-toml'
import { isTable } from '../fields.ts'
import { emptyTable, lineFinder, parseToml, TomlProblem, type Path, type Tree } from '../toml.ts'
import type { ConfigSource } from './sources.ts'

export interface ConfigIssue {
  readonly file: string
  /** 1-based. */
  readonly line: number
  /** Key path, such as `market.window`; empty for a TOML syntax error. */
  readonly key: string
  readonly message: string
}

interface Merged {
  /** Undefined if a file has a syntax error. */
  readonly tree: Tree | undefined
  readonly issues: readonly ConfigIssue[]
  /** Locates a path in the first file that has it, or else its nearest ancestor. */
  readonly issueAt: (path: Path, message: string) => ConfigIssue
}

interface ParsedFile extends Pick<Merged, 'issueAt'> {
  readonly tree: Tree
}

/** More than are shown. Locating a conflict searches all files. */
const conflictsMax = 100

export function mergeSources(sources: readonly ConfigSource[], defaults?: ConfigSource): Merged {
  const parsed = [...sources, ...(defaults ? [defaults] : [])].map(parseFile)
  const files = parsed.filter((one) => 'tree' in one)
  const issueAt = (path: Path, message: string): ConfigIssue => {
    let [best, bestDepth] = [files[0]!, 0]
    for (const [at, file] of files.entries()) {
      const depth = depthIn(file.tree, path)
      // A missing key is to be added to the administrator's files, not to the defaults.
      const isCandidate = at < sources.length || depth === path.length
      if (isCandidate && depth > bestDepth) [best, bestDepth] = [file, depth]
    }
    return best.issueAt(path, message)
  }
  const issues = parsed.filter((one) => 'message' in one)
  if (files.length < parsed.length) return { tree: undefined, issues, issueAt }
  const tree = emptyTable()
  for (const file of files.slice(0, sources.length)) {
    mergeInto(tree, file.tree, [], (path) => {
      if (issues.length >= conflictsMax) return
      const first = issueAt(path, '')
      issues.push(file.issueAt(path, `already set at ${first.file}:${first.line}; remove one`))
    })
  }
  if (defaults) mergeInto(tree, applicable(files.at(-1)!.tree, tree), [], () => {})
  return { tree, issues, issueAt }
}

/** Formats a valid tree as one file. */
export function treeText(tree: Tree): string {
  return stringify(tree, { numbersAsFloat: true })
}

/** Returns the values of a valid config by their dotted keys, in a comparable form. */
export function valuesByKey(text: string): Map<string, string> {
  const entries = (table: Tree, prefix: string): [string, string][] =>
    Object.entries(table).flatMap(([name, value]): [string, string][] =>
      isTable(value)
        ? entries(value, `${prefix}${name}.`)
        : [
            [
              prefix + name,
              stringify({ value })
                .trim()
                .replace(/^value = /, ''),
            ],
          ],
    )
  return new Map(entries(parseToml(text).tree, ''))
}

/** The defaults of `[scheduler]` are those of one kind of scheduler. */
function applicable({ scheduler: recorded, ...others }: Tree, { scheduler }: Tree): Tree {
  const { kind = 'embedded', apptainer = 'none' } = isTable(scheduler) ? scheduler : {}
  if (!isTable(recorded) || (recorded['kind'] ?? 'embedded') !== kind) return others
  // bubblewrap would take precedence over the administrator's choice.
  const { bubblewrap: _, ...rest } = recorded
  return { ...others, scheduler: apptainer === 'none' ? recorded : rest }
}

function mergeInto(
  target: Tree,
  added: Tree,
  parent: Path,
  onConflict: (path: Path) => void,
): void {
  for (const [name, value] of Object.entries(added)) {
    const path = [...parent, name]
    if (isTable(value)) {
      const table = (target[name] ??= emptyTable())
      if (isTable(table)) mergeInto(table, value, path, onConflict)
      else onConflict(path)
    } else if (name in target) onConflict(path)
    else target[name] = value
  }
}

/** Returns the length of the longest prefix of `path` that `tree` has. */
function depthIn(tree: unknown, [name, ...rest]: Path): number {
  const isPresent = name !== undefined && isTable(tree) && Object.hasOwn(tree, name)
  return isPresent ? 1 + depthIn(tree[name], rest) : 0
}

function parseFile({ file, text }: ConfigSource): ParsedFile | ConfigIssue {
  try {
    const document = parseToml(text)
    let lineOf: ((path: Path) => number) | undefined
    return {
      tree: document.tree,
      issueAt(path, message) {
        lineOf ??= lineFinder(document)
        return { file, line: lineOf(path), key: path.join('.'), message }
      },
    }
  } catch (error) {
    if (!(error instanceof TomlProblem)) throw error
    return { file, line: error.line, key: '', message: error.message }
  }
}
