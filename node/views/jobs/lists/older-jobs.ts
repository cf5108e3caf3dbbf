// Adds archived jobs to the console's lists, which are sorted and filtered in memory. Pages are
// reloaded whenever a job changes, so each reads a bounded part of the archive, and says how many
// jobs it has not searched.

import type { Tables } from '../../../../protocol/base/tables.ts'
import {
  indexScopes,
  positionOf,
  type FinishedKind,
  type IndexRow,
} from '../../../../protocol/machine/model/archive-records.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { get, resident, viewOf } from '../../../loop/tables.ts'
import { archivedRange } from '../../../store/archive-range.ts'
import { archivedOwnersOf, keysSpokenFor } from '../archived-jobs.ts'
import { matchesSearch, type JobKind, type JobSelection } from '../cached-lists.ts'

interface OlderJobs {
  /** Newest first. */
  readonly jobs: readonly Job[]
  readonly counts: Readonly<Record<FinishedKind, number>>
  readonly unsearched: number
}

export const noOlderJobs: OlderJobs = {
  jobs: [],
  counts: { done: 0, failed: 0, cancelled: 0 },
  unsearched: 0,
}

/** The archived jobs that a search or a sort order covers. */
const searchedMax = 2_000
/** The index rows that a list reads beyond those that it shows or skips. */
const passedMax = 20_000
const pageSizeMax = 1_024

interface Extent {
  /** The number of jobs of the selected kind that suffices if the list is newest first. */
  readonly wanted: number
  readonly until: number
  /** The job that follows the page if the resident jobs alone fill it. */
  readonly next: Job | undefined
}

export async function olderJobs(
  tables: Tables,
  selection: JobSelection & { readonly kind: JobKind | undefined },
  { wanted: shown, until, next }: Extent,
): Promise<OlderJobs> {
  const { key, like, filter, sort, kind } = selection
  const keys = key === undefined ? undefined : keysSpokenFor(tables, key)
  const owners = keys
    ? [...keys].flatMap((one) => archivedOwnersOf(tables, one))
    : Array.from(viewOf(tables).entries('archivedOwners'), ([, owner]) => owner)
  const sum = (of: FinishedKind): number => owners.reduce((all, owner) => all + owner[of], 0)
  const totals = { done: sum('done'), failed: sum('failed'), cancelled: sum('cancelled') }
  const all = totals.done + totals.failed + totals.cancelled
  const isSearch = like !== undefined || filter !== undefined
  const isBounded = isSearch || (sort !== undefined && sort !== 'age')
  const available = kind === undefined ? all : kind === 'open' ? 0 : totals[kind]
  const isOneUser = owners.every(({ user }) => user === owners[0]!.user)
  const scope = owners[0] && isOneUser ? indexScopes.user(owners[0].user) : indexScopes.all
  const before = `${scope}/${next && !isBounded ? positionOf({ ...next, id: '~' }) : '~'}`

  const [ids, found] = [[] as string[], { done: 0, failed: 0, cancelled: 0 }]
  let wanted = shown
  const isEnough = (): boolean => !isBounded && ids.length >= Math.min(wanted, available)
  const rowsMax = isBounded ? searchedMax : wanted + passedMax
  let [after, read, searched, hasMore] = [`${scope}/`, 0, 0, isSearch ? all > 0 : available > 0]
  while (hasMore && read < rowsMax && !isEnough()) {
    const size = Math.min(pageSizeMax, rowsMax - read, Math.max(wanted, 4 * read))
    const page = await archivedRange(tables, 'jobIndex', { after, before }, size)
    for (const [position, record] of page.records) {
      const row = record as IndexRow
      after = position
      read++
      if (keys && !keys.has(row.key)) continue
      searched++
      if (!matchesSearch(like, row.name) || (filter && !fits(tables, row.id, filter))) continue
      found[row.kind]++
      if ((kind ?? row.kind) !== row.kind || isEnough()) continue
      ids.push(row.id)
      // The page counts a newer job but does not list it.
      if (row.submittedEpochMs > until) wanted++
    }
    hasMore = page.isFull
  }
  return {
    jobs: ids.flatMap((id) =>
      resident(tables, 'jobs', id) ? [] : (get(tables, 'jobs', id) ?? []),
    ),
    counts: isSearch ? found : totals,
    unsearched: hasMore && !isEnough() ? Math.max(0, all - searched) : 0,
  }
}

function fits(tables: Tables, id: string, filter: NonNullable<JobSelection['filter']>): boolean {
  const job = get(tables, 'jobs', id)
  return job !== undefined && filter.fits(job)
}
