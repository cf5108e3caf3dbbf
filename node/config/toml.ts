// Parses TOML, tolerating a repeated header of an empty section. The file that init writes contains
// every section, and administrators append examples from the manual that repeat a header.

import { parse, TomlError } from 'smol-toml'
import { headersOf } from './toml-lines.ts'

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
  return parse(text, { integersAsBigInt: true })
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
