// Parses the config's TOML into values and the positions of their keys. An empty section may be
// repeated later, because init writes every section and administrators append examples from the
// manual to that file.

import { getStaticTOMLValue, ParseError, parseTOML, type AST } from 'toml-eslint-parser'

export type Path = readonly string[]
export type Tree = Record<string, unknown>

/** A section header or an assignment. */
export interface Statement {
  /** The full path of its key. */
  readonly path: Path
  readonly node: AST.TOMLTable | AST.TOMLKeyValue
}

export interface TomlDocument {
  /** Integers are bigints. */
  readonly tree: Tree
  /** In the order of the text. Includes the keys of inline tables, except those in lists. */
  readonly statements: readonly Statement[]
}

export class TomlProblem extends Error {
  readonly line: number

  constructor(line: number, message: string) {
    super(message)
    this.line = line
  }
}

/** Exceeds the depth of any config key, and limits the recursion. */
const depthMax = 32
/** Exceeds the number of sections. Each repetition parses the text again. */
const repetitionsMax = 64

/** @throws TomlProblem */
export function parseToml(text: string): TomlDocument {
  const tree = emptyTable()
  const statements: Statement[] = []
  const assign = (table: Tree, node: AST.TOMLKeyValue, parent: Path, isListed = false): void => {
    const keys = getStaticTOMLValue(node.key)
    const path = limited([...parent, ...keys], node)
    if (!isListed) statements.push({ path, node })
    tableAt(table, keys.slice(0, -1))[keys.at(-1)!] = valueOf(node.value, path, isListed)
  }
  const valueOf = (node: AST.TOMLContentNode, path: Path, isListed: boolean): unknown => {
    if (node.type === 'TOMLValue') return scalarOf(node, path)
    if (node.type === 'TOMLArray')
      return node.elements.map((one, at) => valueOf(one, limited([...path, `${at}`], one), true))
    const table = emptyTable()
    for (const one of node.body) assign(table, one, path, isListed)
    return table
  }
  for (const node of syntaxOf(text)) {
    if (node.type === 'TOMLKeyValue') {
      assign(tree, node, [])
      continue
    }
    const path = limited(node.resolvedKey.map(String), node)
    statements.push({ path, node })
    const table = tableAt(tree, node.resolvedKey)
    for (const one of node.body) assign(table, one, path)
  }
  return { tree, statements }
}

/** Has no prototype, because `__proto__` and `constructor` are valid TOML keys. */
export function emptyTable(): Tree {
  return Object.create(null) as Tree
}

export function isSamePath(a: Path, b: Path): boolean {
  return a.length === b.length && a.every((name, at) => name === b[at])
}

/**
 * Returns a function that finds the 1-based line of a key, or of its nearest ancestor in the text.
 */
export function lineFinder({ statements }: TomlDocument): (path: Path) => number {
  const lines = new Map<string, number>()
  const prefixes = (path: Path): string[] =>
    path.map((_, at) => JSON.stringify(path.slice(0, path.length - at)))
  for (const { path, node } of statements) {
    for (const prefix of prefixes(path)) lines.getOrInsert(prefix, node.loc.start.line)
    lines.set(JSON.stringify(path), node.loc.start.line)
  }
  return (path) => lines.get(prefixes(path).find((prefix) => lines.has(prefix)) ?? '') ?? 1
}

/** Replaces a range of offsets. */
export function spliced(text: string, [from, until]: AST.Range, replacement: string): string {
  return text.slice(0, from) + replacement + text.slice(until)
}

function limited(path: Path, node: AST.TOMLNode): Path {
  if (path.length <= depthMax) return path
  throw new TomlProblem(node.loc.start.line, `expected at most ${depthMax} levels of nesting`)
}

/** Creates the missing tables on a path, in which a number is the index of a `[[table]]`. */
function tableAt(root: Tree, path: readonly (string | number)[]): Tree {
  return path.reduce(
    (table, name, at) =>
      (table[name] ??= typeof path[at + 1] === 'number' ? [] : emptyTable()) as Tree,
    root,
  )
}

function scalarOf(node: AST.TOMLValue, path: Path): unknown {
  if (node.kind === 'integer') return node.bigint
  // These keys take a day in the site's time zone, with or without quotes.
  const isDay = node.kind === 'local-date' && ['start', 'end'].includes(path.at(-1)!)
  return isDay ? node.datetime : node.value
}

/** Replaces the header of an empty section that is repeated with spaces, which keeps all positions. */
function syntaxOf(written: string): AST.TOMLTopLevelTable['body'] {
  let text = written
  for (let count = 0; ; count++) {
    const parsed = parse(text)
    if (!(parsed instanceof ParseError)) return parsed
    const lines = text.split('\n')
    const earlier = earlierSection(lines, parsed.lineNumber)
    if (!earlier) throw syntaxProblem(parsed, lines[parsed.lineNumber - 1] ?? '')
    const { body, loc, range } = earlier
    if (body.length > 0 || count === repetitionsMax) {
      const what = `this section is already defined on line ${loc.start.line}; merge the two`
      throw new TomlProblem(parsed.lineNumber, what)
    }
    text = spliced(text, range, ' '.repeat(range[1] - range[0]))
  }
}

/** If `line` has a section header, returns the same section from the lines before it. */
function earlierSection(lines: readonly string[], line: number): AST.TOMLTable | undefined {
  const sectionsIn = (part: readonly string[]): AST.TOMLTable[] => {
    const parsed = parse(`${part.join('\n')}\n`)
    const tables =
      parsed instanceof ParseError ? [] : parsed.filter((one) => one.type === 'TOMLTable')
    return tables.filter(({ kind }) => kind === 'standard')
  }
  const [here] = sectionsIn(lines.slice(line - 1, line))
  if (!here) return undefined
  return sectionsIn(lines.slice(0, line - 1)).find(({ key }) =>
    isSamePath(getStaticTOMLValue(key), getStaticTOMLValue(here.key)),
  )
}

function parse(text: string): AST.TOMLTopLevelTable['body'] | ParseError {
  try {
    return parseTOML(text, { tomlVersion: '1.1' }).body[0].body
  } catch (error) {
    if (error instanceof ParseError) return error
    // The parser recurses into nested values.
    if (error instanceof RangeError)
      throw new TomlProblem(1, 'invalid TOML: a value is too long or too deeply nested')
    throw error
  }
}

function syntaxProblem({ lineNumber, column, message }: ParseError, line: string): TomlProblem {
  const hint = /[\u00a0\u2018-\u201e]/.test(line)
    ? '; retype the non-breaking spaces or typographic quotes in this line'
    : ''
  return new TomlProblem(lineNumber, `invalid TOML at column ${column + 1}: ${message}${hint}`)
}
