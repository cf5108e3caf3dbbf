// Filters jobs by name, user, state, site, queue or project.

import { jobStates } from '../../protocol/api/job-states.ts'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { QueryOf } from '../../protocol/api/route-request.ts'
import { parseStateFilter, stateFilters, stateFiltersOf } from '../../protocol/api/state-filter.ts'
import { matchesNamePattern, matchesSitePattern } from '../../protocol/base/name-pattern.ts'
import { projectKey } from '../../protocol/rules/jobs/users/project-name.ts'
import type { Arguments } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'

export interface Filter {
  readonly name?: string | undefined
  readonly user?: string | undefined
  readonly state?: string | undefined
  readonly site?: string | undefined
  readonly queue?: string | undefined
  readonly project?: string | undefined
}

/** Returns the value of --state. Throws a usage failure if it is not a job state. */
export function stateOption(args: Arguments): string | undefined {
  const text = args.value('state')
  if (text === undefined) return undefined
  const state = parseStateFilter(text)
  if (state !== undefined) return state
  throw usageFailure(`--state: expected one of ${stateFilters.join(', ')}, got '${text}'`)
}

/** Returns the query for a value of --state. A state of the API keeps its meaning. */
export function stateQuery(state: string | undefined): QueryOf<'GET /v1/jobs'> {
  return jobStates.some((one) => one === state) ? { is: state } : { shown: state }
}

/** Runs a query, in pages if it has no limit. */
export function selectedJobs(
  context: Context,
  query: QueryOf<'GET /v1/jobs'>,
): Promise<readonly JobSummary[]> {
  if (query.limit === undefined) return allJobs(context, query)
  return context.client().call('GET /v1/jobs', { query })
}

/** Applies the filter on the client, because a remote site returns all of the user's jobs. */
export function passes(job: JobSummary, { name, state, site, queue, project }: Filter): boolean {
  return (
    (name === undefined || job.name === name) &&
    (state === undefined || stateFiltersOf(job).includes(state)) &&
    (site === undefined || job.sites.some((one) => matchesSitePattern(site, one))) &&
    (queue === undefined || matchesNamePattern(queue, job.queue ?? '')) &&
    (project === undefined ||
      matchesNamePattern(projectKey(project), projectKey(job.project ?? '')))
  )
}

/** Maximum number of jobs per response from the daemon. */
const pageSize = 1_000

/** Returns all jobs that match `query`, newest first. */
export async function allJobs(
  context: Context,
  query: QueryOf<'GET /v1/jobs'>,
): Promise<readonly JobSummary[]> {
  const found: JobSummary[] = []
  for (let more: QueryOf<'GET /v1/jobs'> = {}; ;) {
    const jobs: readonly JobSummary[] = await context
      .client()
      .call('GET /v1/jobs', { query: { ...query, limit: pageSize, ...more } })
    found.push(...jobs)
    // A page lacks the jobs that were purged while it was read, so a short one may not be the last.
    if (jobs.length < pageSize / 2) return found
    more = { before: cursorAt(jobs.at(-1)!) }
  }
}

/** Returns the value of `before` for the page that follows this job. */
export function cursorAt({ job, submittedEpochMs }: JobSummary): string {
  return `${submittedEpochMs}-${job}`
}
