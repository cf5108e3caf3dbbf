// Merges the files of a config into one tree with standard names, and locates its keys for error
// messages.
//
// Invariants: tables are merged at every depth, in the order of the files. Any other value, including
// a list, may be set only once, so no file overrides another. Only init's defaults yield.

import { stringify, TomlError } from 'smol-toml'
import { standardPath } from '../../../protocol/api/config-aliases.ts'
import { isTable } from '../fields.ts'
import { tomlLines } from '../toml-lines.ts'
import { openedBefore, parseTree, withStandardNames } from '../toml.ts'
import type { ConfigSource } from './sources.ts'

type Path = readonly string[]
type Tree = Record<string, unknown>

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
  /** Locates a standard path in the first file that has it, or else its nearest ancestor. */
  readonly issueAt: (path: Path, message: string) => ConfigIssue
}

interface ParsedFile extends Merged {
  readonly tree: Tree
}

/** Exceeds the depth of any config key, and limits the recursion. */
const depthMax = 8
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
  const issues = parsed.flatMap((one) => ('tree' in one ? one.issues : [one]))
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

/** Returns the values of a valid config by their standard dotted keys, in a comparable form. */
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
  return new Map(entries(withStandardNames(parseTree(text)).tree, ''))
}

/** The defaults of `[scheduler]` are those of one kind of scheduler. */
function applicable({ scheduler: recorded, ...others }: Tree, { scheduler }: Tree): Tree {
  const { kind = 'embedded', apptainer = 'none' } = isTable(scheduler) ? scheduler : {}
  if (!isTable(recorded) || (recorded['kind'] ?? 'embedded') !== kind) return others
  // bubblewrap would take precedence over the administrator's choice.
  const { bubblewrap: _, ...rest } = recorded
  return { ...others, scheduler: apptainer === 'none' ? recorded : rest }
}

/** Has no prototype, because `__proto__` and `constructor` are valid TOML keys. */
function emptyTable(): Tree {
  return Object.create(null) as Tree
}

function mergeInto(
  target: Tree,
  added: Tree,
  parent: Path,
  onConflict: (path: Path) => void,
): void {
  for (const [name, value] of Object.entries(added)) {
    const path = [...parent, name]
    if (isTable(value) && path.length < depthMax) {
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

function parseFile(source: ConfigSource): ParsedFile | ConfigIssue {
  const { file, text } = source
  let written: Tree
  try {
    written = parseTree(text)
  } catch (error) {
    if (error instanceof TomlError) return syntaxIssue(source, error)
    throw error
  }
  const { tree, duplicates, asWritten } = withStandardNames(written)
  const lines = tomlLines(text)
  const locate = (path: Path, message: string): ConfigIssue => ({
    file,
    line: lines.lineOf(path),
    key: path.join('.'),
    message,
  })
  const issues = duplicates.map(([first, second]) => {
    const other = `${first.join('.')} on line ${lines.lineOf(first)}`
    return locate(second, `same as ${other}; use only the name ${standardPath(first).at(-1)}`)
  })
  return { tree, issues, issueAt: (path, message) => locate(asWritten(path), message) }
}

function syntaxIssue({ file, text }: ConfigSource, error: TomlError): ConfigIssue {
  const what = error.message.split('\n')[0]?.replace(/^Invalid TOML document: /, '') ?? ''
  const hint = /[\u00a0\u2018-\u201e]/.test(text.split('\n')[error.line - 1] ?? '')
    ? '; retype the non-breaking spaces or typographic quotes in this line'
    : ''
  const before = openedBefore(text, error.line)
  const message =
    before === undefined
      ? `invalid TOML at column ${error.column}: ${what}${hint}`
      : `this section is already defined on line ${before}; merge the two`
  return { file, line: error.line, key: '', message }
}
