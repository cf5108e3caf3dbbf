// Runs all released versions in one federation with the current version. The sites run each other's
// jobs on credit and on allocations, and agree on the ledgers, which every version verifies. The
// federation is not shared, because the tests change its prices and policy, and finally upgrade it.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { configFileName } from '../../node/config/config.ts'
import type { FederationResponse, JobSummary } from '../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../protocol/api/ledger.ts'
import type { QuoteResponse } from '../../protocol/api/quotes.ts'
import { gridnodeAs, type As } from '../e2e/command.ts'
import { ended, settled, untilJob, waitForLinks } from '../e2e/federation.ts'
import { openService, receive, serverScript, startForward } from '../e2e/remote/forwarding.ts'
import { program, siteAt, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { randomBytes } from '../seed.ts'
import { embedded, openAllReleases, settings, type AllReleases } from './all-releases.ts'
import { bothWays, costOf } from './pair.ts'
import { allReleased, olderThan, since } from './versions.ts'

suite('released versions')('are whole commits, each named once', () => {
  assert.ok(allReleased.every(({ commit }) => /^[0-9a-f]{40}$/.test(commit)))
  assert.equal(new Set(allReleased.map(({ name }) => name)).size, allReleased.length)
})

const t = suite('federation of all gridnode versions')
let all: AllReleases
let today: Site
/** A second site of the current version. It is first by name, and so wins a tie. */
let another: Site
let admin: As

t.before(async (ctx) => {
  const set = ['scheduler.sandbox=none']
  // A home ignores a bid that expires within its window, and one test needs short-lived bids.
  all = await openAllReleases(ctx, { earlier: () => [...set, 'market.window=4s'], today: set })
  today = all.today
  another = await all.add('another', [...embedded(2 * allReleased.length), ...settings(...set)])
  admin = { user: 'admin', folder: ctx.tmp() }
})

async function as(who: As, site: Site, ...words: string[]): Promise<string> {
  const ran = await gridnodeAs(site, words, who)
  assert.equal([words[0], ran.code], [words[0], 0], ran.err)
  return ran.out
}

const limits = ['--json', '--walltime', '5m', '--budget', '10000']

async function submit(who: As, home: Site, script: string, ...options: string[]): Promise<string> {
  const path = join(who.folder, 'job.sh')
  writeFileSync(path, `#!/bin/sh\n${script}\n`)
  const answer = await as(who, home, 'submit', ...limits, ...options, path)
  return (JSON.parse(answer) as { job: string }).job
}

/** Runs an array with inputs and results. */
async function work(
  who: As,
  [home, host]: readonly [Site, Site],
  tasks: number,
  ...options: string[]
): Promise<void> {
  mkdirSync(join(who.folder, 'data'), { recursive: true })
  writeFileSync(join(who.folder, 'data', 'words'), 'one two\n')
  const script = `set -e
mkdir out; sleep 1
{ cat data/words; echo "task $GRIDNODE_TASK_ID at $GRIDNODE_SITE"; } >out/text`
  const array = `--array 0-${tasks - 1} --in data --out out/* --sites ${host.name}`.split(' ')
  const job = await submit(who, home, script, ...array, ...options)
  assert.ok((await costOf(home, host, job)) > 0n, 'the job was charged')
  const results = `results-${job}`
  await as(who, home, 'fetch', job, results)
  for (let task = 0; task < tasks; task++) {
    const text = readFileSync(join(who.folder, results, String(task), 'out', 'text'), 'utf8')
    assert.equal(text, `one two\ntask ${task} at ${host.name}\n`)
  }
}

t('each version exchanges jobs with the current one', () =>
  all.withEach(allReleased, async (one) => {
    await work(one, [one.earlier, today], 4)
    // Constraints are evaluated only at the home.
    const wishes = ['--deadline', 'now+1hour', '--at-most', 'core-hour=9000', '--sites-max', '1']
    await work(one, [today, one.earlier], 4, ...wishes)
  }),
)

t('[PLACE-1] jobs are placed at a released host if it already has their input data', () =>
  all.withEach(allReleased, async (one) => {
    const { earlier, folder } = one
    const size = 17 * 2 ** 20
    writeFileSync(join(folder, 'reference'), randomBytes(size))
    const runAt = async (hosts: readonly Site[], script: string, ...options: string[]) => {
      const names = hosts.map(({ name }) => name).join(',')
      const job = await submit(one, today, script, '--sites', names, ...options)
      await costOf(today, earlier, job)
      return job
    }
    const both = [another, earlier]
    const produce = `#SBATCH -J step\nhead -c ${size} /dev/urandom >result`
    const parent = await runAt([earlier], produce, '--in', 'reference')
    await runAt(both, '#SBATCH -J step\ntest -s result', '--after', `afterok:${parent}`)
    // This comes last, because 0.5.0 creates its cache for it, which resets its `kept_since_ms`.
    await runAt(both, 'test -s reference', '--in', 'reference')
  }),
)

t(
  '[STREAM-1] with a daemon too old for streams, exec falls back to polling and port forwarding fails',
  () =>
    all.withEach(olderThan('3'), async (one) => {
      const { earlier } = one
      const script = 'until [ -e go ]; do sleep 0.5; done'
      const job = await submit(one, today, script, '--sites', earlier.name)
      await untilJob(today, job, ({ tasks }) => tasks.running === 1)
      // The current commands at the current home, and at a released daemon.
      for (const at of [today, { ...earlier, program }]) {
        assert.equal(await as(one, at, 'exec', job, '--', 'echo', 'polled'), 'polled\n')
        const { code, err } = await gridnodeAs(at, ['forward', job, '8888'], one)
        assert.equal(code, 1)
        assert.match(err, `${earlier.name} runs a version that cannot forward ports`)
      }
      await gridnodeAs(today, ['exec', job, '--', 'touch', 'go'], one)
      await ended(today, job)
    }),
)

t('[STREAM-1] exec and port forwarding work with later versions as client, home or host', (ctx) =>
  all.withEach(since('3'), async (one) => {
    const env = { GRIDNODE_USER: one.user, GRIDNODE_USER_KEY: join(one.folder, one.user) }
    for (const [home, host] of bothWays(one)) {
      const port = String(await freePort())
      const job = await submit(one, home, `set -- ${port}\n${serverScript}`, '--sites', host.name)
      await untilJob(home, job, ({ tasks }) => tasks.running === 1)
      let local = 0
      for (const own of [one.earlier.program, program]) {
        const at = { ...home, program: own }
        assert.equal(await as(one, at, 'exec', job, '--', 'echo', 'inside'), 'inside\n')
        local = await startForward(ctx, own, ['--dir', home.directory, job, port], env).port()
        assert.equal(String(await receive(await openService(local, 's'))), host.name)
      }
      await receive(await openService(local, 'q'))
      assert.equal((await ended(home, job)).state, 'done')
    }
  }),
)

t('[DATA-3] a job with per-task inputs is not offered to a host that predates them', () =>
  all.withEach(olderThan('3'), async (one) => {
    writeFileSync(join(one.folder, 'sample.fq'), 'read')
    const options = ['--each', '*.fq', '--sites', `${one.earlier.name},${another.name}`]
    const job = await submit(one, today, 'test -s "$GRIDNODE_INPUT"', ...options)
    await costOf(today, another, job)
    assert.match(
      await as(one, today, 'why', job),
      new RegExp(`${one.earlier.name} .*missing_feature`),
    )
  }),
)

t('[DATA-3] a job with per-task inputs runs with later versions as home or host', () =>
  all.withEach(since('3'), async (one) => {
    writeFileSync(join(one.folder, 'sample.fq'), 'read\n')
    for (const [home, host] of bothWays(one)) {
      const options = ['--each', '*.fq', '--sites', host.name]
      const job = await submit(one, home, 'cat "$GRIDNODE_INPUT"', ...options)
      await costOf(home, host, job)
      assert.equal(await as(one, home, 'logs', job), 'read\n')
    }
  }),
)

t('released hosts bid on a quote, and run the selected plan', async () => {
  await settled(all)
  for (const version of allReleased) await takeQuoteOf(all.siteOf(version))
})

async function takeQuoteOf(host: Site): Promise<void> {
  const wish = ['--array', '1-2', '--sites', host.name]
  const path = join(admin.folder, 'job.sh')
  writeFileSync(path, '#!/bin/sh\nsleep 1\n')
  const quote = async (): Promise<QuoteResponse> =>
    JSON.parse(await as(admin, today, 'quote', ...limits, ...wish, path)) as QuoteResponse
  // On a busy machine, a bid may miss the bid window.
  const answered = (): Promise<QuoteResponse> =>
    eventually(
      async () => {
        const answer = await quote()
        return answer.sites.some(({ verdict }) => verdict === 'silent' || verdict === 'late')
          ? undefined
          : answer
      },
      { what: `${host.name} answers a quote` },
    )
  await answered()
  // The first quote's reservations are released, so the host has all its cores for the second.
  const { plans, sites } = await answered()
  assert.equal(
    sites.filter(({ verdict }) => verdict === 'bid').map(({ slots }) => slots),
    [2],
  )
  const { number, atMost } = plans[0]!
  const job = await submit(admin, today, 'sleep 1', ...wish, '--take', String(number))
  assert.ok((await costOf(today, host, job)) <= BigInt(atMost))
}

/** Sets a separate core-hour price for the released sites at `host`. */
async function charge(host: Site, credits: number): Promise<void> {
  const file = join(host.directory, configFileName)
  const [config] = readFileSync(file, 'utf8').split('\n[price.earlier]\n')
  writeFileSync(
    file,
    `${config}
[price.earlier]
homes = ${JSON.stringify(allReleased.map((version) => all.siteOf(version).name))}
core_hour = "${credits} cr"
load_factor_max = 1
`,
  )
  await host.bringUp()
}

t(
  'if a host changes its price during an array, a released home pays both prices in turn',
  async (ctx) => {
    // A contract keeps its price for at least the validity of its bid.
    ctx.after(() => today.bringUp())
    today.configure(ctx, { 'market.window': '"4s"', 'market.bid_validity': '"5s"' })
    await charge(today, 1_800)
    // Short tasks would all be committed before the change, and would keep their price.
    const gate = join(admin.folder, 'cheaper')
    const script = `[ $GRIDNODE_TASK_ID -lt 5 ] || until [ -e ${gate} ]; do sleep 1; done; sleep 3`
    const jobs = new Map<Site, string>()
    await all.withEach(allReleased, async (one) => {
      const job = await submit(one, one.earlier, script, '--array', '1-20%4', '--sites', today.name)
      jobs.set(one.earlier, job)
      await untilJob(one.earlier, job, ({ tasks }) => tasks.done > 0)
    })
    await charge(today, 900)
    writeFileSync(gate, '')
    await all.withEach(allReleased, async (one) => {
      await costOf(one.earlier, today, jobs.get(one.earlier)!)
      const invoice = await as(one, today, 'invoice', one.earlier.name, '--json')
      const { lines } = JSON.parse(invoice) as { lines: readonly PaidLine[] }
      const paid = new Set(lines.map(({ amount, used }) => Number(amount) / used.core_s))
      // Microcredits per core-second.
      assert.equal([paid.has(500_000), paid.has(250_000)], [true, true], [...paid].join())
    })
  },
)

t('each version grants, witnesses, spends and accepts allocations', async () => {
  const founder = all.siteOf(allReleased[0]!)
  const authorities = all.sites.flatMap(({ name }) => ['--authority', name])
  // With four witnesses, a quorum without the payer needs each of the other three.
  for (let first = 0; first < allReleased.length; first += 3) {
    const versions = allReleased.slice(0, first + 3).slice(-3)
    const witnesses = [today, ...versions.map((one) => all.siteOf(one))].map(({ name }) => name)
    const options = witnesses.flatMap((name) => ['--witness', name])
    await as(admin, founder, 'federation', 'policy', ...options, ...authorities)
    await untilAllKnow(({ policy }) => policy?.witnesses.some((name) => name === witnesses.at(-1)))
    await all.withEach(versions, async (one) => {
      for (const [home, host] of bothWays(one)) {
        const name = `${one.user}-${home === today ? 'physics' : 'biology'}`
        await as(one, one.earlier, 'federation', 'grant', home.name, name, '2000')
        await untilAllKnow(({ grants }) => grants.some((grant) => grant.name === name))
        // A host of version 1 accepts only as many of these tasks as it has free cores.
        await work(one, [home, host], 2, '--allocation', name)
      }
    })
    await settled(all)
    // The receipt is also in the log of the released version.
    await all.withEach(versions, async (one) => {
      const receipt = [one.earlier.name, '0.5', '--allocations', '--reference', 'bank 17']
      await as(one, today, 'ledger', 'settle', ...receipt)
    })
  }
})

async function untilAllKnow(holds: (federation: FederationResponse) => unknown): Promise<void> {
  for (const { name, client, crash } of all.sites) {
    await eventually(async () => holds(await client.get<FederationResponse>('/v1/federation')), {
      what: `${name} has the policy or allocation`,
      unless: crash,
    })
  }
}

t('every version verifies the ledgers', () => all.verify())

/**
 * Returns what a site reports about its jobs, ledger and allocations. Later versions may report
 * more.
 */
async function heldBy(who: As, site: Site): Promise<Held> {
  const asked = async <T>(...words: string[]): Promise<T> =>
    JSON.parse(await as(who, site, ...words, '--json')) as T
  const jobs = await asked<JobSummary[]>('status', '--all')
  const { pairs } = await asked<LedgerSummary>('ledger')
  const { policy, grants } = await asked<FederationResponse>('federation')
  return {
    // The bidding rounds of a job that no site can run start and end in the background.
    jobs: jobs.map(({ job, name, state, tasks }) => [
      job,
      name,
      state === 'auctioning' ? 'waiting' : state,
      tasks.total,
    ]),
    balances: pairs.map((pair) => [pair.site, pair.balance]),
    policy,
    grants: grants.map(({ name, grantee, amount }) => [name, grantee, amount]),
    entries: await asked('ledger', 'entries', '--from', '0', '--limit', '1000', '--full'),
  }
}

t('a site that is upgraded while a job runs there retains all its data', async (ctx) => {
  const sites = [today, another]
  await all.withEach(allReleased, async (one) => {
    const { earlier, folder } = one
    const gate = join(folder, 'go')
    const script = `until [ -e ${gate} ]; do sleep 0.5; done; echo "$GRIDNODE_SITE"`
    await work(one, [earlier, today], 1)
    const job = await submit(one, today, script, '--no-share', '--sites', earlier.name)
    await untilJob(today, job, ({ tasks }) => tasks.running === 1)
    const held = await submit(one, earlier, 'echo held', '--hold', '--sites', earlier.name)
    await submit(one, earlier, 'echo later', '--begin', 'now+2hours')
    await submit(one, earlier, 'echo nowhere', '--require', 'cores_total > 1000')
    const before = await heldBy(one, earlier)
    assert.ok(before.jobs.length >= 4 && before.grants.length >= 2 * allReleased.length)
    assert.equal(await earlier.stop(), 0)
    const upgraded = siteAt(ctx, earlier.name, earlier.directory)
    sites.push(upgraded)
    await upgraded.start()
    const after = await heldBy(one, upgraded)
    assert.equal({ ...after, entries: after.entries.slice(0, before.entries.length) }, before)
    writeFileSync(gate, '')
    assert.equal((await ended(today, job)).state, 'done')
    assert.equal(await as(one, today, 'logs', job), `${earlier.name}\n`)
    await as(one, upgraded, 'release', held)
    assert.equal((await ended(upgraded, held)).state, 'done')
    await waitForLinks({ sites: [upgraded, today] })
    await work(one, [upgraded, today], 2)
  })
  await all.verify(sites)
})

interface PaidLine {
  readonly amount: string
  readonly used: { readonly core_s: number }
}

interface Held {
  readonly jobs: readonly unknown[]
  readonly balances: readonly unknown[]
  readonly policy: unknown
  readonly grants: readonly unknown[]
  readonly entries: readonly unknown[]
}
