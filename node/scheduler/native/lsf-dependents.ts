// [NATIVE-4] [NATIVE-10] Modifies the owner's LSF jobs: placeholders, and the jobs that depend on them.

import { formatRanges, rangesHave, rangesOf } from '../../../protocol/base/ranges.ts'
import { dayMs, minuteMs } from '../../../protocol/base/units.ts'
import { clock } from '../../system/clock.ts'
import { SchedulerFailure } from '../driver.ts'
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

const deferralMs = 180 * dayMs
const stoppedMax = 10_000
const stopped = new Set<string>()
const listingAgeMsMax = 5 * minuteMs
const commandMs = 10_000
/** The pending jobs of all users. A slow listing, or its failure, is reused for longer. */
let clusterWide: { dueMs: number; readonly jobs: Promise<readonly LsfJob[]> } | undefined

export const lsfDependents = {
  defer,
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
    if (found) return { id: found.id, why }
    const foreign = (await allDependents(shell, signal)).find(
      (job) =>
        job.user !== user &&
        job.dependency.includes(String(id)) &&
        mayName(job.dependency, { id, name: '' }),
    )
    return foreign && { id: foreign.id, why: 'it belongs to another user' }
  },
  async resolveDependents(shell, parents, signal) {
    const all = await listJobs(shell, ['-a', '-u', parents[0]!.user], signal)
    const notices: string[] = []
    const removed = new Set(parents.flatMap(({ id, isRemoved }) => (isRemoved ? String(id) : [])))
    const requeued = Map.groupBy(
      all.filter(({ id, state }) => removed.has(id) && state === 'PEND'),
      ({ id }) => Number(id),
    )
    for (const [id, elements] of requeued) {
      const error = await defer(shell, { id, tasks: tasksOf(elements) }, false, signal)
      notices.push(
        `job ${id} was requeued, so its run at another site no longer counts for dependent jobs${error ? `; its begin time remains: ${error}` : ''}`,
      )
    }
    const known = await knownOf(
      shell,
      { all, parents: parents.filter(({ id }) => !requeued.has(id)) },
      signal,
    )
    const dependents = all.filter(
      ({ id, dependency }) => dependency !== '' && !known.outcomes.has(id),
    )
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

/** volclava's `bmod -bn` sets the year 2106, so a job that returns gets the next minute instead. */
async function defer(
  shell: NativeShell,
  target: NativeTarget,
  isDeferred: boolean,
  signal: AbortSignal,
): Promise<string | undefined> {
  const epochMs =
    Math.ceil((clock.now() + (isDeferred ? deferralMs : commandMs)) / minuteMs) * minuteMs
  const time = new Date(epochMs).toISOString().slice(5, 16).replaceAll(/\D/g, ':')
  // The job's dependency has been met, and bmod would resolve it again.
  const options = ['-b', time, ...(isDeferred ? ['-wn'] : [])]
  const error = await errorOf(shell, ['bmod', ...options, nameOf(target)], signal)
  // A minute that has begun means a later day. The caller repeats the command after an error.
  if (clock.now() >= epochMs) throw new Error('bmod was too slow to set a begin time')
  return error
}

function allDependents(shell: NativeShell, signal: AbortSignal): Promise<readonly LsfJob[]> {
  const startMs = clock.monotonicMs()
  if (clusterWide && startMs < clusterWide.dueMs) return clusterWide.jobs
  const jobs = listJobs(shell, ['-p', '-u', 'all'], signal)
    .then((all) => all.filter(({ dependency }) => dependency !== ''))
    .finally(() => {
      clusterWide!.dueMs =
        startMs + Math.min(listingAgeMsMax, 100 * (clock.monotonicMs() - startMs))
    })
  clusterWide = { dueMs: Infinity, jobs }
  return jobs
}

async function knownOf(
  shell: NativeShell,
  { all, parents }: { readonly all: readonly LsfJob[]; readonly parents: readonly Parent[] },
  signal: AbortSignal,
): Promise<Known> {
  const own = new Set(all.map(({ id }) => id))
  const expressions = new Set(all.filter(isPending).map(({ dependency }) => dependency))
  const ids = new Set(parents.map(({ id }) => String(id)))
  const terms = [...expressions]
    .map((one) => lsfTerms(one) ?? [])
    .filter((some) => some.some(({ job, isName }) => isName || ids.has(job)))
    .flat()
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
  // Without a job's history, its dependent is held and reported.
  const withoutHistory = (error: unknown): LsfJob[] => {
    if (error instanceof SchedulerFailure) return []
    throw error
  }
  const past =
    unlisted.length > 0 ? await pastJobs(shell, unlisted, signal).catch(withoutHistory) : []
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
  const { id, dependency, startEpochMs } = first
  const cause = `LSF takes a job that has run at another site for a failed one in '${dependency}'`
  if (!isPending(first)) {
    const isDoubtful = verdict.kind === 'never' || !lsfTerms(dependency)
    return startEpochMs > 0 && isDoubtful ? `may have started wrongly: ${cause}` : undefined
  }
  const tasks = tasksOf(elements)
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
    // A job that the owner has resumed is not held again.
    const key = `${name} ${dependency}`
    if (stopped.has(key)) return undefined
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
    if (stopped.size < stoppedMax) stopped.add(key)
    const state = unheld ? `may start wrongly or never (${unheld})` : 'is held'
    return `${state}: ${cause}${error ? ` (${error})` : ''}; correct that with bmod -w, and run bresume`
  }
  if (verdict.kind !== 'never') return undefined
  return `can never start, because ${verdict.term} is false; remove it with bkill '${name}'`
}

function tasksOf(elements: readonly LsfJob[]): NativeTarget['tasks'] {
  return elements[0]!.index === 0 ? undefined : rangesOf(elements.map(({ index }) => index))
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
