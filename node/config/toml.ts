// Reads TOML as people write it into a config: the file of init has every section, and lines from
// the manual come after it, with the header of a section that is there already.

import { parse, TomlError } from 'smol-toml'
import { headersOf } from './toml-lines.ts'

/** @throws TomlError for what is no TOML; of a section that has keys twice it names the first. */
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

/** Headers with nothing below them go where the same one comes again. Lines keep their numbers. */
function withoutEmpty(text: string): string {
  const headers = headersOf(text)
  const lines = text.split('\n')
  const lastLines = new Map(headers.map(({ name, line }) => [name, line]))
  for (const { name, line, isEmpty } of headers) {
    if (isEmpty && lastLines.get(name) !== line) lines[line - 1] = ''
  }
  return lines.join('\n')
}

/** The line of the same header above the one at `line`; undefined: there is none. */
export function openedBefore(text: string, line: number): number | undefined {
  const headers = headersOf(text)
  const here = headers.find((one) => one.line === line)
  return headers.find(({ name, line: at }) => name === here?.name && at < line)?.line
}
