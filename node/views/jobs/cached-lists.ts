// Caches the lists of resident jobs that console pages display, by owner, name, filter and sort order. A list is
// built on first use and then updated with the jobs written since its last use, so the cost of open
// pages depends on the changes rather than on the number of jobs.
//
// Invariant: a list equals the result of a full scan, in the same order.

import { compareBytes } from '../../../protocol/base/ids.ts'
import { matchesNamePattern } from '../../../protocol/base/name-pattern.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import { finishedKind } from '../../../protocol/machine/model/archive-records.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { JobClass } from '../../../protocol/machine/model/queue-records.ts'
import { get, resident } from '../../loop/tables.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { partitionPoint } from '../partition-point.ts'
import { keysSpokenFor } from './archived-jobs.ts'
import { newestFirst } from './lists/job-order.ts'

export const jobKinds = ['open', 'failed', 'done', 'cancelled'] as const
export type JobKind = (typeof jobKinds)[number]
type JobsByKind = Readonly<Record<JobKind, readonly Job[]>>

type Order = (a: Job, b: Job) => number

/** Sort keys. A leading `-` reverses the order. */
const sortOrders: Readonly<Record<string, Order>> = {
  name: (a, b) => compareBytes(a.name, b.name),
  user: (a, b) => compareBytes(a.user, b.user),
  tasks: (a, b) => b.total - a.total,
  cost: (a, b) => (a.spent === b.spent ? 0 : a.spent < b.spent ? 1 : -1),
  age: (a, b) => b.submittedEpochMs - a.submittedEpochMs,
}
export const jobSorts = Object.keys(sortOrders).flatMap((name) => [name, `-${name}`])

export interface JobSelection {
  /** Selects the jobs of the user with this key; undefined selects all. */
  readonly key: string | undefined
  /** A pattern with * and ?, or a substring of the name. */
  readonly like?: string | undefined
  /** A filter by state, site and other fields. */
  readonly filter?:
    | {
        /** Identifies the filter in the cache key. */
        readonly text: string
        readonly fits: (job: Job) => boolean
      }
    | undefined
  /** Defaults to newest first. */
  readonly sort?: string | undefined
}

export interface CachedLists {
  /** Must be called before the writes are applied to the tables. */
  writing(writes: readonly Write[]): void
  /** The result is valid until the next write. */
  of(selection: JobSelection): JobsByKind
}

interface CachedList {
  /** Position of the first entry of `written` that has not been applied to this list. */
  at: number
  readonly jobs: Record<JobKind, Job[]>
}

const listsMax = 64
/** Maximum length of the change journal. A list that falls further behind is rebuilt. */
const writtenMax = 4_096

export function openCachedLists(tables: Tables): CachedLists {
  const lists = new BoundedMap<string, CachedList>(listsMax)
  /** The change journal: jobs as they were before each write, starting at position `first`. */
  const written: { readonly id: string; readonly old: Job | undefined }[] = []
  let first = 0
  /**
   * Jobs written since the last query. A job with many tasks is written repeatedly, but journaled
   * once.
   */
  const recent = new Set<string>()
  const ownersKnown = new Map<string, ReadonlySet<string>>()

  const ownersWith = (key: string): ReadonlySet<string> => {
    const known = ownersKnown.get(key)
    if (known) return known
    const owners = keysSpokenFor(tables, key)
    ownersKnown.set(key, owners)
    return owners
  }

  const applyChanges = (
    { at, jobs }: CachedList,
    order: Order,
    isSelected: (job: Job) => boolean,
  ): void => {
    const before = new Map<string, Job | undefined>()
    for (const { id, old } of written.slice(at - first)) before.getOrInsert(id, old)
    for (const [id, old] of before) {
      if (old) {
        const list = jobs[kindOf(old)]
        const position = sortedIndex(list, old, order)
        if (list[position]?.id === id) list.splice(position, 1)
      }
      const job = resident(tables, 'jobs', id)
      if (!job || !isSelected(job)) continue
      const list = jobs[kindOf(job)]
      list.splice(sortedIndex(list, job, order), 0, job)
    }
  }

  return {
    writing(writes) {
      for (const write of writes) {
        if (write.table === 'keys') ownersKnown.clear()
        if (changesObstacle(tables, write)) lists.clear()
        const id = lists.size === 0 ? undefined : jobOf(tables, write)
        if (id === undefined || recent.has(id)) continue
        recent.add(id)
        written.push({ id, old: resident(tables, 'jobs', id) })
      }
      if (written.length <= writtenMax) return
      first += written.splice(0, written.length - writtenMax / 2).length
      for (const [name, { at }] of lists) if (at < first) lists.delete(name)
      if (lists.size === 0) first += written.splice(0).length
    },
    of({ key, like, sort, filter }) {
      const owners = key === undefined ? undefined : ownersWith(key)
      const name = JSON.stringify([sort, like, owners && [...owners], filter?.text])
      const order = orderOf(sort)
      const isSelected = (job: Job): boolean =>
        matchesSearch(like, job.name) &&
        (!owners || owners.has(get(tables, 'jobNotes', job.id)?.document.key ?? '')) &&
        (!filter || filter.fits(job))
      let cached = lists.get(name)
      if (cached) applyChanges(cached, order, isSelected)
      else {
        const all = [...(tables.get('jobs') ?? new Map<string, unknown>()).values()] as Job[]
        const byKind = Map.groupBy(all.filter(isSelected).sort(order), kindOf)
        const of = (kind: JobKind): Job[] => byKind.get(kind) ?? []
        const jobs = {
          open: of('open'),
          failed: of('failed'),
          done: of('done'),
          cancelled: of('cancelled'),
        }
        cached = { at: 0, jobs }
      }
      cached.at = first + written.length
      recent.clear()
      lists.refresh(name, cached)
      return cached.jobs
    },
  }
}

/** Returns the job whose state, sites or queue a write may change. */
function jobOf(tables: Tables, { table, key, value }: Write): string | undefined {
  if (table === 'jobs' || table === 'jobOrders' || table === 'pendingJobs') return key
  if (table !== 'homeContracts' && table !== 'auctions' && table !== 'homeTasks') return undefined
  return ((value ?? tables.get(table)?.get(key)) as { readonly job: string } | undefined)?.job
}

/** [QUEUE-9] Such a write changes the displayed state of jobs that are not written themselves. */
function changesObstacle(tables: Tables, { table, key, value }: Write): boolean {
  if (table !== 'jobClasses') return false
  const [old, now] = [resident(tables, table, key), value as JobClass | undefined]
  return now !== undefined && !old?.why?.wait.obstacle !== !now.why?.wait.obstacle
}

export function kindOf({ state }: Job): JobKind {
  return state.kind === 'ended' ? finishedKind(state.how) : 'open'
}

export function matchesSearch(like: string | undefined, name: string): boolean {
  return like === undefined || matchesNamePattern(/[*?]/.test(like) ? like : `*${like}*`, name)
}

/** Returns a total order: ties are broken by newest first. */
export function orderOf(sort = ''): Order {
  const order = sortOrders[sort.replace('-', '')]
  if (!order) return newestFirst
  return sort.startsWith('-')
    ? (a, b) => order(b, a) || newestFirst(a, b)
    : (a, b) => order(a, b) || newestFirst(a, b)
}

/** Returns the index at which a job is, or would be inserted, in a sorted list. */
function sortedIndex(list: readonly Job[], job: Job, order: Order): number {
  return partitionPoint(list, (one) => order(one, job) < 0)
}

/** Merges sorted job lists. */
export function* inOrder(
  lists: readonly (readonly Job[])[],
  sort: string | undefined,
): Iterable<Job> {
  const order = orderOf(sort)
  const positions = lists.map(() => 0)
  for (;;) {
    let [from, next]: [number, Job | undefined] = [0, undefined]
    for (const [at, list] of lists.entries()) {
      const job = list[positions[at]!]
      if (job && (!next || order(job, next) < 0)) [from, next] = [at, job]
    }
    if (!next) return
    positions[from]!++
    yield next
  }
}
