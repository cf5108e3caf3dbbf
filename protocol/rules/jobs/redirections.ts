// [INHERIT-7] States which files a job only appends to. The content of a file does not show that, so
// the results of several tasks are joined only on this evidence.

import { sha256Hex } from '../../base/crypto.ts'
import { exceedsBytes } from '../../base/encoding.ts'
import { fileUsesOf } from './data/file-uses.ts'
import { isComplete, type Lookup } from './data/lookups.ts'
import { redirectionsMax, type JobFacts } from './job-facts.ts'
import { absolutePathOf } from './roots.ts'

/** `header`: the script writes one line if the file is missing, and then appends to it. */
export type Redirection = 'append' | 'header' | 'overwrite'

/** `recorded`: the script states nothing, but the host has seen the task only append [MISS-1]. */
export type AppendEvidence = Redirection | 'recorded'

export type Redirections = (path: string) => AppendEvidence | undefined

type Stated = (path: string) => Redirection | undefined

export interface StatedRedirection {
  readonly mode: Redirection
  /** A path of the job's tree, in which `anyText` and `anyNumber` match within one name. */
  readonly pattern: string
}

export const anyText = '\uFDD0'
export const anyNumber = '\uFDD1'

const patternsBytesMax = 16_384
const precedence = ['overwrite', 'header', 'append'] as const

export function redirectionsOf({ redirections = [] }: Pick<JobFacts, 'redirections'>): Stated {
  const listed = redirections.map(({ mode, pattern }) => ({ mode, pattern: compiled(pattern) }))
  return (path) => {
    const names = path.split('/')
    const found = listed.filter(({ pattern }) => matchesNames(pattern, names))
    return precedence.find((mode) => found.some((one) => one.mode === mode))
  }
}

/** A complete record of a task, whose tree has its root at `seenAt`, overrules what its script states. */
export function withRecordedAppends(
  stated: Redirections | undefined,
  lookups: readonly Lookup[],
  seenAt: string,
): Redirections {
  if (!isComplete(lookups)) return (path) => stated?.(path)
  const uses = fileUsesOf(lookups)
  return (path) => {
    const [own, location] = [stated?.(path), absolutePathOf(seenAt, path)]
    const other = own === 'overwrite' ? own : undefined
    if (uses.has(location, 'opened', 'deleted')) return other
    if (own === 'header') return own
    if (!uses.has(location, 'appended') || uses.has(location, 'written')) return other
    return own === 'append' ? own : 'recorded'
  }
}

export function isAppend(evidence: AppendEvidence | undefined): boolean {
  return evidence !== undefined && evidence !== 'overwrite'
}

/** Returns the statements of a job's document. Groups that exceed its limits are omitted entirely. */
export function listedRedirections(
  groups: readonly (readonly StatedRedirection[])[],
): StatedRedirection[] {
  let listed = new Map<string, StatedRedirection>()
  for (const group of groups.slice(0, redirectionsMax)) {
    const all = new Map([...listed, ...group.map((one) => [one.mode + one.pattern, one] as const)])
    if (all.size <= redirectionsMax && !exceedsBytes([...all.keys()].join(''), patternsBytesMax))
      listed = all
  }
  return [...listed.values()]
}

/** Matches the pattern of a `StatedRedirection`, without backtracking. */
export function matchesPattern(pattern: string, path: string): boolean {
  return matchesNames(compiled(pattern), path.split('/'))
}

/** In a name with both kinds of marks, a number matches any text. */
function compiled(pattern: string) {
  return pattern
    .split('/')
    .map((name) => ({ pieces: name.split(/[\uFDD0\uFDD1]+/), isNumeric: !name.includes(anyText) }))
}

function matchesNames(pattern: ReturnType<typeof compiled>, names: readonly string[]): boolean {
  if (pattern.length !== names.length) return false
  return pattern.every(({ pieces, isNumeric }, level) => {
    const name = names[level]!
    if (!name.startsWith(pieces[0]!) || !name.endsWith(pieces.at(-1)!)) return false
    let at = pieces[0]!.length
    for (let index = 1; index < pieces.length; index++) {
      const piece = pieces[index]!
      const isLast = index === pieces.length - 1
      const found = isLast
        ? name.length - piece.length
        : name.indexOf(piece, at + Number(isNumeric))
      if (found < at || (isNumeric && !/^\d+$/.test(name.slice(at, found)))) return false
      at = found + piece.length
    }
    return at === name.length
  })
}

/** Files up to this size are compared by `linesDigestOf`. */
export const linesBytesMax = 4 * 1024 * 1024

/** Identifies a text regardless of the order of its lines, in which concurrent appends differ. */
export function linesDigestOf(text: string): string {
  const lines = text.split('\n').toSorted((a, b) => (a < b ? -1 : a > b ? 1 : 0))
  return sha256Hex(lines.join('\n'))
}
