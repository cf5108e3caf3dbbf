// Filters jobs by name, user, state, site, queue or project.

import { jobStates } from '../../protocol/api/job-states.ts'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { QueryOf } from '../../protocol/api/route-request.ts'
import { parseStateFilter, stateFilters, stateFiltersOf } from '../../protocol/api/state-filter.ts'
import { matchesNamePattern, matchesSitePattern } from '../../protocol/base/name-pattern.ts'
import { projectKey } from '../../protocol/rules/jobs/users/project-name.ts'
import type { Arguments } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { hasCode, usageFailure } from '../base/failure.ts'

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

/** Runs a query. For a daemon that does not know `shown`, it filters the unfinished jobs here. */
export function selectedJobs(
  context: Context,
  query: QueryOf<'GET /v1/jobs'>,
): Promise<readonly JobSummary[]> {
  const { shown, limit, ...rest } = query
  const response =
    limit === undefined ? allJobs(context, query) : context.client().call('GET /v1/jobs', { query })
  if (shown === undefined) return response
  return orWithEarlierVersion(response, async () => {
    const open = rest.state === 'ended' ? [] : await allJobs(context, { ...rest, state: 'open' })
    return open.filter((job) => passes(job, { state: shown })).slice(0, limit)
  })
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
  const found = new Map<string, JobSummary>()
  const page = (more: QueryOf<'GET /v1/jobs'>): Promise<readonly JobSummary[]> =>
    context.client().call('GET /v1/jobs', { query: { ...query, limit: pageSize, ...more } })
  let jobs = await page({})
  for (let skip = pageSize; ; skip += pageSize) {
    // With `skip`, jobs submitted in the meantime shift the pages, so a job may be returned twice.
    for (const job of jobs) found.set(job.job, job)
    // A page lacks the jobs that were purged while it was read, so a short one may not be the last.
    if (jobs.length < pageSize / 2) return [...found.values()]
    jobs = await orWithEarlierVersion(page({ before: cursorAt(jobs.at(-1)!) }), () =>
      page({ skip }),
    )
  }
}

/** Returns the value of `before` for the page that follows this job. */
export function cursorAt({ job, submittedEpochMs }: JobSummary): string {
  return `${submittedEpochMs}-${job}`
}

/** A daemon of an earlier version rejects a query parameter that it does not know. */
export function orWithEarlierVersion<T>(
  response: Promise<T>,
  otherwise: () => Promise<T>,
): Promise<T> {
  return response.catch((error: unknown) => {
    if (hasCode(error, 'malformed')) return otherwise()
    throw error
  })
}
