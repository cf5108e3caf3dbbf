// The listing of open jobs that the users of a busy site share.

import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { inflateRawSync } from 'node:zlib'
import { clock } from '../../../../node/system/clock.ts'
import { deflated, precompress } from '../../../../node/system/precompressed.ts'
import { batchText, type BatchQuery } from '../../../../node/views/jobs/batch-view.ts'
import { sharedListingMs } from '../../../../node/views/jobs/lists/shared-listing.ts'
import { takeTurn } from '../../../../node/views/jobs/lists/take-turn.ts'
import { openOverview } from '../../../../node/views/jobs/overview.ts'
import type { Reader } from '../../../../node/views/jobs/visibility.ts'
import { placeholderMsMax, type BatchRow } from '../../../../protocol/api/batch.ts'
import type { Write } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import type { NativeJob } from '../../../../protocol/machine/model/native-records.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { commit, federation, submitJob, view } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('job listing cache shared by users')
const keyOf = (user: number): string => String(user + 1).repeat(64)
const idOf = (at: number): string => at.toString(16).padStart(12, '0')
const readerOf = (user: number) =>
  ({ user: `user${user}`, key: keyOf(user), isAdmin: false, others: 'summary' }) as const

/**
 * Creates a site with open jobs, of which job N belongs to user N modulo 3. Its clock is stopped.
 */
function busySite(ctx: Context, jobs: number) {
  const [world, home] = federation(1)
  submitJob(world, home!, jobWith({ seen_at: '/home/private' }))
  const [tables, self] = [home!.tables, { ...home!.self, scheduler: 'slurm' }]
  const [[, model] = []] = [...view(home!).entries('jobs')]
  const note = view(home!).get('jobNotes', model!.id)!
  const overview = openOverview(tables, self.site)
  const write = (writes: Write[]): void => {
    overview.writing(writes)
    commit(home!, writes)
  }
  const put = (at: number, change: Partial<Job> = {}): void => {
    const [id, user] = [idOf(at), `user${at % 3}`]
    const document = { ...note.document, user, key: keyOf(at % 3) }
    const submittedEpochMs = model!.submittedEpochMs + (at >> 1)
    write([
      { table: 'jobNotes', key: id, value: { ...note, document } },
      { table: 'jobs', key: id, value: { ...model, id, user, submittedEpochMs, ...change } },
    ])
  }
  for (let at = 0; at < jobs; at++) put(at)
  const real = { ...clock }
  let passedMs = 0
  Object.assign(clock, { now: () => world.nowMs, monotonicMs: () => passedMs })
  ctx.after(() => void Object.assign(clock, real))
  const sent = (reader: Reader, more: Partial<BatchQuery> = {}): Promise<Buffer> => {
    const query = { jobs: undefined, state: 'open', user: undefined, limit: 10_000 } as const
    return buffer(deflated(batchText({ tables, self }, { ...query, ...more }, reader)))
  }
  const list = async (reader: Reader, more: Partial<BatchQuery> = {}): Promise<BatchRow[]> =>
    JSON.parse(inflateRawSync(await sent(reader, more)).toString()) as BatchRow[]
  /** No job has finished, so this selects the same rows without the shared listing. */
  const current = (reader: Reader, more: Partial<BatchQuery> = {}) =>
    list(reader, { ...more, state: 'all' })
  const remove = (at: number): void => write([{ table: 'jobs', key: idOf(at), value: undefined }])
  const pass = (ms: number) => (passedMs += ms)
  return { world, tables, write, put, remove, sent, list, current, pass }
}

const names = (rows: readonly BatchRow[], ...jobs: number[]) =>
  jobs.map((at) => rows.find(({ job }) => job === idOf(at))?.name)

t(
  'each user gets the same rows as without the cache, and no private fields of other users',
  async (ctx) => {
    const { list, current } = busySite(ctx, 1_200)
    for (const user of [0, 1, 2, 3]) {
      const rows = await list(readerOf(user))
      assert.equal(rows, await current(readerOf(user)))
      assert.equal(
        [rows.length, rows.filter(({ seenAt }) => seenAt).length],
        [1_201, user < 3 ? 400 : 0],
      )
    }
  },
)

t(
  "a user's own jobs are always current, and other users' jobs are refreshed after two seconds",
  async (ctx) => {
    const { put, remove, list, pass } = busySite(ctx, 1_200)
    const [name] = names(await list(readerOf(2)), 0)
    for (const at of [600, 601, 1_200, 1_201]) put(at, { name: 'new' })
    for (const at of [3, 4]) remove(at)
    const changed = [600, 1_200, 3, 601, 1_201, 4]
    const [old, renewed] = [
      [name, undefined, name],
      ['new', 'new', undefined],
    ]
    assert.equal(names(await list(readerOf(0)), ...changed), [...renewed, ...old])
    assert.equal(names(await list(readerOf(1)), ...changed), [...old, ...renewed])
    const unshared: Reader[] = [
      'unrestricted',
      { ...readerOf(2), isAdmin: true },
      { ...readerOf(2), key: '' },
    ]
    for (const reader of unshared) {
      assert.equal(names(await list(reader), ...changed), [...renewed, ...renewed])
    }
    pass(sharedListingMs)
    assert.equal(names(await list(readerOf(2)), ...changed), [...renewed, ...renewed])
  },
)

t('the pages of a long listing come from the cache and contain each job once', async (ctx) => {
  const { put, list, current } = busySite(ctx, 2_500)
  const expected = await current(readerOf(1))
  await list(readerOf(0))
  put(3, { name: 'new' })
  // Pages end at one of the reader's jobs, and before and after one.
  for (const limit of [1_000, 1_001, 1_002]) {
    const rows = await list(readerOf(1), { limit })
    for (const size of [limit, 2_501 - 2 * limit, 0]) {
      const { job: id, submittedEpochMs } = rows.at(-1)!
      const page = await list(readerOf(1), { limit, before: { id, submittedEpochMs } })
      assert.equal(page.length, size)
      rows.push(...page)
    }
    assert.equal(rows, expected)
  }
})

t(
  'a listing observes its row limit, and hides other users if the site requires it',
  async (ctx) => {
    const { list, current } = busySite(ctx, 1_200)
    await list(readerOf(0))
    for (const limit of [10, 1_201, 1_202]) {
      assert.equal(await list(readerOf(1), { limit }), await current(readerOf(1), { limit }))
    }
    assert.equal((await list({ ...readerOf(1), others: 'none' })).length, 400)
  },
)

t(
  'registering another key for a user during a listing neither hides nor repeats jobs',
  async (ctx) => {
    const { write, list } = busySite(ctx, 1_200)
    const addKey = (user: number): void =>
      write([{ table: 'keys', key: keyOf(user), value: { user: 'user0', state: 'good' } }])
    addKey(0)
    await list(readerOf(0))
    const [rows] = await Promise.all([list(readerOf(0)), takeTurn().then(() => addKey(1))])
    assert.equal([rows.length, new Set(rows.map(({ job }) => job)).size], [1_201, 1_201])
  },
)

function native(more: Partial<NativeJob> = {}): Partial<Job> {
  const tasks = { here: [], ready: [], away: [], commands: [], lastCommand: 0 }
  return { native: { id: 1, scheduler: 'slurm', site: 'a', ...tasks, ...more } as NativeJob }
}

const away = native({ away: [[0, 0]] })
const endedAt = (epochMs: number) => ({ state: { kind: 'ended', how: 'done', epochMs } }) as const
const numbers = (rows: readonly BatchRow[]): number[] =>
  rows.flatMap(({ job }) => (job.startsWith('00000000') ? Number.parseInt(job, 16) : []))

t('a listing beside the scheduler reads no job that is only in the scheduler', async (ctx) => {
  const { world, tables, put, list } = busySite(ctx, 0)
  put(0, away)
  const jobs = tables.get('jobs')!
  const get = jobs.get.bind(jobs)
  let reads = 0
  jobs.get = (key) => (reads++, get(key))
  const cost = async (user?: string): Promise<number> => {
    reads = 0
    assert.equal(numbers(await list(readerOf(0), { beside: true, recent: 'user0', user })), [0])
    return reads
  }
  // The first listing fills the caches.
  await cost()
  const before = [await cost(), await cost('user0')]
  for (let at = 1; at <= 3_000; at++)
    put(at, { ...native(), ...(at > 2_000 && endedAt(world.nowMs)) })
  assert.equal([await cost(), await cost('user0')], before)
})

t('it has the jobs that gridnode adds or hides, and follows those that move', async (ctx) => {
  const { world, put, list } = busySite(ctx, 0)
  const proxy = { id: 1, partition: 'grid', hasHome: true }
  const jobs: Partial<Job>[] = [
    { ...away, ...endedAt(world.nowMs - placeholderMsMax - 1) },
    { ...away, ...endedAt(world.nowMs) },
    {},
    { ...away, ...endedAt(world.nowMs) },
    native({ taskIndices: '5' }),
    native({ scheduler: 'pbs' }),
    { ...native(), ...endedAt(world.nowMs) },
    { ...away, proxy },
    native(),
  ]
  for (const [at, job] of jobs.entries()) put(at, job)
  const listed = async (more: Partial<BatchQuery> = {}, reader: Reader = readerOf(0)) =>
    numbers(await list(reader, { beside: true, ...more })).sort((a, b) => a - b)
  assert.equal(await listed(), [2, 4, 5])
  assert.equal(await listed({ state: 'all' }), [0, 1, 2, 3, 4, 5])
  assert.equal(await listed({ recent: 'user0' }), [2, 3, 4, 5])
  assert.equal(await listed({ also: [2, 6, 99].map(idOf) }), [2, 4, 5, 6])
  const others = { also: [6, 8].map(idOf), recent: 'user1' }
  assert.equal(await listed(others, { ...readerOf(0), others: 'none' }), [6])
  put(8, away)
  assert.equal(await listed(), [2, 4, 5, 8])
  put(8, native())
  assert.equal(
    [await listed(), await listed({ beside: false })],
    [
      [2, 4, 5],
      [2, 4, 5, 7, 8],
    ],
  )
})

t('its added jobs are in one page only, and never in the cache', async (ctx) => {
  const { world, put, list } = busySite(ctx, 1_200)
  put(3, { ...away, ...endedAt(world.nowMs) })
  put(900, native())
  put(901, native())
  const query = { beside: true, recent: 'user0', also: [idOf(900), idOf(902)], limit: 1_000 }
  const rows = await list(readerOf(0), query)
  const { job: id, submittedEpochMs } = rows.at(-1)!
  rows.push(...(await list(readerOf(0), { ...query, before: { id, submittedEpochMs } })))
  const all = Array.from({ length: 1_200 }, (_, at) => at)
  assert.equal(
    numbers(rows).sort((a, b) => a - b),
    all.toSpliced(901, 1),
  )
  assert.equal(numbers(await list(readerOf(1), { beside: true })).length, 1_197)
  assert.equal(numbers(await list(readerOf(1))).length, 1_199)
})

t('the rows of other users are sent compressed', async (ctx) => {
  const body = await busySite(ctx, 1_200).sent(readerOf(3))
  assert.ok(body.length * 10 < inflateRawSync(body).length, `${body.length} bytes`)
})

t('any part of a precompressed buffer decompresses to the original bytes', async () => {
  const whole = Buffer.from(Array.from({ length: 40_000 }, (_, at) => at).join())
  await precompress(whole.subarray(7, 100_000), takeTurn)
  const edges = [0, 7, 16_390, 16_391, 16_392, 32_775, 99_999, whole.length]
  const parts = edges.flatMap((start) => edges.map((end) => whole.subarray(start, end)))
  const body = await buffer(deflated(Readable.from(parts)))
  assert.ok(inflateRawSync(body).equals(Buffer.concat(parts)))
})

t('the event loop runs between the pages of concurrent listings', async () => {
  const order: string[] = []
  const page = async (): Promise<void> => {
    await takeTurn()
    order.push('page')
    setImmediate(() => order.push('other'))
  }
  await Promise.all([page(), page(), page()])
  await takeTurn()
  assert.equal(order, ['page', 'other', 'page', 'other', 'page', 'other'])
})
