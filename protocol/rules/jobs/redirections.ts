// [INHERIT-7] States which files a job only appends to. The content of a file does not show that, so
// the results of several tasks are joined only on this evidence.
//
// The submitter lists the files in a variable, as shell text that a home of version 0.4.0 also reads.
// The regular expressions here read the scripts of released clients, which send no complete list.

import { sha256Hex } from '../../base/crypto.ts'
import { exceedsBytes } from '../../base/encoding.ts'
import { redirectionsVariable } from './carried-fields.ts'
import { fileUsesOf } from './data/file-uses.ts'
import { appendedPaths, isComplete, type Lookup } from './data/lookups.ts'
import { decodeVariables } from './job-variables.ts'
import type { JobDocument } from './job.ts'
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

interface Target {
  readonly use: 'append' | 'overwrite' | 'test'
  /** The last path components, split at the parts that are known only at run time. */
  readonly pieces: readonly string[]
  /** The components may begin above the root of the tree. */
  readonly isAbsolute: boolean
}

const targetsMax = 256
const wordBytesMax = 1_024
const encodedBytesMax = 16_384
/** Starts a complete list. It and the operators are part of the protocol. */
const completeMark = ': complete'
const operators = { overwrite: '>', header: 'test -e', append: '>>' } as const
const precedence = ['overwrite', 'header', 'append'] as const
const unknown = '\0'
const word = String.raw`((?:"[^"\n]*"|'[^'\n]*'|\$\([^()\n]*\)|\\.|[^\s;&|<>()'"\\])+)`
const uses = new RegExp(
  String.raw`(>>|>\|?|\btee(?: +-[-a-z]+)*(?= )|(?:\[|\btest) +(?:! +)?-[efs](?= ))[ \t]*${word}`,
  'g',
)
const assignments = new RegExp(String.raw`(?:^|[\s;])([A-Za-z_]\w*)=${word}`, 'g')

type Source = Pick<JobDocument, 'script' | 'args' | 'environment'>

export function redirectionsOf(document: Source): Stated {
  const value = decodeVariables(document).named.get(redirectionsVariable) ?? ''
  return value.startsWith(completeMark)
    ? listedRedirections(value)
    : releasedRedirections({ ...document, script: `${document.script}\n${value}` })
}

/** A complete record of a task, whose tree has its root at `seenAt`, overrules what its script states. */
export function withRecordedAppends(
  stated: Redirections | undefined,
  lookups: readonly Lookup[],
  seenAt: string,
): Redirections {
  if (!isComplete(lookups)) {
    const appended = appendedPaths(lookups)
    return (path) =>
      stated?.(path) ?? (appended.has(absolutePathOf(seenAt, path)) ? 'recorded' : undefined)
  }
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

/**
 * Returns the value of `redirectionsVariable`, or undefined if a home finds no append without it
 * and there is none. Groups that exceed the size limit are omitted entirely.
 */
export function encodeRedirections(
  { script, args }: Pick<Source, 'script' | 'args'>,
  groups: readonly (readonly StatedRedirection[])[],
): string | undefined {
  const hasAppend = groups.some((group) => group.some(({ mode }) => mode === 'append'))
  if (!hasAppend && ![script, ...args].some((text) => />>|\btee /.test(text))) return undefined
  let listed = new Set([completeMark])
  for (const group of groups.slice(0, targetsMax)) {
    const all = new Set([...listed, ...group.map(statementOf)])
    if (all.size <= targetsMax && !exceedsBytes([...all].join('; '), encodedBytesMax)) listed = all
  }
  return [...listed].join('; ')
}

/** COMPAT(0.4) A special character is written as a variable, which version 0.4.0 reads as any text. */
function statementOf({ mode, pattern }: StatedRedirection): string {
  const name = pattern.replaceAll(
    /[\p{Cc}"'`$\\;=\uFDD0\uFDD1]/gu,
    (char) => `\${#${char.charCodeAt(0)}}`,
  )
  return `${operators[mode]} "${name}"${mode === 'header' ? ` || > "${name}"` : ''}`
}

/** Reads a complete value of `redirectionsVariable`. */
function listedRedirections(value: string): Stated {
  const statements = value.slice(0, encodedBytesMax).split('; ', targetsMax)
  const listed = statements.map((statement) => {
    const [operator = '', name = ''] = statement.split('"')
    const pattern = name.replaceAll(/\$\{#(\d{1,5})\}/g, (_, code) =>
      String.fromCharCode(Number(code)),
    )
    return { operator: operator.trim(), pattern: compiled(pattern) }
  })
  return (path) => {
    const names = path.split('/')
    const found = listed.filter(({ pattern }) => matchesNames(pattern, names))
    return precedence.find((mode) => found.some(({ operator }) => operator === operators[mode]))
  }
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

function releasedRedirections(document: Source): Stated {
  const targets = targetsOf(document)
  return (path) => {
    const matching = targets.filter((target) => matches(target, path))
    const exact = matching.filter(({ pieces, use }) => pieces.length === 1 && use !== 'test')
    const has = (use: Target['use']): boolean =>
      (exact.length > 0 && use !== 'test' ? exact : matching).some((one) => one.use === use)
    if (!has('append')) return has('overwrite') ? 'overwrite' : undefined
    if (!has('overwrite')) return 'append'
    return has('test') ? 'header' : 'overwrite'
  }
}

function targetsOf(document: Source): Target[] {
  const text = [document.script, ...document.args].join('\n').replaceAll(/^[ \t]*#.*$/gm, '')
  const values = new Map(document.environment.map(({ name, value }) => [name, value]))
  for (const [at, value] of document.args.entries()) values.set(String(at + 1), value)
  const assigned = new Set<string>()
  for (const [, name = '', value = ''] of text.matchAll(assignments)) {
    const expanded = expand(value, values)
    values.set(name, assigned.has(name) && values.get(name) !== expanded ? unknown : expanded)
    assigned.add(name)
  }
  const targets = new Map<string, Target>()
  for (const [, operator = '', target = ''] of text.matchAll(uses)) {
    const names = expand(target, values).split('/')
    const start = names.slice(0, -1).findLastIndex((name) => /^(\.{0,2}|~)$|\0/.test(name)) + 1
    const pieces = names.slice(start).join('/').split(unknown)
    if (pieces.join('') === '' || targets.size >= targetsMax) continue
    const use = useOf(operator)
    targets.set(`${use} ${pieces.join(unknown)}`, {
      use,
      pieces,
      isAbsolute: start > 0 && names[0] !== '.',
    })
  }
  return [...targets.values()]
}

function useOf(operator: string): Target['use'] {
  if (operator === '>>' || /^tee.* (-[a-z]*a|--append)/.test(operator)) return 'append'
  return /^(>|tee)/.test(operator) ? 'overwrite' : 'test'
}

function expand(text: string, values: ReadonlyMap<string, string>): string {
  return text
    .slice(0, wordBytesMax)
    .replaceAll(/\$\([^()]*\)|`[^`]*`/g, unknown)
    .replaceAll(/["'\\]/g, '')
    .replaceAll(
      /\$(?:\{([^}]*)\}|([A-Za-z_]\w*|\d))/g,
      (_, braced?: string, bare?: string) => values.get(braced ?? bare ?? '') ?? unknown,
    )
    .slice(0, wordBytesMax)
}

function matches({ pieces, isAbsolute }: Target, path: string): boolean {
  const names = path.split('/')
  const own = pieces
    .join(unknown)
    .split('/')
    .slice(isAbsolute ? -names.length : 0)
  const [first = '', ...rest] = own.join('/').split(unknown)
  const tail = names.slice(-own.length).join('/')
  const last = rest.pop()
  if (last === undefined) return tail === first
  let at = tail.startsWith(first) ? first.length : -1
  for (const piece of rest) {
    const found = at < 0 ? -1 : tail.indexOf(piece, at)
    at = found < 0 ? -1 : found + piece.length
  }
  return at >= 0 && tail.slice(at).endsWith(last)
}

/** Files up to this size are compared by `linesDigestOf`. */
export const linesBytesMax = 4 * 1024 * 1024

/** Identifies a text regardless of the order of its lines, in which concurrent appends differ. */
export function linesDigestOf(text: string): string {
  const lines = text.split('\n').toSorted((a, b) => (a < b ? -1 : a > b ? 1 : 0))
  return sha256Hex(lines.join('\n'))
}
