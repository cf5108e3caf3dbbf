// Resolves a job's start conditions for the command line, with the local time zone and the jobs that
// the daemon lists.

import { localZone } from '../../node/system/local-zone.ts'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { isPattern } from '../../protocol/base/name-pattern.ts'
import {
  resolveDependencies,
  type FoundJobs,
  type JobLookup,
} from '../../protocol/scripts/dependencies.ts'
import type { ResolvedDependencies } from '../../protocol/scripts/job-document.ts'
import { epochMsOf, type SubmitterClock } from '../../protocol/scripts/job-times.ts'
import type { BeginOption, DependenciesOption } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure, usageFailure } from '../base/failure.ts'
import { openUser } from '../base/user-key.ts'
import { allJobs } from '../jobs/job-filter.ts'

export function localClock(nowEpochMs: number): SubmitterClock {
  return { nowEpochMs, zone: localZone }
}

export function beginEpochMs(
  begin: BeginOption | undefined,
  nowEpochMs: number,
): number | undefined {
  return begin && epochMsOf(begin, localClock(nowEpochMs))
}

/**
 * Returns the jobs that a job depends on.
 *
 * @param isPending selects the rules of Grid Engine's qsub, where a name skips finished jobs unless
 *   this function reports that their results have not arrived
 */
export async function findParents(
  context: Context,
  dependencies: DependenciesOption | undefined,
  isPending?: (job: string) => boolean,
): Promise<ResolvedDependencies> {
  const steps = resolveDependencies(dependencies, isPending !== undefined)
  let step = steps.next()
  while (!step.done) step = steps.next(await findJobs(context, step.value, isPending))
  if (step.value.ok) return step.value.value
  const { reason, detail } = step.value.refusal
  if (reason === 'bad_job') throw usageFailure(detail)
  throw failure(reason, `${detail}; run 'gridnode status' to list them`)
}

async function findJobs(
  context: Context,
  lookup: JobLookup,
  isPending: (job: string) => boolean = () => true,
): Promise<FoundJobs> {
  if (lookup.kind === 'id') {
    try {
      return [(await context.client().call('GET /v1/jobs/:id', { id: lookup.id })).job]
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.code === 'unreachable') throw error
      return error.code === 'ambiguous' ? 'ambiguous' : []
    }
  }
  const { kind, name } = lookup
  const newest = { state: 'all', owner: ownKey(context), name, limit: 1 } as const
  const jobs = await (kind === 'newest'
    ? context.client().call('GET /v1/jobs', { query: newest })
    : ownJobs(context, name, kind))
  return jobs
    .filter(({ job, endedEpochMs }) => endedEpochMs === undefined || isPending(job))
    .map(({ job }) => job)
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
