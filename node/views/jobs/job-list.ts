// Lists the jobs that match a query, newest first, from memory and from the archive. Filtering
// happens here and not in the client, because a response contains only a limited number of jobs.
//
// Invariant: a job that is retained during the whole listing is listed once, also if it is archived
// or restored in the meantime.

import type { JobStateName, JobSummary } from '../../../protocol/api/jobs.ts'
import { matchesNamePattern, matchesSitePattern } from '../../../protocol/base/name-pattern.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  indexScopes,
  positionOf,
  type IndexRow,
} from '../../../protocol/machine/model/archive-records.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { projectKey } from '../../../protocol/rules/jobs/users/project-name.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { archivedRange } from '../../store/archive-range.ts'
import { archivedOwnersOf, keysSpokenFor } from './archived-jobs.ts'
import { valuesOf } from './job-filter.ts'
import { jobSummary, sitesOf, stateName } from './job-view.ts'
import { listerOf, newestFirst, type Ordered } from './lists/job-order.ts'
import { takeTurn } from './lists/take-turn.ts'
import { overviewFor } from './overview.ts'

export interface JobsQuery {
  readonly state: 'open' | 'ended' | 'all'
  /** Selects the jobs that follow this one, which need not exist any more. */
  readonly before?: Ordered | undefined
  /** Omits the jobs that ended before this time. */
  readonly since?: number | undefined
  readonly user?: string | undefined
  readonly name?: string | undefined
  /** A name pattern with * and ?. */
  readonly like?: string | undefined
  /** The public key that signed the job. */
  readonly owner?: string | undefined
  /** Selects the jobs that this key controls [NAME-4]. */
  readonly ownedBy?: string | undefined
  readonly is?: JobStateName | undefined
  /** One of `stateFilters`. */
  readonly shown?: string | undefined
  /** Selects jobs with tasks at this site. */
  readonly site?: string | undefined
  /** An empty string selects jobs without a queue. */
  readonly queue?: string | undefined
  readonly project?: string | undefined
  /** Omits the jobs that this scheduler lists by itself. */
  readonly listedBy?: string | undefined
}

interface Page {
  readonly limit: number
  /** Number of the newest matches to skip. */
  readonly skip?: number
}

/** Most queries want few jobs. Other requests get a turn after each page. */
const [firstPageSize, pageSizeMax] = [64, 1_024]

export async function listJobs(tables: Tables, query: JobsQuery & Page): Promise<JobSummary[]> {
  return (await firstJobs(tables, query)).map((job) => jobSummary(tables, job))
}

export async function firstJobs(tables: Tables, query: JobsQuery & Page): Promise<Job[]> {
  const ids: string[] = []
  let left = query.skip ?? 0
  for await (const id of matchingJobs(tables, query, left + query.limit)) {
    if (left-- <= 0 && ids.push(id) >= query.limit) break
  }
  // A job may have changed or been purged while the later ones were read.
  return ids.flatMap((id) => get(tables, 'jobs', id) ?? [])
}

/** Yields the ids of the matching jobs, newest first and by id within the same time. */
export async function* matchingJobs(
  tables: Tables,
  query: JobsQuery,
  expected = firstPageSize,
): AsyncIterable<string> {
  const overview = overviewFor(tables)
  const keys = signersOf(tables, query)
  const users = new Set(
    [...(keys ?? [])].flatMap((key) => [
      ...overview.usersOf(key),
      ...archivedOwnersOf(tables, key).map(({ user }) => user),
    ]),
  )
  if (keys && users.size === 0) return
  const user = query.user ?? (users.size === 1 ? [...users][0] : undefined)
  const scope =
    user === undefined
      ? indexScopes.all
      : query.name === undefined
        ? indexScopes.user(user)
        : indexScopes.name(user, query.name)
  const wanted = query.is ?? query.shown
  const isFinished = wanted && ['done', 'failed', 'cancelled', 'expired'].includes(wanted)
  const state = wanted === undefined ? query.state : isFinished ? 'ended' : 'open'
  let after = query.before
  for (
    let size = Math.min(pageSizeMax, Math.max(1, expected));
    ;
    size = Math.min(pageSizeMax, size * 4)
  ) {
    // Both are read before anything else runs, so no job can move between them.
    const resident = overview.order.page({ user, state, listedBy: query.listedBy }, after, size)
    // Archived jobs that follow a full page are not needed yet. Usually that is all of them.
    const [oldest, pageEnd] = [oldestPosition(tables, query.since), resident[size - 1]]
    const end = pageEnd && positionOf(pageEnd) < oldest ? positionOf(pageEnd) : oldest
    const range = {
      after: `${scope}/${after ? positionOf(after) : ''}`,
      before: `${scope}/${end}`,
    }
    const stored =
      state === 'open' ? undefined : await archivedRange(tables, 'jobIndex', range, size)
    const rows = (stored?.records ?? []).map(([, row]) => row as IndexRow)
    // Beyond the end of a full page, that source may have jobs that have not been read.
    const ends = [pageEnd, stored?.isFull && rows.at(-1)]
    const [last] = ends.flatMap((one) => one || []).sort(newestFirst)
    for (const one of [...resident, ...rows].sort(newestFirst)) {
      if (last && newestFirst(one, last) > 0) break
      const isMatch =
        'kind' in one
          ? matchesRow(one as IndexRow, query, keys) && matchesRecords(tables, one.id, query)
          : matchesResident(tables, one.id, query, keys)
      if (isMatch) yield one.id
    }
    if (!last) return
    after = last
    await takeTurn()
  }
}

function signersOf(tables: Tables, { owner, ownedBy }: JobsQuery): ReadonlySet<string> | undefined {
  const own = ownedBy === undefined ? undefined : keysSpokenFor(tables, ownedBy)
  if (owner === undefined) return own
  return new Set(own && !own.has(owner) ? [] : [owner])
}

/** Returns a position that follows every archived job that ended at or after this time. */
function oldestPosition(tables: Tables, since: number | undefined): string {
  if (!since) return '~'
  let submittedEpochMs = since
  for (const [, hour] of viewOf(tables).entries('purgeHours')) {
    if ((hour.hour + 1) * 3_600_000 <= since) continue
    submittedEpochMs = Math.min(submittedEpochMs, hour.submittedEpochMs)
  }
  return positionOf({ id: '~', submittedEpochMs })
}

function matchesResident(
  tables: Tables,
  id: string,
  query: JobsQuery,
  keys: ReadonlySet<string> | undefined,
): boolean {
  const job = get(tables, 'jobs', id)
  if (!job) return false
  const key = keys ? get(tables, 'jobNotes', id)!.document.key : ''
  const endedEpochMs = job.state.kind === 'ended' ? job.state.epochMs : Infinity
  return matchesRow({ ...job, key, endedEpochMs }, query, keys) && matchesRecords(tables, id, query)
}

function matchesRow(
  row: Pick<IndexRow, 'user' | 'name' | 'key' | 'endedEpochMs'> & Partial<Pick<IndexRow, 'kind'>>,
  { state, user, name, like, since = 0, ...query }: JobsQuery,
  keys: ReadonlySet<string> | undefined,
): boolean {
  const is = query.is ?? query.shown
  return (
    (state === 'all' || row.endedEpochMs < Infinity === (state === 'ended')) &&
    row.endedEpochMs >= since &&
    (user === undefined || row.user === user) &&
    (name === undefined || row.name === name) &&
    (is === undefined ||
      row.kind === undefined ||
      row.kind === (is === 'expired' ? 'failed' : is)) &&
    (keys?.has(row.key) ?? true) &&
    (like === undefined || matchesNamePattern(like, row.name))
  )
}

function matchesRecords(
  tables: Tables,
  id: string,
  { is, shown, site, queue, project, listedBy }: JobsQuery,
): boolean {
  if ([is, shown, site, queue, project, listedBy].every((value) => value === undefined)) return true
  const job = get(tables, 'jobs', id)
  if (!job || listerOf(job) === listedBy) return false
  if (is !== undefined && stateName(tables, job) !== is) return false
  if (shown !== undefined && !valuesOf(tables, job, 'state').includes(shown)) return false
  if (site !== undefined && !sitesOf(tables, job).some((one) => matchesSitePattern(site, one))) {
    return false
  }
  const document = documentNow(viewOf(tables), job.id)
  return (
    (queue === undefined || matchesNamePattern(queue, document?.queue ?? '')) &&
    (project === undefined ||
      matchesNamePattern(projectKey(project), projectKey(document?.project ?? '')))
  )
}
