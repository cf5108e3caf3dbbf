// [NATIVE-4] [NATIVE-10] Modifies the owner's LSF jobs: placeholders, and the jobs that depend on them.

import { formatRanges, rangesHave, rangesOf } from '../../../protocol/base/ranges.ts'
import { clock } from '../../system/clock.ts'
import { operandOf, type LsfJob } from '../lsf/job-blocks.ts'
import { failure, listJobs, pastJobs } from '../lsf/job-queries.ts'
import { isUnreachable } from '../lsf/output.ts'
import {
  idsOf,
  isInvalid,
  isRecent,
  lsfTerms,
  verdictOn,
  type Known,
  type Verdict,
} from './lsf-conditions.ts'
import { mayName } from './lsf.ts'
import type { NativeDialect, NativeShell, NativeTarget, Parent } from './native-dialect.ts'

export const lsfDependents = {
  // The job waits for its own end, because volclava's `bmod -bn` cannot remove a begin time.
  async defer(shell, target, isDeferred, signal) {
    const name = nameOf(target)
    if (isDeferred && !(await errorOf(shell, ['bmod', '-w', `ended(${target.id})`, name], signal)))
      return undefined
    // If only that condition is refused, the hold must do.
    return errorOf(shell, ['bmod', '-wn', name], signal)
  },
  async throttle(shell, id, tasks, signal) {
    const error = await errorOf(shell, ['bmod', '-J', `%${tasks}`, String(id)], signal)
    const isMoot = error && !(await listJobs(shell, [String(id)], signal)).some(isPending)
    if (error && !isMoot) throw new Error(error)
  },
  async unsafeDependent(shell, { id, user }, signal) {
    const all = await listJobs(shell, ['-u', user], signal)
    const name = all.find((job) => job.id === String(id))?.name ?? ''
    const found = all.find(
      (job) =>
        job.id !== String(id) &&
        isPending(job) &&
        mayName(job.dependency, { id, name }) &&
        !lsfTerms(job.dependency)?.every(
          ({ kind, isName }, _, terms) => kind !== 'started' && (!isName || terms.length === 1),
        ),
    )
    const why =
      'a run at another site can satisfy only done, exit and ended, of one name or of IDs joined by &&'
    return found && { id: found.id, why }
  },
  async resolveDependents(shell, parents, signal) {
    const all = await listJobs(shell, ['-a', '-u', parents[0]!.user], signal)
    const known = await knownOf(shell, { all, parents }, signal)
    const dependents = all.filter(
      ({ id, dependency }) => dependency !== '' && !known.outcomes.has(id),
    )
    const notices: string[] = []
    for (const same of Map.groupBy(
      dependents,
      (job) => `${job.id} ${job.state} ${job.dependency}`,
    ).values()) {
      for (const [verdict, elements] of verdictsOn(same, known)) {
        const notice = await apply(shell, verdict, elements, signal)
        if (notice !== undefined) notices.push(`job ${same[0]!.id} ${notice}`)
      }
    }
    return { notices, listed: [...known.outcomes.keys()].map(Number) }
  },
} satisfies Partial<NativeDialect>

async function knownOf(
  shell: NativeShell,
  { all, parents }: { readonly all: readonly LsfJob[]; readonly parents: readonly Parent[] },
  signal: AbortSignal,
): Promise<Known> {
  const own = new Set(all.map(({ id }) => id))
  const expressions = new Set(all.filter(isPending).map(({ dependency }) => dependency))
  const terms = [...expressions].flatMap((one) => lsfTerms(one) ?? [])
  const missing = new Set(terms.flatMap(({ job, isName }) => (isName || own.has(job) ? [] : job)))
  const others =
    missing.size > 0 ? await listJobs(shell, ['-a', '-u', 'all', ...missing], signal) : []
  let parameters = ''
  // volclava has only the second option.
  for (const option of terms.some(({ isName }) => isName) ? ['-a', '-l'] : [])
    parameters += (await shell.run({ argv: ['bparams', option] }, signal)).stdout
  const jobs = Map.groupBy(
    [...all, ...others].toSorted((a, b) => a.index - b.index),
    ({ id }) => id,
  )
  // The owner may have requeued a placeholder, which then gets an outcome of its own.
  const isUnrun = ({ startEpochMs }: LsfJob): boolean => startEpochMs === 0
  const current = parents.filter(
    ({ id }) => own.has(String(id)) && jobs.get(String(id))!.some(isUnrun),
  )
  const unlisted = [...missing].filter((id) => !jobs.has(id))
  const past = unlisted.length > 0 ? await pastJobs(shell, unlisted, signal) : []
  const purged = new Set(past.map(({ id }) => id))
  for (const { id, state } of past) if (state !== 'DONE' && state !== 'EXIT') purged.delete(id)
  return {
    purged,
    nowEpochMs: clock.now(),
    jobs,
    outcomes: new Map(current.map(({ id, unsuccessful }) => [String(id), unsuccessful])),
    isLastOnly: /\bJOB_DEP_LAST_SUB *= *[1Yy]/.test(parameters),
  }
}

/** Groups elements that have one dependency by its verdict. Returns nothing if no parent affects it. */
function verdictsOn(same: readonly LsfJob[], known: Known): [Verdict, readonly LsfJob[]][] {
  const first = same[0]!
  const terms = lsfTerms(first.dependency)
  const parents = [...known.outcomes.keys()].map((id) => known.jobs.get(id)!)
  if (!terms) {
    const isNamed = parents.some(([one]) =>
      mayName(first.dependency, { id: Number(one!.id), name: one!.name }),
    )
    return isNamed ? [[{ kind: 'unknown' }, same]] : []
  }
  // No placeholder has caused that.
  if (isInvalid(first) && !parents.flat().some(({ state }) => state === 'EXIT')) return []
  // In volclava, a name selects all of the user's jobs, and thus any placeholder.
  const isAffected = terms.some((term) =>
    idsOf(term, first, known).some(
      (id) => known.outcomes.has(id) || (term.isName && isInvalid(first)),
    ),
  )
  if (!isAffected) return []
  if (isInvalid(first) && !isRecent(first, known) && terms.some(({ isName }) => isName))
    return [[{ kind: 'never', term: first.dependency }, same]]
  const groups = terms.some(({ indices }) => indices === '*')
    ? [...Map.groupBy(same, (one) => JSON.stringify(verdictOn(terms, one, known))).values()]
    : [same]
  return groups.map((group) => [verdictOn(terms, group[0]!, known), group])
}

/** Returns a notice for the owner. */
async function apply(
  shell: NativeShell,
  verdict: Verdict,
  elements: readonly LsfJob[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const first = elements[0]!
  const { id, index, dependency, startEpochMs } = first
  const cause = `LSF takes a job that has run at another site for a failed one in '${dependency}'`
  if (!isPending(first)) {
    const isDoubtful = verdict.kind === 'never' || !lsfTerms(dependency)
    return startEpochMs > 0 && isDoubtful ? `may have started wrongly: ${cause}` : undefined
  }
  const tasks = index === 0 ? undefined : rangesOf(elements.map((one) => one.index))
  const name = nameOf({ id: Number(id), tasks })
  const text =
    verdict.kind === 'waits'
      ? verdict.remaining
      : verdict.kind === 'never'
        ? (verdict.replacement ?? dependency)
        : undefined
  const error =
    text === undefined || text === dependency
      ? undefined
      : await errorOf(shell, ['bmod', ...(text ? ['-w', text] : ['-wn']), name], signal)
  // A job whose conditions are met cannot start too early, so it needs no hold. The next round retries.
  if (text === '' && error !== undefined) {
    const waits = (await listJobs(shell, [id], signal)).some(isPending)
    return waits ? `may never start: ${cause} (${error})` : undefined
  }
  if (text === undefined || error !== undefined) {
    const unheld =
      first.state === 'PEND' ? await errorOf(shell, ['bstop', name], signal) : undefined
    const now = (await listJobs(shell, [id], signal)).filter((one) =>
      rangesHave(tasks ?? [[0, 0]], one.index),
    )
    // It may have started since it was listed, and bstop has then suspended it.
    for (const started of first.state === 'PEND' ? now.filter((one) => !isPending(one)) : []) {
      const refusal = await errorOf(shell, ['bresume', operandOf(started)], signal)
      if (refusal) return `may be suspended; run bresume '${name}' (${refusal})`
    }
    if (!now.some(isPending)) return undefined
    const state = unheld ? `may start wrongly or never (${unheld})` : 'is held'
    return `${state}: ${cause}${error ? ` (${error})` : ''}; correct that with bmod -w, and run bresume`
  }
  if (verdict.kind !== 'never') return undefined
  return `can never start, because ${verdict.term} is false; remove it with bkill '${name}'`
}

function isPending({ state }: LsfJob): boolean {
  return state === 'PEND' || state === 'PSUSP'
}

function nameOf({ id, tasks }: NativeTarget): string {
  return tasks ? `${id}[${formatRanges(tasks)}]` : String(id)
}

async function errorOf(
  shell: NativeShell,
  argv: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const result = await shell.run({ argv }, signal)
  if (result.code === 0) return undefined
  const error = failure(argv[0]!, result)
  if (isUnreachable(result.stderr)) throw error
  return error.message
}
