// Reads the documents for tests, extracts their sections and tables, and compares lists.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert } from '../harness.ts'

export const root = join(import.meta.dirname, '../..')
export const read = (path: string): string => readFileSync(join(root, path), 'utf8')

export function filesBelow(folder: string, ending: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith(ending)).map((path) => `${folder}/${path}`)
}

/** Returns all pages of a guide as one text, for tests that find a procedure by its heading. */
export function readGuide(name: 'user' | 'admin'): string {
  return filesBelow(`docs/${name}`, '.md').map(read).join('\n')
}

/** Returns the TypeScript files, and the programs that they load. */
export function sourcesBelow(folder: string): string[] {
  return filesBelow(folder, '').filter((path) => /\.(tsx?|sh|awk|py)$/.test(path))
}

export function documents(): string[] {
  const ran = spawnSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '*.md'], {
    cwd: root, encoding: 'utf8',
  })
  assert.equal(ran.status, 0, `git lists the documents: ${ran.stderr}`)
  return ran.stdout.split('\n').filter((path) => path !== '' && existsSync(join(root, path)))
}

/**
 * Returns the lines from the heading that satisfies `holds` up to the next heading of the same
 * level.
 */
export function section(text: string, holds: (heading: string) => boolean): string {
  const lines = text.split('\n')
  const start = lines.findIndex((line) => /^#+ /.test(line) && holds(line))
  if (start < 0) return ''
  const level = lines[start]!.indexOf(' ')
  const end = lines.findIndex((line, at) =>
    at > start && /^#+ /.test(line) && line.indexOf(' ') <= level)
  return lines.slice(start, end < 0 ? undefined : end).join('\n')
}

/** Returns the indented blocks: commands and config lines. */
export function blocksOf(text: string): string[] {
  return [...text.matchAll(/(?:^ {4}.*\n|^\n(?= {4}))+/gm)]
    .map(([block]) => `${block.replace(/^ {4}/gm, '').trim()}\n`)
}

export function same(found: Iterable<string>, expected: Iterable<string>, what: string): void {
  const order = (values: Iterable<string>): string[] =>
    [...new Set(values)].toSorted((a, b) => (a < b ? -1 : 1))
  assert.equal(order(found), order(expected), what)
}

/** Returns the anchor that common renderers generate for a heading. */
export function anchorOf(heading: string): string {
  return heading.replace(/^#+ /, '').toLowerCase().replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-')
}
