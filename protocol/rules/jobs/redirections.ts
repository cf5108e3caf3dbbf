// Finds the files to which a job script redirects output. The content of a new file does not show
// whether the task appended to it, so the results of several tasks are joined only on this evidence.

import { sha256Hex } from '../../base/crypto.ts'
import type { JobDocument } from './job.ts'

/** `header`: the script creates the file if it is missing, and then appends to it. */
export type Redirection = 'append' | 'header' | 'overwrite'

export type Redirections = (path: string) => Redirection | undefined

interface Target {
  readonly use: 'append' | 'overwrite' | 'test'
  /** The last path components, split at the parts that are known only at run time. */
  readonly pieces: readonly string[]
  /** The components may begin above the root of the tree. */
  readonly isAbsolute: boolean
}

const targetsMax = 256
const wordBytesMax = 1_024
const encodedLengthMax = 4_096
const operators = { append: '>>', overwrite: '>', test: 'test -e' } as const
const unknown = '\0'
const word = String.raw`((?:"[^"\n]*"|'[^'\n]*'|\$\([^()\n]*\)|\\.|[^\s;&|<>()'"\\])+)`
const uses = new RegExp(
  String.raw`(>>|>\|?|\btee(?: +-[-a-z]+)*(?= )|(?:\[|\btest) +(?:! +)?-[efs](?= ))[ \t]*${word}`,
  'g',
)
const assignments = new RegExp(String.raw`(?:^|[\s;])([A-Za-z_]\w*)=${word}`, 'g')

/** Carries the redirections of the job's helper scripts, which the job document does not contain. */
export const redirectionsVariable = 'GRIDNODE_REDIRECTIONS'

type Source = Pick<JobDocument, 'script' | 'args' | 'environment'>

export function redirectionsOf(document: Source): Redirections {
  const helpers = document.environment.find(({ name }) => name === redirectionsVariable)?.value
  const targets = targetsOf({ ...document, script: `${document.script}\n${helpers ?? ''}` })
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

/** Returns the value of `redirectionsVariable`, or undefined if no helper appends to a file. */
export function encodeRedirections(helpers: readonly string[]): string | undefined {
  const targets = helpers.flatMap((script) => targetsOf({ script, args: [], environment: [] }))
  if (!targets.some(({ use }) => use === 'append')) return undefined
  const lines = targets.map(
    ({ use, pieces, isAbsolute }) =>
      `${operators[use]} "${isAbsolute ? '/' : ''}${pieces.join('${?}')}"`,
  )
  const text = [...new Set(lines)].join('; ')
  // A part of the list could hide that a file is also overwritten.
  return text.length > encodedLengthMax ? undefined : text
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
