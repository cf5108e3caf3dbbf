// Tests that an incrementally updated job list of the console equals a full scan of all jobs, for
// any sequence of writes and queries.

import { jobSorts } from '../../../../node/views/jobs/cached-lists.ts'
import { jobsInOrder, jobsPage } from '../../../../node/views/jobs/console-views.ts'
import type { JobFilter } from '../../../../node/views/jobs/job-filter.ts'
import { jobSummary } from '../../../../node/views/jobs/job-view.ts'
import { openOverview } from '../../../../node/views/jobs/overview.ts'
import { heldAndCostliest } from '../../../../node/views/site/spending-view.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import { applyWrites, type Tables, type Write } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { auctionKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'

const t = suite('cached job lists')

const users = ['ada', 'bob'] as const
const keyOf = (user: string, at: number): string => `${user}-${at}`
const states = ['open', 'done', 'failed', 'cancelled', 'expired'] as const

interface Change {
  readonly job: number
  /** Undefined deletes the job. */
  readonly state: (typeof states)[number] | undefined
  readonly spent: number
  readonly name: string
  /** Only its contract, its queue or its auction is written. */
  readonly now: 'birch.example' | 'cedar.example' | 'day' | 'night' | 'opens' | 'closes' | undefined
  /** Binds this user's second key, and revokes it the next time. */
  readonly key: string | undefined
  /** Whether another page queries all jobs, or this page does too. */
  readonly asks: 'no' | 'another' | 'both'
}

const change: fc.Arbitrary<Change> = fc.record({
  job: fc.nat({ max: 11 }),
  state: fc.option(fc.constantFrom(...states), { nil: undefined, freq: 8 }),
  spent: fc.nat({ max: 3 }),
  name: fc.constantFrom('align', 'blast', 'bl'),
  now: fc.constantFrom(
    undefined,
    undefined,
    undefined,
    'birch.example',
    'cedar.example',
    'day',
    'night',
    'opens',
    'closes',
  ),
  key: fc.option(fc.constantFrom(...users), { nil: undefined, freq: 2 }),
  asks: fc.constantFrom('no', 'another', 'both'),
})

function writesOf(tables: Tables, { job: at, state, spent, name, key, now }: Change): Write[] {
  const id = at.toString(16).padStart(12, '0')
  if (now === 'opens' || now === 'closes') {
    const auction = { job: id, closedEpochMs: Number(now === 'closes') }
    return [{ table: 'auctions', key: auctionKey(id as JobId, 1), value: auction }]
  }
  if (now === 'day' || now === 'night') {
    return [{ table: 'jobOrders', key: id, value: { changed: { queue: now }, held: [] } }]
  }
  if (now !== undefined) {
    return [{ table: 'homeContracts', key: `c${at}`, value: { job: id, host: now, committed: 1 } }]
  }
  const user = users[at % 2]!
  const document = { key: keyOf(user, at % 3 === 0 ? 1 : 0) }
  const job = state && {
    id,
    name,
    user,
    submittedEpochMs: at >> 2,
    total: at % 5,
    spent: BigInt(spent),
    reserved: BigInt(spent),
    waiting: at % 5 > 0 ? [[1, at % 5]] : [],
    parked: [],
    done: 0,
    failed: 0,
    cancelled: 0,
    contracts: [`c${at}`],
    note: '',
    round: 1,
    state: state === 'open' ? { kind: 'open' } : { kind: 'ended', how: state, epochMs: 1 },
  }
  const known = key === undefined ? undefined : tables.get('keys')!.get(keyOf(key, 1))
  return [
    { table: 'jobs', key: id, value: job },
    { table: 'jobNotes', key: id, value: job && { document } },
    ...(key === undefined
      ? []
      : [
          {
            table: 'keys',
            key: keyOf(key, 1),
            value: known ? undefined : { user: key, state: 'good' },
          },
        ]),
  ]
}

const age = (a: Job, b: Job): number =>
  b.submittedEpochMs - a.submittedEpochMs || (a.id < b.id ? -1 : 1)
const by: Readonly<Record<string, (a: Job, b: Job) => number>> = {
  name: (a, b) => a.name.localeCompare(b.name),
  user: (a, b) => a.user.localeCompare(b.user),
  tasks: (a, b) => b.total - a.total,
  cost: (a, b) => Number(b.spent - a.spent),
  age,
}

t('a cached list equals a full scan of all jobs', async () => {
  const asked = fc.record({
    kind: fc.constantFrom(undefined, 'open', 'failed', 'done', 'cancelled'),
    like: fc.constantFrom(undefined, 'l', 'bl?st'),
    sort: fc.constantFrom(undefined, ...jobSorts),
    user: fc.constantFrom(undefined, ...users),
    until: fc.constantFrom(undefined, 0, 1),
    skip: fc.nat({ max: 3 }),
    filter: fc.constantFrom<JobFilter>(
      {},
      {},
      { site: 'birch' },
      { '-site': '?*' },
      { queue: 'n*' },
      { '-queue': 'night' },
      { state: 'auctioning,cancelled' },
    ),
  })
  await always(
    fc.property(fc.array(change, { maxLength: 60 }), asked, (changes, query) => {
      const keys = users.map((user) => [keyOf(user, 0), { user, state: 'good' }] as const)
      const tables: Tables = new Map([['keys', new Map<string, unknown>(keys)]])
      const index = openOverview(tables, 'a.example')
      const { kind, like, sort, user, until = Infinity, skip, filter } = query
      const key = user && keyOf(user, 0)
      const look = (): void => {
        const isOwn = ({ id }: Job): boolean => {
          const { document } = tables.get('jobNotes')!.get(id) as { document: { key: string } }
          return (
            key === undefined ||
            document.key === key ||
            (document.key === keyOf(user!, 1) && tables.get('keys')!.has(document.key))
          )
        }
        const own = ([...(tables.get('jobs')?.values() ?? [])] as Job[]).filter(isOwn)
        const all = own
          .filter(
            ({ name }) =>
              like === undefined || name.includes(like) || (like !== 'l' && name === 'blast'),
          )
          .filter((job) => {
            const { sites, queue, state } = jobSummary(tables, job)
            if (filter.site) return sites.includes('birch.example' as never)
            if (filter['-site']) return sites.length === 0
            if (filter.queue) return queue === 'night'
            if (filter['-queue']) return queue !== 'night'
            return !filter.state || state === 'auctioning' || state === 'cancelled'
          })
        const kindOf = ({ state }: Job): string =>
          state.kind !== 'ended' ? 'open' : state.how === 'expired' ? 'failed' : state.how
        const [, turned, name = 'age'] = /^(-?)(\w+)$/.exec(sort ?? 'age')!
        const sorted = all
          .filter((job) => kind === undefined || kindOf(job) === kind)
          .sort(
            (a, b) =>
              (name === 'age' ? b.submittedEpochMs - a.submittedEpochMs : by[name]!(a, b)) *
                (turned === '-' ? -1 : 1) || age(a, b),
          )
        const shown = sorted.filter((job) => job.submittedEpochMs <= until)
        const page = jobsPage(tables, {
          kind,
          like,
          sort,
          key,
          until,
          skip,
          filter,
          limit: 3,
        })
        assert.equal(
          page.rows.map(({ job }) => job),
          shown.slice(skip, skip + 3).map(({ id }) => id),
        )
        assert.equal(
          [page.more, page.newer],
          [shown.length > skip + 3, sorted.length - shown.length],
        )
        assert.equal(
          Object.entries(page.counts).map(
            ([one, count]) => count - all.filter((job) => kindOf(job) === one).length,
          ),
          [0, 0, 0, 0],
        )
        assert.equal(
          jobsInOrder(tables, { kind, like, sort, key, filter }).map(({ id }) => id),
          sorted.map(({ id }) => id),
        )
        if (key === undefined) return
        const { held, dearest } = heldAndCostliest(tables, key)
        assert.equal(
          dearest.map(({ job }) => job),
          own
            .filter(({ spent }) => spent > 0n)
            .sort((a, b) => by['cost']!(a, b) || age(a, b))
            .slice(0, 5)
            .map(({ id }) => id),
        )
        assert.equal(
          Number(held[0]?.amount ?? 0),
          own.reduce((sum, { reserved }) => sum + Number(reserved), 0),
        )
      }
      for (const one of changes) {
        const writes = writesOf(tables, one)
        index.writing(writes)
        applyWrites(tables, writes, new Set())
        if (one.asks !== 'no')
          jobsInOrder(tables, { kind: undefined, key: undefined, sort: 'tasks' })
        if (one.asks === 'both') look()
      }
      look()
    }),
    { numRuns: 300 },
  )
})

t('a list is rebuilt if thousands of jobs were written since its last query', () => {
  const tables: Tables = new Map()
  const index = openOverview(tables, 'a.example')
  const ended = (): number =>
    jobsPage(tables, {
      kind: 'done',
      key: undefined,
      skip: 0,
      limit: 1,
    }).counts.done
  assert.equal(ended(), 0)
  for (let at = 0; at < 10_000; at++) {
    const id = at.toString(16).padStart(12, '0')
    const [write] = writesOf(new Map([['keys', new Map()]]), {
      job: at,
      state: 'done',
      spent: 0,
      name: 'one',
      now: undefined,
      key: undefined,
      asks: 'no',
    })
    index.writing([write!])
    applyWrites(tables, [write!], new Set())
    if (at === 9_000) assert.equal(ended(), 9_001, id)
  }
  assert.equal(ended(), 10_000)
})
