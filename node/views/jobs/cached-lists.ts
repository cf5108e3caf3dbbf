// Lists of jobs as open pages of the console show them: whose, of what name, sorted by what. A list
// is made when it is first asked for. Afterwards it takes over the jobs that were written since its
// last answer, so that 20 open pages cost what has changed, and not all jobs at each change.
//
// Invariant: a list has what a look at all records would find, in the same order.

import { compareBytes } from '../../../protocol/base/ids.ts'
import { likeName } from '../../../protocol/base/name-pattern.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import { speaksFor } from '../../../protocol/machine/home/users/users.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { get, viewOf } from '../../loop/tables.ts'

export const jobKinds = ['open', 'failed', 'done', 'cancelled'] as const
export type JobKind = (typeof jobKinds)[number]
export type JobsByKind = Readonly<Record<JobKind, readonly Job[]>>

type Order = (a: Job, b: Job) => number

const newestFirst: Order = (a, b) =>
  b.submittedEpochMs - a.submittedEpochMs || compareBytes(a.id, b.id)

/** What jobs are sorted by; with `-` before it the other way round. */
const orders: Readonly<Record<string, Order>> = {
  name: (a, b) => compareBytes(a.name, b.name),
  user: (a, b) => compareBytes(a.user, b.user),
  tasks: (a, b) => b.total - a.total,
  cost: (a, b) => (a.spent === b.spent ? 0 : a.spent < b.spent ? 1 : -1),
  age: (a, b) => b.submittedEpochMs - a.submittedEpochMs,
}
export const jobSorts = Object.keys(orders).flatMap((name) => [name, `-${name}`])

export interface JobsMeant {
  /** Jobs of the person with this key; undefined: of all. */
  readonly key: string | undefined
  /** With * and ?, or a part of the name. */
  readonly like?: string | undefined
  /** By state, site and the like. */
  readonly filter?:
    | {
        /** Tells it from others. */
        readonly text: string
        readonly fits: (job: Job) => boolean
      }
    | undefined
  /** Undefined: the newest first. */
  readonly sort?: string | undefined
}

export interface KeptLists {
  /** Before the writes are applied to the tables. */
  writing(writes: readonly Write[]): void
  /** Good until the next write. */
  of(meant: JobsMeant): JobsByKind
}

interface Kept {
  /** The first of the `written` that it has not taken over. */
  at: number
  readonly jobs: Record<JobKind, Job[]>
}

const listsMax = 64
/** Jobs that were written; whoever asks later than that gets a new list. */
const writtenMax = 4_096

export function openKeptLists(tables: Tables): KeptLists {
  const lists = new Map<string, Kept>()
  /** Jobs as they were before they were written, from number `first` on. */
  const written: { readonly id: string; readonly old: Job | undefined }[] = []
  let first = 0
  /** Written since the last answer: a job of many tasks is written again and again. */
  const lately = new Set<string>()
  const ownersKnown = new Map<string, ReadonlySet<string>>()

  const ownersWith = (key: string): ReadonlySet<string> => {
    const known = ownersKnown.get(key)
    if (known) return known
    const view = viewOf(tables)
    const owners = new Set(
      [key, ...(tables.get('keys')?.keys() ?? [])].filter((owner) => speaksFor(view, key, owner)),
    )
    ownersKnown.set(key, owners)
    return owners
  }

  const takeOver = ({ at, jobs }: Kept, order: Order, isMeant: (job: Job) => boolean): void => {
    const before = new Map<string, Job | undefined>()
    for (const { id, old } of written.slice(at - first)) if (!before.has(id)) before.set(id, old)
    for (const [id, old] of before) {
      if (old) {
        const list = jobs[kindOf(old)]
        const place = placeOf(list, old, order)
        if (list[place]?.id === id) list.splice(place, 1)
      }
      const job = get(tables, 'jobs', id)
      if (!job || !isMeant(job)) continue
      const list = jobs[kindOf(job)]
      list.splice(placeOf(list, job, order), 0, job)
    }
  }

  return {
    writing(writes) {
      for (const write of writes) {
        if (write.table === 'keys') ownersKnown.clear()
        const id = lists.size === 0 ? undefined : jobOf(tables, write)
        if (id === undefined || lately.has(id)) continue
        lately.add(id)
        written.push({ id, old: get(tables, 'jobs', id) })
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
      const pattern = like === undefined || /[*?]/.test(like) ? like : `*${like}*`
      const isMeant = (job: Job): boolean =>
        (pattern === undefined || likeName(pattern, job.name)) &&
        (!owners || owners.has(get(tables, 'jobNotes', job.id)?.document.key ?? '')) &&
        (!filter || filter.fits(job))
      let kept = lists.get(name)
      if (kept) takeOver(kept, order, isMeant)
      else {
        const all = [...(tables.get('jobs') ?? new Map<string, unknown>()).values()] as Job[]
        const byKind = Map.groupBy(all.filter(isMeant).sort(order), kindOf)
        const of = (kind: JobKind): Job[] => byKind.get(kind) ?? []
        const jobs = {
          open: of('open'),
          failed: of('failed'),
          done: of('done'),
          cancelled: of('cancelled'),
        }
        kept = { at: 0, jobs }
      }
      kept.at = first + written.length
      lately.clear()
      // The one that was not asked for the longest stands first.
      lists.delete(name)
      lists.set(name, kept)
      if (lists.size > listsMax) lists.delete(lists.keys().next().value!)
      return kept.jobs
    },
  }
}

/** Whose state, sites or queue a write may change. */
function jobOf(tables: Tables, { table, key, value }: Write): string | undefined {
  if (table === 'jobs' || table === 'jobOrders') return key
  if (table !== 'homeContracts' && table !== 'auctions') return undefined
  return ((value ?? tables.get(table)?.get(key)) as { readonly job: string } | undefined)?.job
}

function kindOf({ state }: Job): JobKind {
  if (state.kind !== 'ended') return 'open'
  return state.how === 'done' || state.how === 'cancelled' ? state.how : 'failed'
}

/** No two jobs are equal in it: where they would be, the newest stands first. */
function orderOf(sort = ''): Order {
  const order = orders[sort.replace('-', '')]
  if (!order) return newestFirst
  return sort.startsWith('-')
    ? (a, b) => order(b, a) || newestFirst(a, b)
    : (a, b) => order(a, b) || newestFirst(a, b)
}

/** Where a job stands in a list, or would stand. */
function placeOf(list: readonly Job[], job: Job, order: Order): number {
  let [low, high] = [0, list.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (order(list[middle]!, job) < 0) low = middle + 1
    else high = middle
  }
  return low
}

/** The jobs of some kinds together, one after the other in their order. */
export function* inOrder(
  lists: readonly (readonly Job[])[],
  sort: string | undefined,
): Iterable<Job> {
  const order = orderOf(sort)
  const places = lists.map(() => 0)
  for (;;) {
    let [from, next]: [number, Job | undefined] = [0, undefined]
    for (const [at, list] of lists.entries()) {
      const job = list[places[at]!]
      if (job && (!next || order(job, next) < 0)) [from, next] = [at, job]
    }
    if (!next) return
    places[from]!++
    yield next
  }
}
