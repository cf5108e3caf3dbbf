// Tests failures among real sites: peers that stop responding, refuse, run out of space or fail
// permanently; missing outputs; and malformed requests and frames.

import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HealthResponse } from '../../protocol/api/health.ts'
import type {
  JobSummary,
  DaemonInfo,
  OfferRow,
  SubmitResponse,
  WhyRow,
} from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { gridnode } from './command.ts'
import {
  askedEntriesOf,
  verifyLedgers,
  ended,
  waitForLinks,
  jobOf,
  ledgerOf,
  openFederation,
  untilJob,
  whyOf,
  type Federation,
} from './federation.ts'
import { cancel, prepare, resultBytes, resultsOf, submit } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('failures among running sites')
let federation: Federation
let folder = ''

t.before(async (ctx) => {
  folder = ctx.tmp()
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, set: { 'staging.spool_max': '"16MiB"' } },
      { name: 'b.example', cores: 2 },
      { name: 'c.example', cores: 2, set: { 'tariff.core_hour': '"360 cr"' } },
      {
        name: 'd.example',
        cores: 1,
        set: { 'tariff.core_hour': '"36 cr"', 'staging.spool_max': '"1MiB"' },
      },
    ],
  })
})

/** Restores everything that a test has changed, stopped or killed, even after a failure. */
t.before.each(async () => {
  for (const one of federation.sites) await one.bringUp()
  await waitForLinks(federation)
})

const site = (letter: string): Site => federation.site(`${letter}.example`)
const home = (): Site => site('a')
const on = (...letters: string[]) => ({
  options: { sites: letters.map((letter) => `${letter}.example` as SiteName) },
})
const trivial = '#!/bin/sh\necho "$GRIDNODE_SITE" >site\n'

function inputOf(mebibytes: number): { path: string; name: string } {
  const path = join(folder, randomBytes(6).toString('hex'))
  writeFileSync(path, randomBytes(mebibytes * 2 ** 20))
  return { path, name: 'input' }
}

/**
 * Freezes a site until the returned function is called. Its links stay open, but it sends nothing.
 */
function silence(ctx: Context, one: Site): () => void {
  const pid = one.pid()
  const goOn = (): void => void process.kill(pid, 'SIGCONT')
  ctx.after(goOn)
  process.kill(pid, 'SIGSTOP')
  return goOn
}

async function rowsOf(job: string, round = 1): Promise<Map<string, WhyRow>> {
  const found = (await whyOf(home(), job)).rounds.find((one) => one.round === round)
  return new Map(found?.rows.map((row) => [row.site.slice(0, 1), row]))
}

t(
  'concurrent submissions of the same signed job create one job, and a distinct job is not merged',
  async () => {
    const same = await prepare({ script: trivial })
    const other = await prepare({ script: trivial })
    const post = (note: string) => home().client.post<SubmitResponse>('/v1/jobs', note)
    const [one, two, three] = await Promise.all([
      post(same.note),
      post(same.note),
      post(other.note),
    ])
    assert.equal(one!.job, two!.job)
    assert.equal(one!.already, !two!.already)
    assert.ok(three!.job !== one!.job)
    for (const { job } of [one!, three!]) assert.equal((await ended(home(), job)).state, 'done')
  },
)

t('two homes compete for one slot, and their jobs run one after the other', async () => {
  const work = { script: '#!/bin/sh\nsleep 0.5\n', ...on('d') }
  const jobs = await Promise.all([submit(home(), work), submit(site('b'), work)])
  const [first, second] = await Promise.all([ended(home(), jobs[0]!), ended(site('b'), jobs[1]!)])
  const spans = [first, second]
    .map(({ taskRows: [row] }) => [row?.startedEpochMs ?? 0, row?.endedEpochMs ?? 0] as const)
    .toSorted((x, y) => x[0] - y[0])
  assert.ok(spans[0]![1] <= spans[1]![0], 'the single core never runs two tasks')
})

/** Shortens the auction window, because the home waits for a peer that does not respond. */
async function shortWindow(ctx: Context): Promise<void> {
  home().configure(ctx, { 'market.window': '"5s"' })
  await home().bringUp()
  await waitForLinks(federation)
}

t(
  "a peer that misses an auction's deadline is shown as silent, then late, and another site runs the job",
  async (ctx) => {
    await shortWindow(ctx)
    const goOn = silence(ctx, site('c'))
    const job = await submit(home(), { script: trivial, ...on('b', 'c') })
    await untilJob(home(), job, ({ contracts }) => contracts.length > 0)
    const silent = await rowsOf(job)
    goOn()
    assert.equal(silent.get('c')?.verdict, 'silent')
    // After 20 s of silence the link is closed, and the peer's pending messages are lost.
    await eventually(
      async () =>
        (await rowsOf(job)).get('c')?.verdict === 'late' ||
        home().log().includes('the peer missed'),
    )
    const detail = await ended(home(), job)
    assert.equal([detail.state, detail.sites], ['done', ['b.example']])
  },
)

t('a job runs at another site if a peer dies during the auction', async (ctx) => {
  await shortWindow(ctx)
  const job = await submit(home(), { script: trivial, ...on('b', 'd') })
  await site('d').kill()
  const detail = await ended(home(), job)
  assert.equal(detail.state, 'done')
})

t('if the winner refuses, the next best bid of the same auction gets the job', async (ctx) => {
  // The window stays open for d, which was called, until c is back; the inputs are too large for d.
  // If c cannot be notified that it lost, its core stays reserved until the bid expires.
  home().configure(ctx, { 'market.window': '"1m"', 'market.bid_validity': '"90s"' })
  for (const one of [site('b'), site('c')]) one.configure(ctx, { 'market.bid_validity': '"90s"' })
  for (const one of [home(), site('b'), site('c')]) await one.bringUp()
  const goOn = silence(ctx, site('d'))
  const job = await submit(home(), {
    script: trivial,
    inputs: [inputOf(3)],
    options: { policy: 'cheapest', place: 'remote' } as const,
  })
  await eventually(async () => {
    const rows = await rowsOf(job)
    return rows.get('b')?.verdict === 'bid' && rows.get('c')?.verdict === 'bid'
  })
  await site('c').kill()
  site('c').configure(ctx, { 'scheduler.draining': 'true' })
  await site('c').start()
  goOn()
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.sites.includes('b.example')], ['done', true])
  const rows = await rowsOf(job)
  const { verdict, reason, detail: words } = rows.get('c')!
  assert.equal([verdict, reason], ['refused', 'withdrew'])
  assert.match(words ?? '', /declined: draining/)
  assert.equal(rows.get('b')?.awardedTasks, 1)
})

t(
  'a missing declared output fails the job with an error that names it; other outputs are returned',
  async () => {
    const job = await submit(home(), {
      script: '#!/bin/sh\nmkdir out; echo x >out/one\n',
      outputs: ['out/one', 'out/two', 'log/*'],
      ...on('b'),
    })
    const detail = await ended(home(), job)
    assert.equal(detail.state, 'failed')
    assert.match(detail.note, /missing output files: .*out\/two/)
    assert.match(detail.note, /log\/\*/)
    assert.equal(String(await resultBytes(home(), job, 'out/one')), 'x\n')
  },
)

t(
  'a host whose spool is full refuses with that reason, and the job runs at another site',
  async () => {
    // The home may still have the offer from when c was draining.
    await eventually(async () => {
      const offers = await home().client.get<OfferRow[]>('/v1/offers')
      return offers.some((row) => row.site === 'c.example' && row.coresFree === 2)
    })
    const work = {
      script: trivial,
      inputs: [inputOf(3)],
      options: { policy: 'cheapest', place: 'remote' } as const,
    }
    const job = await submit(home(), work)
    const detail = await ended(home(), job)
    assert.equal([detail.state, detail.sites], ['done', ['c.example']])
    const row = (await rowsOf(job)).get('d')!
    assert.equal([row.verdict, row.reason], ['refused', 'spool'])
    assert.match(row.detail ?? '', /the inputs require 3/)
  },
)

t("two jobs whose inputs together exceed one host's spool both complete", async (ctx) => {
  // Each job fits, but not both. The second is refused after its award, and then runs elsewhere.
  site('c').configure(ctx, { 'staging.spool_max': '"6MiB"' })
  await site('c').bringUp()
  await waitForLinks(federation)
  const work = () => ({
    script: '#!/bin/sh\nsleep 1\n',
    inputs: [inputOf(4)],
    options: { policy: 'cheapest', place: 'remote' } as const,
  })
  const jobs = await Promise.all([submit(home(), work()), submit(home(), work())])
  for (const job of jobs) assert.equal((await ended(home(), job)).state, 'done')
})

t(
  'a host whose file system for jobs is full does not bid, and a job for it runs once space is free',
  async (ctx) => {
    const jobs = join(site('b').directory, 'spool')
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', jobs]).status !== 0) {
      ctx.skip('needs root to mount a file system')
    }
    const unmount = (): void => void spawnSync('umount', ['--lazy', jobs])
    ctx.after(unmount)
    await eventually(async () => {
      const { state, findings } = await site('b').client.get<HealthResponse>('/v1/health')
      return state === 'critical' && findings.some(({ text }) => text.includes('(staging.jobs)'))
    })
    await eventually(async () => {
      const offers = await home().client.get<OfferRow[]>('/v1/offers')
      return offers.find((offer) => offer.site === 'b.example')?.coresFree === 0
    })
    const job = await submit(home(), { script: trivial, ...on('b') })
    await eventually(async () => {
      const { rounds } = await whyOf(home(), job)
      return rounds.some(({ rows }) => rows.some(({ reason }) => reason === 'spool'))
    })
    unmount()
    assert.equal((await ended(home(), job)).state, 'done')
  },
)

t('a home whose spool is full rejects a job and stores none of its data', async () => {
  const { note, upload } = await prepare({ script: trivial, inputs: [inputOf(30)] })
  await assert.rejects(upload(home()), /spool/)
  await assert.rejects(home().client.post('/v1/jobs', note), /missing/)
  const jobs = await home().client.get<JobSummary[]>('/v1/jobs', { state: 'open' })
  assert.equal(jobs, [])
})

t(
  "results that exceed the home's free space wait at the host, and the job status reports it",
  async () => {
    const job = await submit(home(), {
      script: '#!/bin/sh\nhead -c 20000000 /dev/urandom >big\n',
      outputs: ['big'],
      ...on('b'),
    })
    // The reason is the user's share if earlier tests have left results, and otherwise the spool.
    await untilJob(home(), job, ({ note }) => note.includes('the results wait at b.example: '))
    // The owner can only cancel the job. The host has done its work and is paid.
    await cancel(home(), job)
    const detail = await ended(home(), job)
    assert.equal(detail.state, 'cancelled')
    assert.equal(await resultsOf(home(), job), [])
  },
)

/**
 * Shortens the lease, because the test waits for it. It must not expire before the daemon is
 * killed.
 */
async function shortLeases(ctx: Context): Promise<void> {
  home().configure(ctx, { 'market.lease': '"20s"' })
  await home().bringUp()
}

async function leaseOf(job: string): Promise<number> {
  const { contracts } = await jobOf(home(), job)
  return Math.max(...contracts.map(({ leaseUntilEpochMs = 0 }) => leaseUntilEpochMs))
}

t(
  "a dead host's tasks run elsewhere after its lease expires, and the dead host is not paid",
  async (ctx) => {
    await shortLeases(ctx)
    // Both tasks are placed there only if no earlier test still occupies a core.
    await eventually(async () => {
      const offers = await home().client.get<OfferRow[]>('/v1/offers')
      return offers.some((row) => row.site === 'c.example' && row.coresFree === 2)
    })
    const side = join(folder, 'twice')
    const gate = join(folder, 'gate')
    const job = await submit(home(), {
      tasks: '1-2',
      script: `#!/bin/sh
echo "$GRIDNODE_TASK_ID $GRIDNODE_SITE" >>${side}
if [ "$GRIDNODE_SITE" = c.example ]; then until [ -e ${gate} ]; do sleep 0.1; done; fi
echo "$GRIDNODE_SITE" >site
`,
      outputs: ['site'],
      options: { policy: 'cheapest', sites: ['b.example', 'c.example'] as SiteName[] },
    })
    await untilJob(home(), job, ({ tasks }) => tasks.running === 2)
    assert.equal((await jobOf(home(), job)).sites, ['c.example'])
    const lease = await leaseOf(job)
    await site('c').kill()
    const detail = await ended(home(), job)
    const begun = detail.taskRows.map(({ startedEpochMs = 0 }) => startedEpochMs)
    assert.ok(Math.min(...begun) > lease, 'tasks are not rescheduled before the lease expires')
    assert.equal([detail.state, detail.tasks.done], ['done', 2])
    assert.ok(detail.sites.includes('b.example'))
    assert.equal(String(await resultBytes(home(), job, '1/site')), 'b.example\n')
    const before = (await ledgerOf(home())).pairs.find((pair) => pair.site === 'c.example')!
    // The host returns with its tasks still running. They finish there, and are not paid.
    writeFileSync(gate, '')
    await site('c').start()
    await waitForLinks(federation)
    await verifyLedgers(federation)
    const after = (await ledgerOf(home())).pairs.find((pair) => pair.site === 'c.example')!
    assert.equal([after.balance, after.heldByThem], [before.balance, '0'])
    const ran = readFileSync(side, 'utf8').trim().split('\n').toSorted()
    assert.equal(ran, ['1 b.example', '1 c.example', '2 b.example', '2 c.example'])
    const { state, taskRows } = await jobOf(home(), job)
    assert.equal([state, taskRows], [detail.state, detail.taskRows], 'the job ended once')
    const shown = await gridnode('status', job, '--dir', home().directory)
    assert.match(shown.out, /lost 2 runs with at least .* while c.example was unreachable/)
    const guests = await gridnode('guests', '--dir', site('c').directory)
    assert.match(guests.out, new RegExp(`job ${job}: .* for a.example: the task was placed again`))
    assert.match(site('c').log(), `discarded guest work of job ${job}`)
  },
)

t(
  'running tasks complete without a rerun although their home was down for longer than the lease',
  async (ctx) => {
    await shortLeases(ctx)
    const side = join(folder, 'once')
    const gate = join(folder, 'gate-once')
    const job = await submit(home(), {
      tasks: '1-3',
      script: `#!/bin/sh
echo "$GRIDNODE_TASK_ID" >>${side}; until [ -e ${gate} ]; do sleep 0.1; done\n`,
      ...on('a', 'b'),
    })
    await untilJob(home(), job, ({ tasks }) => tasks.running === 3)
    const lease = await leaseOf(job)
    await home().kill()
    // A report in transit may have renewed the lease once more.
    await eventually(() => Date.now() > lease + 5_000)
    await home().start()
    await waitForLinks(federation)
    writeFileSync(gate, '')
    const detail = await ended(home(), job)
    assert.equal([detail.state, detail.tasks.done], ['done', 3])
    assert.equal(readFileSync(side, 'utf8').trim().split('\n').toSorted(), ['1', '2', '3'])
  },
)

t('a second daemon on the same data directory exits, and the first keeps running', async () => {
  const second = home().launch()
  assert.equal(await second.ended, 1)
  assert.match(second.output(), /a daemon is already running on .*a\.example: process \d+/)
  assert.equal((await home().client.get<DaemonInfo>('/v1/info')).pid, home().pid())
})

t('malformed requests are rejected and change nothing', async () => {
  const before = await askedEntriesOf(home())
  const { client } = home()
  await assert.rejects(client.post('/v1/jobs', 'not a note'), /malformed/i)
  const { note } = await prepare({ script: trivial })
  const forged = note.replace(/"name":"test-job"/, '"name":"evil-job"')
  assert.ok(forged !== note)
  await assert.rejects(client.post('/v1/jobs', forged), /not signed/)
  await assert.rejects(client.post('/v1/chunks/missing', { hashes: ['zz'] }), /./)
  await assert.rejects(client.post('/v1/credit', { site: 'a.example', limit: '-1' }), /./)
  await assert.rejects(client.post('/v1/credit', { site: 'nobody', limit: '1' }), /./)
  await assert.rejects(client.put(`/v1/chunks/${'00'.repeat(32)}`, Buffer.from('x')), /./)
  await assert.rejects(client.get('/v1/jobs/../../etc/passwd'), /./)
  await assert.rejects(client.get('/v1/jobs/ffffffffffff'), /job f{12} not found/)
  await assert.rejects(client.get('/v1/offers', { where: 'cores_total >' }), /character/)
  assert.equal(await askedEntriesOf(home()), before)
  assert.equal(await client.get<JobSummary[]>('/v1/jobs', { state: 'open' }), [])
})

t('all ledgers verify at the end', async () => {
  await verifyLedgers(federation)
})

// This test is the last one, because its result exceeds the usual limit of the home's spool.
t(
  "a result that would fill the home's database disk waits at the host until space is free",
  async (ctx) => {
    const { directory } = home()
    const copy = { recursive: true, preserveTimestamps: true }
    const saved = join(ctx.tmp(), 'saved')
    await home().stop()
    cpSync(directory, saved, copy)
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=96m,mode=700', 'tmpfs', directory]).status) {
      ctx.skip('needs root to mount a file system')
    }
    ctx.after(async () => {
      await home().stop()
      rmSync(saved, { recursive: true })
      cpSync(directory, saved, copy)
      spawnSync('umount', ['--lazy', directory])
      rmSync(directory, { recursive: true })
      cpSync(saved, directory, copy)
    })
    cpSync(saved, directory, copy)
    home().configure(ctx, { 'staging.spool_max': '"1GiB"' })
    await home().bringUp()
    await waitForLinks(federation)
    const script = '#!/bin/sh\nhead -c 100000000 /dev/urandom >big\n'
    const job = await submit(home(), { script, outputs: ['big'], ...on('b') })
    await untilJob(home(), job, ({ taskRows: [row] }) =>
      /^the results wait at b.example: .* less a reserve of 64 MiB/.test(row?.detail ?? ''),
    )
    const small = await submit(home(), { script: trivial, ...on('b') })
    assert.equal((await ended(home(), small)).state, 'done')
    const { bavail, bsize } = statfsSync(directory)
    assert.ok(bavail * bsize >= 64 * 2 ** 20)
    assert.equal(spawnSync('mount', ['-o', 'remount,size=256m', directory]).status, 0)
    const { state, contracts } = await ended(home(), job)
    assert.equal([state, contracts.length], ['done', 1])
  },
)
