// Reads `.gridnodeignore`, which names the paths that are neither sent with a job nor copied back.
// It follows gitignore(5), including files in subdirectories, with two differences that keep the
// files of earlier versions working: white space around a line is dropped, and a pattern with
// brackets also matches the name that has those brackets.
//
// Invariant: a file with a line that cannot be understood is refused, never partly applied.

import { lstatSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Ignore } from 'ignore'
import ignore from 'ignore'
import { formatBytes } from '../../../protocol/base/units.ts'
import { messageOf, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { mistakeIn } from './ignore-lint.ts'

export const ignoreName = '.gridnodeignore'

/**
 * Whether a path, relative to the root, or a directory above it is ignored. Without `isDirectory`,
 * as for a link, the path is ignored if it would be as a file or as a directory.
 *
 * @throws CommandFailure with the number and the fix of each refused line in a file on the way
 */
export type Ignores = (path: string, isDirectory?: boolean) => boolean

const fileBytesMax = 256 * 1024
const mistakesShown = 10
const lineCharactersShown = 80

/** Each file is read once, when the first path in its directory is checked. */
export function readIgnored(root: string): Ignores {
  const byDirectory = new Map<string, Ignore>()
  const rulesOf = (directory: string): Ignore => {
    const rules = byDirectory.get(directory) ?? read(directory)
    byDirectory.set(directory, rules)
    return rules
  }
  const read = (directory: string): Ignore => {
    if (directory === '') return withPatterns(undefined, patternsIn(root))
    const above = rulesOf(parentOf(directory))
    const own = above.ignores(`${directory}/`) ? [] : patternsIn(join(root, directory))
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

/** A pattern of a subdirectory's file, rewritten to be relative to the root. */
function movedBelow(directory: string, pattern: string): string {
  const negation = pattern.startsWith('!') ? '!' : ''
  const body = pattern.slice(negation.length)
  const rest = body.slice(0, -1).includes('/') ? body.replace(/^\//, '') : `**/${body}`
  return `${negation}/${directory.replaceAll(/[\\*?[]/g, '\\$&')}/${rest}`
}

function patternsIn(directory: string): readonly string[] {
  const file = join(directory, ignoreName)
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

/** The content of the file; '' when there is none. */
function textOf(file: string): string {
  const refused = (why: string): Error => usageFailure(printable(`${file} ${why}`))
  try {
    if (!lstatSync(file, { throwIfNoEntry: false })) return ''
  } catch {
    // Its parent is not a directory that can be entered, so nothing in there is sent.
    return ''
  }
  let bytes: Buffer | undefined
  try {
    const status = statSync(file)
    if (status.isFile() && status.size <= fileBytesMax) bytes = readFileSync(file)
  } catch (error) {
    throw refused(`cannot be read: ${messageOf(error)}`)
  }
  if (!bytes) throw refused(`must be a regular file of at most ${formatBytes(fileBytesMax)}`)
  if (bytes.includes(0)) {
    throw refused('contains NUL bytes, as UTF-16 does; save it as UTF-8')
  }
  return bytes.toString('utf8')
}

/** A CR alone ends a line too, except in brackets, where templates for macOS have one. */
function linesOf(text: string): readonly string[] {
  return text.split(/\r*\n|\r(?!\])/)
}

/** Drops white space and byte order marks around a line, except a final escaped space. */
function trimmed(line: string): string {
  const pattern = line.trim()
  const endsInEscape = pattern.replaceAll('\\\\', '').endsWith('\\')
  return endsInEscape && line.trimStart()[pattern.length] === ' ' ? `${pattern} ` : pattern
}

function withLiteralBrackets(pattern: string): readonly string[] {
  const isAmbiguous = pattern.includes('[') && !pattern.includes('\\') && !pattern.startsWith('!')
  return isAmbiguous ? [pattern, pattern.replaceAll('[', '\\[')] : [pattern]
}
