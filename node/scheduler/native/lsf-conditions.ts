// [NATIVE-10] Evaluates an LSF dependency on jobs that have run at other sites. Pure.

import { limits } from '../../../protocol/base/limits.ts'
import { parseRanges, rangesHave, type Ranges } from '../../../protocol/base/ranges.ts'
import { operandOf, type LsfJob } from '../lsf/job-blocks.ts'

export interface Term {
  /** `done`, `exit`, `ended`, `started` or `post_done`. */
  readonly kind: string
  /** An ID, or a name with wildcards. */
  readonly job: string
  readonly isName: boolean
  /** '' for the entire job, `*` for the corresponding element, or a list of indices. */
  readonly indices: string
}

export type Element = Pick<
  LsfJob,
  'id' | 'index' | 'name' | 'user' | 'state' | 'pendingReason' | 'submitEpochMs'
>

export interface Known {
  /** The elements of each job that LSF lists, in the order of their indices. */
  readonly jobs: ReadonlyMap<string, readonly Element[]>
  /** The unsuccessful tasks of each job that has left and ended. */
  readonly outcomes: ReadonlyMap<string, Ranges>
  /** The jobs that only bhist has, and shows as finished. */
  readonly purged: ReadonlySet<string>
  readonly nowEpochMs: number
  /** JOB_DEP_LAST_SUB: a name without a wildcard selects only the latest job. */
  readonly isLastOnly: boolean
}

export type Verdict =
  | { readonly kind: 'waits'; readonly remaining: string }
  /** Without `replacement`, LSF would not start the job either. */
  | { readonly kind: 'never'; readonly term: string; readonly replacement?: string }
  | { readonly kind: 'unknown' }

/** Longer than the pause between two of the agent's checks. */
const recentMsMax = 120_000
const termPattern =
  /^[( ]*(?:(done|exit|ended|started|post_done) ?\( ?)?(?:"([^"]+)"|'([^']+)'|([\w.*/:+@-]+(?:\[[^\]]*\])?))[) ]*$/

/** Returns undefined unless the expression is a conjunction of conditions on the states of jobs. */
export function lsfTerms(expression: string): Term[] | undefined {
  const parts = expression
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/\bnum(done|exit|ended) ?\( ?(\d+) ?, ?\* ?\)/g, '$1($2)')
    .split('&&')
  const terms = parts.flatMap((part) => {
    const [, kind = 'done', double, single, bare] = termPattern.exec(part) ?? []
    const [, job, indices = ''] =
      /^([^[]+)(?:\[([^\]]+)\])?$/.exec(double ?? single ?? bare ?? '') ?? []
    if (job === undefined || (!/^\*?$/.test(indices) && !rangesIn(indices))) return []
    return { kind, job, indices, isName: bare === undefined || /\D/.test(job) }
  })
  return terms.length === parts.length ? terms : undefined
}

/** LSF resolves a name when the dependent job is submitted. */
export function idsOf({ job, isName }: Term, dependent: Element, known: Known): string[] {
  if (!isName) return known.jobs.has(job) ? [job] : []
  const ids = [...known.jobs.values()]
    .map(([first]) => first!)
    .filter(
      ({ id, name, user }) => +id < +dependent.id && user === dependent.user && matches(job, name),
    )
    .map(({ id }) => id)
    .toSorted((a, b) => +a - +b)
  return known.isLastOnly && !job.includes('*') ? ids.slice(-1) : ids
}

/** The names in a new job's dependency still select what they did at its submission. */
export function isRecent({ submitEpochMs }: Element, { nowEpochMs }: Known): boolean {
  return nowEpochMs < submitEpochMs + recentMsMax
}

export function isInvalid({ pendingReason }: Element): boolean {
  return /invalid or never satisfied/i.test(pendingReason)
}

/** The remaining conditions have IDs, because `bmod` would resolve a name again. */
export function verdictOn(terms: readonly Term[], dependent: Element, known: Known): Verdict {
  const remaining: string[] = []
  for (const term of terms) {
    const ids = idsOf(term, dependent, known)
    // A condition that a purged job did not meet shows only in the pending reason.
    const isOpen = /dependency condition not satisfied/i.test(dependent.pendingReason)
    const isCertain = term.isName
      ? ids.length > 0 && (isOpen || isRecent(dependent, known))
      : ids.length > 0 || (isOpen && known.purged.has(term.job))
    if (!isCertain) return { kind: 'unknown' }
    for (const id of ids) {
      const text = `${term.kind}(${id}${term.indices && `[${term.indices}]`})`
      const unsuccessful = known.outcomes.get(id)
      if (!unsuccessful) {
        remaining.push(text)
        continue
      }
      const elements = selected(term, known.jobs.get(id)!, dependent, known)
      if (elements.length === 0) return { kind: 'unknown' }
      const unmet = elements.find(({ index }) =>
        rangesHave(unsuccessful, index) ? term.kind.endsWith('done') : term.kind === 'exit',
      )
      if (!unmet) continue
      const replacement = `done(${operandOf(unmet)}) && exit(${operandOf(unmet)})`
      return { kind: 'never', term: text, ...(term.kind === 'exit' && { replacement }) }
    }
  }
  return { kind: 'waits', remaining: remaining.join(' && ') }
}

function selected(
  { indices }: Term,
  all: readonly Element[],
  dependent: Element,
  { jobs }: Known,
): readonly Element[] {
  if (indices === '') return all
  const ranges = rangesIn(indices)
  if (ranges) return all.filter(({ index }) => rangesHave(ranges, index))
  const siblings = jobs.get(dependent.id)!
  return siblings.length === all.length ? [all[siblings.indexOf(dependent)]!] : []
}

function rangesIn(indices: string): Ranges | undefined {
  return parseRanges(indices, { last: limits.taskNumberMax })
}

function matches(pattern: string, name: string): boolean {
  const [first = '', ...parts] = pattern.split('*')
  const last = parts.pop()
  if (last === undefined) return name === first
  let at = first.length
  for (const part of parts)
    at = name.includes(part, at) ? name.indexOf(part, at) + part.length : Infinity
  return name.startsWith(first) && name.endsWith(last) && at <= name.length - last.length
}
