// Matches the pattern of `--each` against local files or S3 keys. The syntax is that of `--out`,
// except that hidden names match only if the pattern asks for them, as in a shell. A matching
// directory is one match, and is not searched further.

import { readdirSync, type Dirent } from 'node:fs'
import { join } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import {
  canPrune,
  enterName,
  matchAtRoot,
  matchingPatterns,
  type MatchState,
  type OutputPattern,
} from '../../../protocol/rules/jobs/output-patterns.ts'
import { failure, messageOf, usageFailure } from '../../base/failure.ts'
import { statusOf } from '../local-paths.ts'

interface EachPattern {
  /** The leading directories that have no wildcard, with a trailing slash; may be empty. */
  readonly base: string
  readonly rest: OutputPattern
}

export function splitPattern(text: string): EachPattern {
  const names = text.replace(/\/+$/, '').split('/')
  const wildcard = names.findIndex((name) => /[*?]/.test(name))
  const fixed = wildcard < 0 ? names.length - 1 : wildcard
  const rest = names.slice(fixed).filter((name) => name !== '')
  return {
    base: fixed === 0 ? '' : `${names.slice(0, fixed).join('/')}/`,
    rest: { text, names: rest, directoryOnly: text.endsWith('/') },
  }
}

/** Returns the matching paths, relative to `directory`, in the order of their task numbers. */
export function localMatches(directory: string, pattern: OutputPattern): string[] {
  const matches: string[] = []
  const walk = (prefix: string, state: MatchState): void => {
    for (const entry of entriesOf(join(directory, prefix))) {
      const path = prefix + entry.name
      const next = enter(pattern, state, entry.name)
      if (!next) continue
      const isLink = entry.isSymbolicLink()
      const isDirectory = (isLink ? statusOf(join(directory, path)) : entry)?.isDirectory() === true
      if (isMatch(pattern, next, isDirectory)) checkCount(matches.push(path), pattern)
      // Following links below `**` could loop.
      else if (isDirectory && !(isLink && pattern.names.includes('**'))) walk(`${path}/`, next)
    }
  }
  walk('', matchAtRoot([pattern]))
  return inTaskOrder(matches)
}

/** Returns the match that a key belongs to: the key itself, or a directory above it. */
export function matchOfKey(key: string, pattern: OutputPattern): string | undefined {
  const names = key.split('/')
  let state: MatchState | undefined = matchAtRoot([pattern])
  for (const [at, name] of names.entries()) {
    state = enter(pattern, state, name)
    if (!state) return undefined
    if (isMatch(pattern, state, at < names.length - 1)) return names.slice(0, at + 1).join('/')
  }
  return undefined
}

/** Sorts by UTF-8 bytes, as S3 does. */
export function inTaskOrder(matches: Iterable<string>): string[] {
  return Array.from(matches, (match) => ({ match, bytes: Buffer.from(match) }))
    .toSorted((a, b) => Buffer.compare(a.bytes, b.bytes))
    .map(({ match }) => match)
}

export function checkCount(count: number, { text }: OutputPattern): void {
  if (count <= limits.tasksPerJob) return
  throw usageFailure(`--each: ${text} has more than ${limits.tasksPerJob} matches`)
}

function enter(pattern: OutputPattern, state: MatchState, name: string): MatchState | undefined {
  if (name.startsWith('.') && !pattern.names.some((one) => one.startsWith('.'))) return undefined
  const next = enterName([pattern], state, name)
  return canPrune(next) ? undefined : next
}

function isMatch(pattern: OutputPattern, state: MatchState, isDirectory: boolean): boolean {
  return matchingPatterns([pattern], state, isDirectory ? 'directory' : 'file').length > 0
}

function entriesOf(directory: string): Dirent[] {
  try {
    return readdirSync(directory, { withFileTypes: true })
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw failure('no_input', `--each: cannot read ${directory}: ${messageOf(error)}`)
  }
}
