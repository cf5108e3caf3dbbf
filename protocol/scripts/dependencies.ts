// Resolves the jobs that a job depends on, from ids, id prefixes, decimal ids and names. The caller
// performs the lookups, so the command line and the daemon apply the same rules.

import { jobOfDecimal } from '../base/decimal-id.ts'
import { isPattern } from '../base/name-pattern.ts'
import { ok, refuse, type Outcome } from '../base/outcome.ts'
import type { ResolvedDependencies } from './job-document.ts'
import { dependenciesMax } from './options/dependency-syntax.ts'
import type { DependenciesOption } from './options/job-options.ts'

/**
 * A lookup at the job's home. `id` may be a prefix. A name selects only the submitter's jobs, newest
 * first: `newest` needs one job with exactly this name, `all` every job that matches * and ?, and
 * `open` those that have not finished.
 */
export type JobLookup =
  | { readonly kind: 'id'; readonly id: string }
  | { readonly kind: 'newest' | 'all' | 'open'; readonly name: string }

/** Full job ids, or `ambiguous` if an id prefix matches several jobs. */
export type FoundJobs = readonly string[] | 'ambiguous'

export interface BadDependency {
  readonly reason: 'unknown_job' | 'bad_job'
  readonly detail: string
}

/** Yields each lookup, and expects its result as the argument of `next`. */
type Resolution<Value> = Generator<JobLookup, Outcome<Value, BadDependency>, FoundJobs>

/**
 * A name selects the newest job, even if it has finished, and a pattern selects all that match. A
 * repeated dependency counts once.
 *
 * @param isGridEngine as in Grid Engine's qsub, a name selects all jobs, and may select none
 */
export function* resolveDependencies(
  dependencies: DependenciesOption | undefined,
  isGridEngine = false,
): Resolution<ResolvedDependencies> {
  const found = new Map<string, ResolvedDependencies[number]>()
  for (const { kind, job: reference, delaySeconds } of dependencies?.list ?? []) {
    const jobs = kind === 'singleton' ? ok(['']) : yield* jobsOf(reference, isGridEngine)
    if (!jobs.ok) return jobs
    // Finished jobs satisfy `afterany`, so a long history of one name must not exceed the limit.
    const skipsFinished =
      kind === 'afterany' &&
      !dependencies?.any &&
      !isGridEngine &&
      jobs.value.length > dependenciesMax
    const selected: FoundJobs = skipsFinished ? yield { kind: 'open', name: reference } : jobs.value
    for (const job of selected === 'ambiguous' ? [] : selected) {
      found.set(`${kind} ${job}`, { kind, job, delay_seconds: delaySeconds })
    }
    if (found.size > dependenciesMax) {
      return bad(
        `the job has more than ${dependenciesMax} dependencies; submit related tasks as one array`,
      )
    }
  }
  return ok([...found.values()])
}

function* jobsOf(reference: string, isGridEngine: boolean): Resolution<readonly string[]> {
  const decimal = jobOfDecimal(reference.replace(/\[\]$/, ''))
  let isAmbiguous = false
  for (const id of [decimal, /^[0-9a-f]{4,12}$/.test(reference) && reference]) {
    const jobs: FoundJobs = id ? yield { kind: 'id', id } : []
    if (jobs === 'ambiguous') isAmbiguous = true
    else if (jobs.length > 0) return ok(jobs)
  }
  if (/^[0-9]+[_[]/.test(reference)) {
    return bad(
      `${reference} is a task; a job can depend only on entire jobs, or on corresponding tasks ` +
        'with aftercorr',
    )
  }
  const kind = isGridEngine || isPattern(reference) ? 'all' : 'newest'
  const named = yield { kind, name: reference }
  if (named !== 'ambiguous' && named.length > 0) return ok(named)
  if (isAmbiguous) return bad(`dependency ${reference} matches several job ids; add more digits`)
  if (isGridEngine) return ok([])
  const detail = `dependency ${reference} not found among your jobs at this site`
  return refuse({ reason: 'unknown_job', detail })
}

function bad(detail: string): Outcome<never, BadDependency> {
  return refuse({ reason: 'bad_job', detail })
}
