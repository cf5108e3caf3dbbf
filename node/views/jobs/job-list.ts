// Lists the jobs that match a query, newest first. Filtering happens here and not in the client,
// because a response contains only a limited number of jobs.

import type { JobId } from '../../../protocol/base/ids.ts'
import { matchesNamePattern, matchesSitePattern } from '../../../protocol/base/name-pattern.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { projectKey } from '../../../protocol/rules/jobs/users/project-name.ts'
import type { JobStateName, JobSummary } from '../../http/api/jobs.ts'
import { get, sorted, viewOf } from '../../loop/tables.ts'
import { jobSummary, sitesOf, stateName } from './job-view.ts'
import { overviewOf } from './overview.ts'

export interface JobsQuery {
  readonly state: 'open' | 'ended' | 'all'
  readonly limit: number
  /** Number of the newest matches to skip. */
  readonly skip?: number
  readonly user?: string | undefined
  readonly name?: string | undefined
  /** A name pattern with * and ?. */
  readonly like?: string | undefined
  /** The owner's public key. */
  readonly owner?: string | undefined
  readonly is?: JobStateName | undefined
  /** Selects jobs with tasks at this site. */
  readonly site?: string | undefined
  /** An empty string selects jobs without a queue. */
  readonly queue?: string | undefined
  readonly project?: string | undefined
}

export function listJobs(
  tables: Tables,
  query: JobsQuery,
  isVisible: (job: Job) => boolean = () => true,
): JobSummary[] {
  const { skip = 0, limit, is, site } = query
  return firstJobs(
    tables,
    skip,
    limit,
    (job) =>
      matchesQuery(tables, job, query) &&
      isVisible(job) &&
      (is === undefined || stateName(tables, job) === is) &&
      (site === undefined || sitesOf(tables, job).some((one) => matchesSitePattern(site, one))),
  ).map((job) => jobSummary(tables, job))
}

/**
 * Returns matching jobs, newest first and by id within the same time. The scan stops at the limit.
 */
export function firstJobs(
  tables: Tables,
  skip: number,
  limit: number,
  matches: (job: Job) => boolean,
): Job[] {
  const found: Job[] = []
  let left = skip
  for (const job of jobsNewestFirst(tables)) {
    if (found.length >= limit) break
    if (matches(job) && left-- <= 0) found.push(job)
  }
  return found
}

export function* jobsNewestFirst(tables: Tables): Iterable<Job> {
  for (const id of newestFirst(tables)) {
    const job = get(tables, 'jobs', id)
    if (job) yield job
  }
}

function newestFirst(tables: Tables): Iterable<JobId> {
  const index = overviewOf(tables)
  if (index) return index.newestFirst()
  return sorted(tables, 'jobs')
    .map(([, job]) => job)
    .sort((a, b) => b.submittedEpochMs - a.submittedEpochMs)
    .map(({ id }) => id)
}

function matchesQuery(tables: Tables, job: Job, query: JobsQuery): boolean {
  const { state, user, name, like, owner, queue, project } = query
  if (state !== 'all' && (job.state.kind === 'ended') !== (state === 'ended')) return false
  if (user !== undefined && job.user !== user) return false
  if (name !== undefined && job.name !== name) return false
  if (like !== undefined && !matchesNamePattern(like, job.name)) return false
  if (owner === undefined && queue === undefined && project === undefined) return true
  const document = documentNow(viewOf(tables), job.id)
  return (
    (owner === undefined || document?.key === owner) &&
    (queue === undefined || matchesNamePattern(queue, document?.queue ?? '')) &&
    (project === undefined ||
      matchesNamePattern(projectKey(project), projectKey(document?.project ?? '')))
  )
}
