// Parses the config's TOML and translates released names into standard ones. An empty section may
// be repeated, also under its other name: init used to write every section, and administrators
// append examples from the manual to such files.

import { parse, TomlError } from 'smol-toml'
import { standardPath, standardValue } from '../../protocol/api/config-aliases.ts'
import { isTable } from './fields.ts'
import { headersOf, withQuotedDates } from './toml-lines.ts'

/**
 * @throws TomlError for invalid TOML, including a repeated section whose earlier occurrence has
 * keys.
 */
export function parseTree(text: string): Record<string, unknown> {
  try {
    return treeOf(text)
  } catch (error) {
    if (!(error instanceof TomlError)) throw error
    const joined = withoutEmpty(text)
    if (joined === text) throw error
    return treeOf(joined)
  }
}

function treeOf(text: string): Record<string, unknown> {
  return parse(withQuotedDates(text), { integersAsBigInt: true })
}

/** Removes the headers of empty sections that are repeated later. Line numbers are preserved. */
function withoutEmpty(text: string): string {
  const headers = headersOf(text)
  const lines = text.split('\n')
  const lastLines = new Map(headers.map(({ name, line }) => [name, line]))
  for (const { name, line, isEmpty } of headers) {
    if (isEmpty && lastLines.get(name) !== line) lines[line - 1] = ''
  }
  return lines.join('\n')
}

/** Returns the line of an earlier header identical to the one at `line`, or undefined. */
export function openedBefore(text: string, line: number): number | undefined {
  const headers = headersOf(text)
  const here = headers.find((one) => one.line === line)
  return headers.find(({ name, line: at }) => name === here?.name && at < line)?.line
}

type Path = readonly string[]

interface StandardTree {
  readonly tree: Record<string, unknown>
  /** Pairs of paths in the file that name the same key or section. */
  readonly duplicates: readonly (readonly [first: Path, second: Path])[]
  /** Translates a path in `tree` into the names that the file uses. */
  readonly asWritten: (path: Path) => Path
}

/** The depth of `project.NAME.key`. No deeper key has an alias. */
const aliasDepthMax = 3

export function withStandardNames(parsed: Record<string, unknown>): StandardTree {
  const duplicates: [Path, Path][] = []
  const writtenNames = new Map<string, string>()
  const translate = (table: Record<string, unknown>, parent: Path): Record<string, unknown> => {
    const entries = new Map<string, unknown>()
    for (const [written, value] of Object.entries(table)) {
      const inFile = [...parent, written]
      const path = standardPath(inFile)
      const [id, name] = [JSON.stringify(path), path.at(-1)!]
      const other = writtenNames.get(id)
      if (other !== undefined && !yieldsTo(table[other], value)) {
        if (!yieldsTo(value, table[other])) duplicates.push([[...parent, other], inFile])
        continue
      }
      writtenNames.set(id, written)
      const hasKeys = isTable(value) && path.length < aliasDepthMax
      entries.set(name, hasKeys ? translate(value, inFile) : standardValue(path, value))
    }
    return Object.fromEntries(entries)
  }
  return {
    tree: translate(parsed, []),
    duplicates,
    asWritten: (path) =>
      path.map((name, at) => writtenNames.get(JSON.stringify(path.slice(0, at + 1))) ?? name),
  }
}

function yieldsTo(section: unknown, other: unknown): boolean {
  return isTable(section) && isTable(other) && Object.keys(section).length === 0
}
