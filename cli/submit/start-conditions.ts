// Resolves a job's start conditions: converts dependencies and begin times into fields of the job
// document.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { jobOfDecimal } from '../../protocol/base/decimal-id.ts'
import { isPattern } from '../../protocol/base/name-pattern.ts'
import type { ResolvedDependencies } from '../../protocol/scripts/job-document.ts'
import { fixedOffsetEpochMs, nextTime } from '../../protocol/scripts/options/begin-time.ts'
import type { BeginOption, DependenciesOption } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure, usageFailure } from '../base/failure.ts'
import { openUser } from '../base/user-key.ts'
import { allJobs } from '../jobs/job-filter.ts'

/** Maximum number of dependencies of a job. */
const parentsMax = 256

/** Resolves a begin time in the submitter's time zone, unless it has a UTC offset. */
export function beginEpochMs(
  begin: BeginOption | undefined,
  nowEpochMs: number,
): number | undefined {
  if (begin === undefined) return undefined
  if (begin.kind === 'in' || begin.utcOffsetMinutes !== undefined) {
    return fixedOffsetEpochMs(begin, nowEpochMs)
  }
  const now = new Date(nowEpochMs)
  const { year, month, day, hour, minute, second } = nextTime(begin, {
    year: now.getFullYear(),
    month: now.getMonth() + 1,
    day: now.getDate(),
    hour: now.getHours(),
    minute: now.getMinutes(),
    second: now.getSeconds(),
  })
  return new Date(year, month - 1, day, hour, minute, second).getTime()
}

/**
 * Which jobs a name refers to. `newest` selects only the most recent one, even if it has finished.
 */
export interface NamedParents {
  readonly kind: 'newest' | 'all'
  /** With `all`, whether a finished job is still included because its results have not arrived. */
  counts?(job: string): boolean
}

/**
 * Resolves the jobs that a job depends on. They must have this home; a job specified by name must
 * also belong to this user.
 *
 * @throws if a job is not found, except with `all`, which treats a missing job as finished
 */
export async function resolveDependencies(
  context: Context,
  dependencies: DependenciesOption | undefined,
  names: NamedParents = { kind: 'newest' },
): Promise<ResolvedDependencies> {
  const found = new Map<string, ResolvedDependencies[number]>()
  for (const { kind, job: reference, delaySeconds } of dependencies?.list ?? []) {
    const jobs = kind === 'singleton' ? [''] : await jobsOf(context, reference, names)
    for (const job of jobs) found.set(`${kind} ${job}`, { kind, job, delay_seconds: delaySeconds })
  }
  if (found.size <= parentsMax) return [...found.values()]
  throw usageFailure(
    `the job has ${found.size} dependencies, but the limit is ${parentsMax}; submit related ` +
      'tasks as one array',
  )
}

/** Finds jobs by id, id prefix, decimal id of the batch commands, or name. */
async function jobsOf(
  context: Context,
  reference: string,
  names: NamedParents,
): Promise<readonly string[]> {
  const decimal = jobOfDecimal(/^[0-9]+/.exec(reference)?.[0] ?? '')
  const isNumber = /^[0-9]+(\[\])?$/.test(reference)
  const ids = [
    ...(isNumber && decimal ? [decimal] : []),
    ...(/^[0-9a-f]{4,12}$/.test(reference) ? [reference] : []),
  ]
  for (const id of ids) {
    try {
      return [(await context.client().get<JobSummary>(`/v1/jobs/${id}`)).job]
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.code === 'unreachable') throw error
    }
  }
  if (/^[0-9]+[_[]/.test(reference)) {
    throw usageFailure(
      `${reference} is a task; a job can depend only ` +
        'on entire jobs, or on corresponding tasks with ' +
        'aftercorr',
    )
  }
  if (names.kind === 'all') {
    return (await ownJobs(context, reference))
      .filter(({ job, endedEpochMs }) => endedEpochMs === undefined || names.counts?.(job) === true)
      .map(({ job }) => job)
  }
  const matches = isPattern(reference)
    ? await ownJobs(context, reference)
    : await context.client().get<readonly JobSummary[]>('/v1/jobs', {
        state: 'all',
        owner: ownKey(context),
        name: reference,
        limit: 1,
      })
  if (matches.length > 0) return matches.map(({ job }) => job)
  throw failure(
    'unknown_job',
    `dependency ${reference} not found among your jobs ` +
      "at this site; run 'gridnode status' to list them",
  )
}

/** Returns the user's jobs with this name, newest first. The name may contain * and ?. */
export function ownJobs(
  context: Context,
  name: string,
  state: 'open' | 'all' = 'all',
): Promise<readonly JobSummary[]> {
  const chosen = { [isPattern(name) ? 'like' : 'name']: name }
  return allJobs(context, { state, owner: ownKey(context), ...chosen })
}

function ownKey({ terminal }: Context): string {
  return toHex(openUser(terminal).signer.key.publicKey)
}
