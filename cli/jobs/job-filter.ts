// Chooses jobs by name, user, state, site, queue or project.

import type { JobStateName, JobSummary } from '../../node/http/api/jobs.ts'
import { likeName, likeSite } from '../../protocol/base/name-pattern.ts'
import { projectKey } from '../../protocol/rules/jobs/users/project-name.ts'
import type { Arguments } from '../base/arguments.ts'
import type { Query } from '../base/client.ts'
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

const states: Readonly<Record<JobStateName, true>> = {
  waiting: true,
  held: true,
  auctioning: true,
  active: true,
  done: true,
  failed: true,
  cancelled: true,
  expired: true,
}

/** The value of --state, if it is a state. */
export function stateAsked(args: Arguments): string | undefined {
  const word = args.value('state')
  if (word === undefined || Object.hasOwn(states, word)) return word
  throw usageFailure(`--state: expected one of ${Object.keys(states).join(', ')}, got '${word}'`)
}

/** Filters jobs of another site, which sends all of them. */
export function passes(job: JobSummary, { name, state, site, queue, project }: Filter): boolean {
  return (
    (name === undefined || job.name === name) &&
    (state === undefined || job.state === state) &&
    (site === undefined || job.sites.some((one) => likeSite(site, one))) &&
    (queue === undefined || likeName(queue, job.queue ?? '')) &&
    (project === undefined || likeName(projectKey(project), projectKey(job.project ?? '')))
  )
}

/** The most jobs in one answer of the node. */
const jobsAtOnce = 1_000

/** All jobs that the node chooses by `query`, newest first. */
export async function allJobs(context: Context, query: Query): Promise<readonly JobSummary[]> {
  const found = new Map<string, JobSummary>()
  for (let skip = 0; ; skip += jobsAtOnce) {
    const jobs = await context.client().get<readonly JobSummary[]>('/v1/jobs', {
      ...query,
      limit: jobsAtOnce,
      ...(skip > 0 && { skip }),
    })
    // Jobs that were submitted in the meantime move the others back.
    for (const job of jobs) found.set(job.job, job)
    if (jobs.length < jobsAtOnce) return [...found.values()]
  }
}
