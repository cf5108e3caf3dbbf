// Reads the pattern files `.gridnodeignore` and `.gridnoderesults`.
// They follow gitignore(5), including files in subdirectories, with two differences that keep a
// private file from being sent by mistake: whitespace around a line is trimmed, and a pattern with
// brackets also matches a name that contains them literally.
//
// Invariant: a file with an invalid line is rejected, never partially applied.

import { lstatSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Ignore } from 'ignore'
import ignore from 'ignore'
import { formatBytes } from '../../../protocol/base/units.ts'
import { messageOf, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { attempt } from '../local-paths.ts'
import { mistakeIn } from './ignore-lint.ts'

export const ignoreName = '.gridnodeignore'

/**
 * Returns whether a path relative to the root, or one of its ancestors, is ignored. Without
 * `isDirectory`, as for a link, the path is ignored if it matches as a file or as a directory.
 *
 * @throws CommandFailure with the line number and a fix for each invalid line in an applicable file
 */
export type Ignores = (path: string, isDirectory?: boolean) => boolean

const fileBytesMax = 256 * 1024
const mistakesShown = 10
const lineCharactersShown = 80

/** Creates the matcher. Each ignore file is read once, when its directory is first checked. */
export function readIgnored(root: string, name = ignoreName): Ignores {
  const byDirectory = new Map<string, Ignore>()
  const rulesOf = (directory: string): Ignore => {
    const rules = byDirectory.get(directory) ?? read(directory)
    byDirectory.set(directory, rules)
    return rules
  }
  const read = (directory: string): Ignore => {
    if (directory === '') return withPatterns(undefined, patternsIn(root, name))
    const above = rulesOf(parentOf(directory))
    const own = above.ignores(`${directory}/`) ? [] : patternsIn(join(root, directory), name)
    if (own.length === 0) return above
    return withPatterns(
      above,
      own.map((pattern) => movedBelow(directory, pattern)),
    )
  }
  return (path, isDirectory) => {
    if (path === '') return false
    const rules = rulesOf(parentOf(path))
    return (
      (isDirectory !== true && rules.ignores(path)) ||
      (isDirectory !== false && rules.ignores(`${path}/`))
    )
  }
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

function withPatterns(above: Ignore | undefined, patterns: readonly string[]): Ignore {
  return ignore({ ignoreCase: false, allowRelativePaths: true })
    .add(above ?? [])
    .add(patterns)
}

/** Rewrites a pattern from a subdirectory's ignore file to be relative to the root. */
function movedBelow(directory: string, pattern: string): string {
  const negation = pattern.startsWith('!') ? '!' : ''
  const body = pattern.slice(negation.length)
  const rest = body.slice(0, -1).includes('/') ? body.replace(/^\//, '') : `**/${body}`
  return `${negation}/${directory.replaceAll(/[\\*?[]/g, '\\$&')}/${rest}`
}

function patternsIn(directory: string, name: string): readonly string[] {
  const file = join(directory, name)
  const lines = linesOf(textOf(file))
    .map((line, at) => ({ number: at + 1, pattern: trimmed(line) }))
    .filter(({ pattern }) => pattern !== '' && !pattern.startsWith('#'))
  const mistakes = lines.flatMap(({ number, pattern }) => {
    const mistake = mistakeIn(pattern, directory)
    const shown = pattern.slice(0, lineCharactersShown)
    return mistake ? printable(`${file}, line ${number}: '${shown}': ${mistake}`) : []
  })
  if (mistakes.length === 0) return lines.flatMap(({ pattern }) => withLiteralBrackets(pattern))
  const more = mistakes.length - mistakesShown
  throw usageFailure(
    [...mistakes.slice(0, mistakesShown), ...(more > 0 ? [`and ${more} more lines`] : [])].join(
      '\n',
    ),
  )
}

/** Returns the content of the file, or '' if it does not exist. */
function textOf(file: string): string {
  const refused = (why: string): Error => usageFailure(printable(`${file} ${why}`))
  // If the parent is not an accessible directory, nothing in it is sent.
  if (!attempt(() => lstatSync(file, { throwIfNoEntry: false }))) return ''
  let bytes: Buffer | undefined
  try {
    const status = statSync(file)
    if (status.isFile() && status.size <= fileBytesMax) bytes = readFileSync(file)
  } catch (error) {
    throw refused(`cannot be read: ${messageOf(error)}`)
  }
  if (!bytes) throw refused(`must be a regular file of at most ${formatBytes(fileBytesMax)}`)
  if (bytes.includes(0)) {
    throw refused('contains NUL bytes and may be UTF-16; save it as UTF-8')
  }
  return bytes.toString('utf8')
}

/** Splits lines. A lone CR also ends a line, except before `]`, as in templates for macOS. */
function linesOf(text: string): readonly string[] {
  return text.split(/\r*\n|\r(?!\])/)
}

/** Trims whitespace and byte order marks from a line, but preserves a trailing escaped space. */
function trimmed(line: string): string {
  const pattern = line.trim()
  const endsInEscape = pattern.replaceAll('\\\\', '').endsWith('\\')
  return endsInEscape && line.trimStart()[pattern.length] === ' ' ? `${pattern} ` : pattern
}

function withLiteralBrackets(pattern: string): readonly string[] {
  const isAmbiguous = pattern.includes('[') && !pattern.includes('\\') && !pattern.startsWith('!')
  return isAmbiguous ? [pattern, pattern.replaceAll('[', '\\[')] : [pattern]
}
