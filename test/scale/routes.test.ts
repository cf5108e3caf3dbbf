// Calls every GET route, and the other routes that look for jobs, on a real daemon with N and with
// 10 N jobs, and compares the records read. A new scan of finished or open jobs fails here.

import { text } from 'node:stream/consumers'
import { endpoints } from '../../node/api/endpoints/table.ts'
import { clock } from '../../node/system/clock.ts'
import type { BatchRow } from '../../protocol/api/batch.ts'
import type { JobsPage } from '../../protocol/api/console.ts'
import type { JobDetail, JobSummary } from '../../protocol/api/jobs.ts'
import { type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { call, newIdentity, openSite, send, type Client } from '../node/api/revoked-callers.ts'
import { countDatabaseReads, grown, readsOf } from './count-reads.ts'
import { addJob, servicesOf } from './fill-site.ts'

const t = suite('scalability of API routes')
const few = 100
const added = 9 * few
const resident = 10
/** These routes return every job, never end, or read a fixed number of jobs that exceeds 10 N. */
const unbounded = ['/v1/view/jobs/csv', '/v1/tunnel', '/v1/view/jobs/values']

async function scene(ctx: Context) {
  const site = await openSite(ctx, { 'console.url': '"https://localhost/"' })
  const node = await servicesOf(site.admin)
  node.loop.configure({ ...node.self, finishedJobsResident: resident })
  const [ada, bob] = [await site.local(newIdentity('ada')), await site.local(newIdentity('bob'))]
  const link = await site.link({ ...ada, via: site.admin }, { admin: 1 })
  const browser = await site.openBrowser(newIdentity('ada'), link)
  const token = await site.token(ada, 'proxy')

  const finished = (): number =>
    [...(node.tables.get('jobs')?.values() ?? [])].filter(
      (job) => (job as { state: { kind: string } }).state.kind === 'ended',
    ).length

  /** Returns the ids, oldest first. */
  const add = async (
    client: Client,
    count: number,
    state: string,
    more: Partial<JobDocument> = {},
  ) => {
    const ids = Array.from({ length: count }, () => addJob(node, client, state, more))
    await eventually(() => node.loop.idle() && finished() <= resident * 1.1)
    return ids
  }
  return { site, node, ada, bob, browser, token, add }
}

for (const state of ['finished', 'open']) {
  t(
    `the records that an API request reads do not include ${state} jobs that it does not return`,
    async (ctx) => {
      countDatabaseReads(ctx)
      const { site, node, ada, bob, browser, token, add } = await scene(ctx)
      const job = (await add(ada, 3 * resident, 'finished'))[0]!.slice(0, 6)
      // They fill the first page of the queue.
      await add(ada, 200, 'open')
      // Without its wait of 20 s, the long poll is measured like any other route.
      const { outputRelay } = node
      const take = outputRelay.take.bind(outputRelay)
      outputRelay.take = (user, isOwn) => take(user, isOwn, AbortSignal.timeout(1))
      const script = { script: '#!/bin/sh\ntrue\n' }
      const requests = new Map<string, () => Promise<unknown>>([
        ['list', () => site.ask(ada, { verb: 'list' })],
        ['status', () => site.ask(ada, { verb: 'status', job })],
        ['account', () => site.ask(ada, {})],
        ['submit', () => site.submit(ada, {})],
        [
          'submit with a nonce',
          () => call(token.via, 'POST /v1/jobs', { ...script, nonce: 'once' }),
        ],
        ['jobs by user', () => call(ada.via, 'GET /v1/jobs?state=all&user=ada&limit=20')],
        ['jobs by owner', () => call(ada.via, `GET /v1/jobs?state=all&owner=${ada.key}&limit=20`)],
        ['jobs by name', () => call(bob.via, 'GET /v1/jobs?state=ended&user=bob&name=other')],
        ['squeue --me', () => call(ada.via, 'GET /v1/batch?user=ada&limit=20')],
        ['sacct', () => call(ada.via, 'GET /v1/batch?state=all&user=ada&limit=20')],
      ])
      for (const { method, path, access, parameters } of endpoints) {
        if (method !== 'GET' || unbounded.includes(path)) continue
        const via =
          access.socket === 'none' ? (access.browser === 'none' ? token : browser).via : site.admin
        const route = `GET ${path.replace(':id', job)}${parameters.includes('limit') ? '?limit=20' : ''}`
        requests.set(route, async () => text(await send(via, route)))
      }
      for (const request of requests.values()) await request()
      const real = { ...clock }
      ctx.after(() => Object.assign(clock, real))
      let aheadMs = 0
      clock.monotonicMs = () => real.monotonicMs() + aheadMs
      const reads: Map<string, number>[] = []
      for (const jobs of [few, added]) {
        await add(bob, jobs, state)
        reads.push(new Map())
        // The queue order is reused while this time does not advance.
        const frozen = real.now()
        clock.now = () => frozen
        for (const [name, request] of requests) {
          // A request may rebuild a sort order, or coincide with the daemon's own work.
          const counts: number[] = []
          while (counts.length < 3) {
            // The cached responses expire.
            aheadMs += 6_000
            counts.push(await readsOf([node.tables], request))
          }
          reads.at(-1)!.set(name, Math.min(...counts))
        }
        clock.now = real.now
      }
      assert.ok(reads[0]!.get('list')! > 6 * resident, 'reads are counted')
      assert.equal(grown(reads, added), [])
    },
  )
}

t(
  '[ARCHIVE-1] job lists and lookups return archived jobs as well as jobs in memory',
  async (ctx) => {
    const { site, ada, bob, browser, token, add } = await scene(ctx)
    const script = { script: '#!/bin/sh\ntrue\n', nonce: 'once' }
    const first = await call<{ job: string }>(token.via, 'POST /v1/jobs', script)
    await call(token.via, `POST /v1/jobs/${first.job}/cancel`, {})
    const open = await add(ada, 5, 'open', { hold: 1 })
    const named = await add(ada, 150, 'finished', { name: 'align' })
    const others = await add(bob, 150, 'finished')
    const list = (query: string) => call<JobSummary[]>(site.admin, `GET /v1/jobs?${query}`)
    const ids = (jobs: readonly JobSummary[]): string[] => jobs.map(({ job }) => job)

    const all = await list('state=all&limit=1000')
    assert.equal(ids(all).sort(), [first.job, ...open, ...named, ...others].sort())
    const order = all.toSorted(
      (a, b) => b.submittedEpochMs - a.submittedEpochMs || (a.job < b.job ? -1 : 1),
    )
    assert.equal(ids(all), ids(order))
    const { submittedEpochMs, job } = all[99]!
    for (const page of [`before=${submittedEpochMs}-${job}`, 'skip=100']) {
      assert.equal(ids(await list(`state=all&limit=100&${page}`)), ids(all.slice(100, 200)))
    }
    for (const query of ['user=ada&name=align', 'name=align', 'like=al*', `owner=${ada.key}`]) {
      assert.equal(ids(await list(`state=ended&limit=1000&${query}`)).sort(), named.toSorted())
    }
    const since = all.find((one) => one.job === others[0])!.endedEpochMs!
    const recent = all.filter(({ endedEpochMs = Infinity }) => endedEpochMs >= since)
    assert.equal(
      ids(await call<BatchRow[]>(site.admin, `GET /v1/batch?state=all&since=${since}`)),
      ids(recent),
    )

    const detail = await call<JobDetail>(ada.via, `GET /v1/jobs/${named[0]!.slice(0, 8)}`)
    assert.equal([detail.job, detail.state, detail.tasks.cancelled], [named[0], 'cancelled', 1])
    assert.equal(await call(token.via, 'POST /v1/jobs', script), {
      job: first.job,
      number: 100_000_001,
      already: true,
    })

    const page = (query: string) =>
      call<JobsPage>(browser.via, `GET /v1/view/jobs?whose=all&${query}`)
    const second = await page('skip=50')
    assert.equal(
      [ids(second.rows), second.counts.cancelled, second.more],
      [ids(all.slice(50, 100)), 301, true],
    )
    const found = await page('like=ali&sort=name')
    assert.equal(
      [found.counts.cancelled, found.rows.length, found.unsearched],
      [150, 50, undefined],
    )
    const csv = await text(await send(browser.via, 'GET /v1/view/jobs/csv?whose=all'))
    assert.equal(csv.match(/\b[0-9a-f]{12}\b/g), ids(all))

    const dependent = {
      script: `#!/bin/sh\n#SBATCH -H -d afterany:${first.job.slice(0, 8)}\ntrue\n`,
    }
    const child = await call<{ job: string }>(token.via, 'POST /v1/jobs', dependent)

    const erased = await call<{ detail: string }>(site.admin, 'POST /v1/people/erase', {
      user: 'bob',
    })
    assert.match(erased.detail, 'erased bob and 150 jobs')
    assert.equal(ids(await list('state=all&limit=1000')), [
      child.job,
      ...ids(all.filter(({ user }) => user === 'ada')),
    ])
  },
)
