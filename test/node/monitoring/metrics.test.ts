// Tests a site's metrics: every family, and a number of series that does not grow with jobs or
// users.

import {
  counter,
  exposition,
  type Family,
  type HistogramFamily,
} from '../../../node/monitoring/exposition.ts'
import { healthOf } from '../../../node/monitoring/health.ts'
import { eventsOf, metricsOf, type MetricsFacts } from '../../../node/monitoring/metrics.ts'
import { openPagesSeen } from '../../../node/monitoring/open-pages.ts'
import { openTally, type Tally } from '../../../node/monitoring/tally.ts'
import { ownSamples } from '../../../node/monitoring/today.ts'
import { openMeasurements } from '../../../node/system/measurements.ts'
import { openOverview, type Overview } from '../../../node/views/jobs/overview.ts'
import { noGain } from '../../../protocol/api/gain.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { applyWrites, type Write } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { federation, startMs, type Site } from '../../protocol/machine/pair.ts'

const t = suite('site metrics')

interface Scene {
  readonly site: Site
  readonly overview: Overview
  readonly tally: Tally
  write(...writes: readonly Write[]): void
  made(change?: Partial<MetricsFacts>): readonly (Family | HistogramFamily)[]
}

function scene(ctx: Context, sites = 2): Scene {
  const [, site] = federation(sites)
  const { tables, self, name } = site!
  const [overview, tally] = [openOverview(tables, name), openTally(tables, name)]
  const measures = openMeasurements()
  ctx.after(() => measures.stop())
  const now = startMs + 100_000
  const health = healthOf({
    tables,
    self,
    now,
    startedEpochMs: startMs,
    schedulerSilent: undefined,
    diskBytesFree: undefined,
    spool: { bytes: 0, bytesMax: 1 },
    commitSeconds: 0,
    rootKeyEpochMs: undefined,
    restartKeys: [],
  })
  return {
    site: site!,
    overview,
    tally,
    write(...writes) {
      overview.writing(writes)
      tally.writing(writes)
      applyWrites(tables, writes, new Set())
    },
    made: (change = {}) =>
      metricsOf({
        tables,
        self,
        now,
        version: '1',
        startedEpochMs: startMs,
        isReady: true,
        overview,
        tally,
        measures,
        health,
        isSchedulerUp: true,
        counters: {},
        listeners: {},
        consolePages: 0,
        spool: { bytes: 3, bytesMax: 9 },
        diskBytesFree: 7,
        process: { cpuSeconds: 1, residentBytes: 2, openFiles: 3 },
        peersMax: 64,
        gain: { metrics: () => ({ total: noGain, proxies: undefined }) },
        stays: { waitingByCode: () => ({}) },
        ...change,
      }),
  }
}

async function seriesOf(families: readonly (Family | HistogramFamily)[]): Promise<string[]> {
  return (await exposition(families, 'application/openmetrics-text')).text
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => line.slice(0, line.lastIndexOf(' ')))
}

async function valueOf({ made }: Scene, series: string): Promise<number> {
  const line = (await exposition(made(), '')).text
    .split('\n')
    .find((one) => one.startsWith(`${series} `))
  return Number(line?.split(' ').at(-1))
}

const job = (id: string, change: Partial<Job> = {}): Write => ({
  table: 'jobs',
  key: id,
  value: {
    id,
    name: id,
    user: 'ada',
    submittedEpochMs: startMs,
    total: 2,
    waiting: [[1, 2]],
    parked: [],
    done: 0,
    failed: 0,
    cancelled: 0,
    state: { kind: 'open' },
    round: 0,
    contracts: [],
    ...change,
  },
})
const task = (id: string, number: number, change: Partial<HomeTask> = {}): Write => ({
  table: 'homeTasks',
  key: taskKey(id as JobId, number),
  value: { job: id, task: number, host: 'elsewhere', state: 'queued', detail: '', ...change },
})

t('the number of metric series does not grow with 10,000 jobs of 1,000 users', async (ctx) => {
  const at = scene(ctx)
  const before = await seriesOf(at.made())
  at.write(
    ...Array.from({ length: 10_000 }, (_, number) =>
      job(`job-${number}`, { user: `user-${number % 1000}`, name: `name-${number}` }),
    ),
  )
  assert.equal(await seriesOf(at.made()), before)
  assert.equal(await valueOf(at, 'gridnode_jobs{state="waiting"}'), 10_000)
  assert.ok(before.length < 400, String(before.length))
  assert.equal(new Set(before).size, before.length)
})

t(
  "peers beyond the limit on per-peer series are aggregated under the label 'other'",
  async (ctx) => {
    const peers = (await seriesOf(scene(ctx, 5).made({ peersMax: 2 }))).filter((series) =>
      series.startsWith('gridnode_peer_up'),
    )
    assert.equal(peers.length, 3)
    assert.equal(peers.at(-1), 'gridnode_peer_up{peer="other"}')
  },
)

t(
  'metrics for tasks, wait times and ended jobs are updated when their records are written',
  async (ctx) => {
    const at = scene(ctx)
    at.write(job('a'), task('a', 1), task('a', 2, { host: at.site.name }))
    at.write(
      job('a', { waiting: [] }),
      task('a', 1, { state: 'running', runsSinceEpochMs: startMs + 30_000 }),
    )
    assert.equal(await valueOf(at, 'gridnode_tasks{state="running",place="away"}'), 1)
    assert.equal(await valueOf(at, 'gridnode_tasks{state="queued",place="home"}'), 1)
    assert.equal(await valueOf(at, 'gridnode_job_start_wait_seconds_bucket{le="10.0"}'), 0)
    assert.equal(await valueOf(at, 'gridnode_job_start_wait_seconds_bucket{le="60.0"}'), 1)
    at.write(
      task('a', 1, { state: 'done' }),
      task('a', 2, { state: 'done' }),
      job('a', { waiting: [], done: 2, state: { kind: 'ended', how: 'done', epochMs: startMs } }),
    )
    assert.equal(await valueOf(at, 'gridnode_tasks{state="running",place="away"}'), 0)
    assert.equal(await valueOf(at, 'gridnode_jobs{state="active"}'), 0)
    assert.equal(await valueOf(at, 'gridnode_jobs_ended_total{outcome="done"}'), 1)
  },
)

t('job counts and the oldest submission time are updated between scrapes', async (ctx) => {
  const at = scene(ctx)
  const scrape = async (): Promise<unknown[]> => [
    ...(await Promise.all(
      ['waiting', 'auctioning', 'held', 'active'].map((state) =>
        valueOf(at, `gridnode_jobs{state="${state}"}`),
      ),
    )),
    await valueOf(at, 'gridnode_tasks{state="held",place="none"}'),
    at.tally.open.totals().oldestEpochMs - startMs,
  ]
  at.write(job('a'), job('b', { submittedEpochMs: startMs + 5 }))
  assert.equal(await scrape(), [2, 0, 0, 0, 0, 0])
  at.write({
    table: 'auctions',
    key: 'b/000000',
    value: { job: 'b', closedEpochMs: 0, entries: {} },
  })
  at.write(job('a', { waiting: [], parked: [[1, 2]] as never }))
  assert.equal(await scrape(), [1, 1, 0, 0, 0, 0])
  at.write({ table: 'jobOrders', key: 'a', value: { held: [[1, 2]] } })
  assert.equal(await scrape(), [0, 1, 1, 0, 2, 5])
  at.write(job('b', { waiting: [] }), { table: 'jobs', key: 'a', value: undefined })
  assert.equal(await scrape(), [0, 0, 0, 1, 0, Infinity])
})

t('each bid or task outcome is counted once, even if its record is written again', (ctx) => {
  const { tally, write, site } = scene(ctx)
  const call = (kind: string): Write => ({
    table: 'answeredCalls',
    key: 'b/1',
    value: { outcome: { kind, tasks: 1 } },
  })
  const tranche = (kind: string): Write => ({
    table: 'homeTranches',
    key: 't',
    value: { state: { kind }, ...(kind === 'lapsed' && { lost: 4 }) },
  })
  const guest = (state: string): Write => ({
    table: 'hostTasks',
    key: 'g/1',
    value: { tranche: 'g', state, core_s: 0 },
  })
  write({ table: 'hostTranches', key: 'g', value: { home: 'b.example' } })
  write(call('open'), tranche('live'), guest('running'), task('a', 1))
  write(call('won'), tranche('lapsed'), guest('ended'), task('a', 1, { state: 'done' }))
  write(call('won'), tranche('lapsed'), guest('ended'), task('a', 1, { state: 'done' }))
  assert.equal(
    [tally.bids, tally.tasks],
    [
      { won: 1, lost: 0 },
      { own: 1, others: 1, lost: 4 },
    ],
  )
  const sample = ownSamples(site.tables, tally)
  write({ ...call('open'), key: 'b/2' })
  write({ ...call('expired'), key: 'b/2' })
  const [next, after] = [sample(), sample()]
  assert.equal(
    [next.callsWon, next.callsLost, after.callsLost],
    [0, 1, 0],
    'counted since the previous sample',
  )
})

t(
  "the job index drops deleted jobs, and updates a job's first failed task after a retry",
  (ctx) => {
    const { overview, write } = scene(ctx)
    write(job('a'), job('b', { submittedEpochMs: startMs + 1 }), job('c'))
    assert.equal(
      overview.order.page({ user: undefined, state: 'all' }, undefined, 9).map(({ id }) => id),
      ['b', 'a', 'c'],
    )
    const failed = { state: 'failed' } as const
    write(task('a', 1, failed), task('a', 2, failed))
    assert.equal(overview.countsOf('a' as JobId).states.failed, 2)
    write(task('a', 1, { state: 'waiting' }))
    assert.equal(overview.countsOf('a' as JobId).failed?.task, 2)
    write(
      { table: 'jobs', key: 'a', value: undefined },
      { ...task('a', 1), value: undefined },
      { ...task('a', 2), value: undefined },
    )
    assert.equal(
      overview.order.page({ user: undefined, state: 'all' }, undefined, 9).map(({ id }) => id),
      ['b', 'c'],
    )
    assert.equal(overview.countsOf('a' as JobId).states.waiting, 0)
  },
)

t('exports a price for each resource, and notifications by outcome', async (ctx) => {
  const at = scene(ctx)
  const tariff = { ...at.site.self.tariff, gpuHour: microcredits(2_500_000n) }
  const counters = { notices_given: 3, notices_dropped: 1 }
  const { text } = await exposition(at.made({ self: { ...at.site.self, tariff }, counters }), '')
  for (const line of [
    'gridnode_price_credits{per="gpu_hour"} 2.5',
    'gridnode_notifications_total{result="sent"} 3',
    'gridnode_notifications_total{result="dropped"} 1',
  ])
    assert.ok(text.includes(`${line}\n`), line)
})

t('counters and histograms have the same series in both formats', async () => {
  const series = [{ labels: { of: 'a"\n' }, bounds: [0.5, 1], counts: [1, 2, 4], sum: 9 }]
  const families = [
    counter('bids', 'Bids.', { value: 3 }),
    { name: 'wait', help: 'Wait.', kind: 'histogram', series } as const,
  ]
  const samples = [
    'gridnode_bids_total 3',
    'wait_bucket{of="a\\"\\n",le="0.5"} 1',
    'wait_bucket{of="a\\"\\n",le="1.0"} 2',
    'wait_bucket{of="a\\"\\n",le="+Inf"} 4',
    'wait_sum{of="a\\"\\n"} 9',
    'wait_count{of="a\\"\\n"} 4',
  ]
  const classic = await exposition(families, '*/*')
  const open = await exposition(families, 'application/openmetrics-text;version=1.0.0')
  for (const { text } of [classic, open]) assert.equal(text.match(/^\w.*/gm), samples)
  assert.match(classic.type + classic.text, /^text\/plain.*# TYPE gridnode_bids_total counter/s)
  assert.match(open.type, /^application\/openmetrics-text/)
  assert.match(open.text, /# TYPE gridnode_bids counter\n.*\n# EOF\n$/s)
})

t('a web console page is counted as open only while its browser keeps polling', () => {
  let now = 0
  const pages = openPagesSeen({ now: () => now })
  pages.seen('a', 3)
  now = 30_000
  pages.seen('b', 1)
  assert.equal(pages.count(), 4)
  pages.seen('b', 2)
  now = 50_000
  assert.equal(pages.count(), 2)
  now = 80_000
  assert.equal(pages.count(), 0)
})

t("an unknown event counter is exported under the label 'other'", () => {
  const events = eventsOf({
    messagesSent: 2,
    declined_credit: 3,
    declined_no_room: 4,
    'peers.b.example': 5,
  })
  assert.equal([events['messages_sent'], events['declined'], events['other']], [2, 7, 5])
  assert.equal(Object.keys(events), Object.keys(eventsOf({})))
})
