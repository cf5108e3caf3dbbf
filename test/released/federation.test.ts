// Runs each released version in one federation with the current version. The sites admit each
// other, run each other's jobs on credit and on allocations, and agree on the ledgers, which both
// verify. A site is upgraded while a job runs there, and the current program reads what the earlier
// one stored.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { configFileName } from '../../node/config/config.ts'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import type { FederationResponse, JobSummary } from '../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../protocol/api/ledger.ts'
import type { QuoteResponse } from '../../protocol/api/quotes.ts'
import { gridnodeAs, run } from '../e2e/command.ts'
import {
  ended,
  waitForLinks,
  jobOf,
  settled,
  untilExportsHold,
  untilJob,
} from '../e2e/federation.ts'
import { openService, receive, serverScript, startForward } from '../e2e/remote/forwarding.ts'
import { program, siteAt, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { randomBytes } from '../seed.ts'
import { copyOptions } from './pair.ts'
import { allReleased, predates, programOf } from './versions.ts'

const set = [
  'market.window=4s',
  'credit.default_limit=10000 cr',
  'tariff.core_hour=3600 cr',
  'scheduler.sandbox=none',
  'log.level=debug',
  // A contract keeps its price for at least this long.
  'market.bid_validity=5s',
].flatMap((value) => ['--set', value])

suite('released versions')('are whole commits, each named once', () => {
  assert.ok(allReleased.every(({ commit }) => /^[0-9a-f]{40}$/.test(commit)))
  assert.equal(new Set(allReleased.map(({ name }) => name)).size, allReleased.length)
})

for (const version of allReleased) {
  const t = suite(`federation with gridnode version ${version.name}`)
  let earlier = ''
  let folder = ''
  const sites: Site[] = []
  const founder = (): Site => sites[0]!
  const today = (): Site => sites[1]!
  const late = (): Site => sites[2]!

  /** Four sites, so that the witnesses have a quorum without the payer. */
  const plan = (): [string, string][] => [
    ['founder', earlier],
    ['today', program],
    ['late', earlier],
    ['latest', program],
  ]

  t.before(async (ctx) => {
    earlier = programOf(ctx, version)
    folder = ctx.tmp()
    for (const [name, own] of plan()) {
      const directory = join(folder, name)
      const listen = `/ip4/127.0.0.1/tcp/${await freePort()}`
      await done(
        own,
        'init',
        '--dir',
        directory,
        '--listen',
        listen,
        '--scheduler',
        'embedded',
        '--cores',
        '2',
        '--memory',
        '2GiB',
        ...copyOptions(own),
        ...set,
        ...(sites.length === 0 ? ['--found', 'testers'] : []),
        `${name}.example`,
      )
      // Each site is admitted by the previous one, which runs the other version.
      const sponsor = sites.at(-1)
      if (sponsor) {
        await done(own, 'join', '--dir', directory, (await as(sponsor, 'invite')).trim())
      }
      const site = siteAt(ctx, `${name}.example`, directory, [], own)
      await site.start()
      sites.push(site)
    }
    await waitForLinks({ sites })
  })

  const as = async (site: Site, ...words: string[]): Promise<string> => {
    const ran = await gridnodeAs(site, words, { user: 'ada', folder })
    assert.equal([words[0], ran.code], [words[0], 0], ran.err)
    return ran.out
  }

  const submit = async (at: Site, script: string, ...options: string[]): Promise<string> => {
    const path = join(folder, 'job.sh')
    writeFileSync(path, `#!/bin/sh\n${script}\n`)
    const limits = ['--json', '--walltime', '2m', '--budget', '5000']
    const answer = await as(at, 'submit', ...limits, ...options, path)
    return (JSON.parse(answer) as { job: string }).job
  }

  /** Submits an array with inputs and results at one site, to run at the other. */
  const work = async (
    home: Site,
    host: Site,
    tasks: number,
    ...options: string[]
  ): Promise<void> => {
    mkdirSync(join(folder, 'data'), { recursive: true })
    writeFileSync(join(folder, 'data', 'words'), 'one two\n')
    const job = await submit(
      home,
      `set -e
mkdir out; sleep 1
{ cat data/words; echo "task $GRIDNODE_TASK_ID at $GRIDNODE_SITE"; } >out/text`,
      '--array',
      `0-${tasks - 1}`,
      '--in',
      'data',
      '--out',
      'out/*',
      '--sites',
      host.name,
      ...options,
    )
    const last = await ended(home, job)
    assert.equal([last.state, last.tasks.done, last.sites], ['done', tasks, [host.name]], last.note)
    const results = `results-${job}`
    await as(home, 'fetch', job, results)
    for (let task = 0; task < tasks; task++) {
      const text = readFileSync(join(folder, results, String(task), 'out', 'text'), 'utf8')
      assert.equal(text, `one two\ntask ${task} at ${host.name}\n`)
    }
    await settled({ sites })
    assert.ok(BigInt((await jobOf(home, job)).spent) > 0n, 'the job was charged')
  }

  /** Every site exports its ledger, and both versions verify all exports without findings. */
  const verifyLedgers = async (): Promise<void> => {
    await settled({ sites })
    for (const own of [earlier, program]) {
      const report = await untilExportsHold(
        { sites, directory: folder },
        async (directory) =>
          JSON.parse(await done(own, 'verify', '--json', directory)) as VerifyReport,
      )
      assert.equal(report.logs.length, sites.length)
    }
  }

  t('each version runs the jobs of the other, and both verify the ledgers', async () => {
    await work(founder(), today(), 4)
    // Constraints are evaluated only at the home.
    const wishes = ['--deadline', 'now+1hour', '--at-most', 'core-hour=9000', '--sites-max', '1']
    await work(today(), late(), 4, ...wishes)
    await verifyLedgers()
  })

  t(
    '[PLACE-1] jobs are placed at a host of the released version if it already has their input data',
    async () => {
      const size = 17 * 2 ** 20
      writeFileSync(join(folder, 'reference'), randomBytes(size))
      const runAt = async (hosts: readonly Site[], script: string, ...options: string[]) => {
        const names = hosts.map(({ name }) => name).join(',')
        const job = await submit(today(), script, '--sites', names, ...options)
        const last = await ended(today(), job)
        assert.equal([last.state, last.sites], ['done', [late().name]], last.note)
        await settled({ sites })
        return job
      }
      // The founder is first by name, and would win a tie.
      const both = [founder(), late()]
      const produce = `#SBATCH -J step\nhead -c ${size} /dev/urandom >result`
      const parent = await runAt([late()], produce, '--in', 'reference')
      await runAt(both, '#SBATCH -J step\ntest -s result', '--after', `afterok:${parent}`)
      // This comes last, because 0.5.0 creates its cache for it, which resets its `kept_since_ms`.
      await runAt(both, 'test -s reference', '--in', 'reference')
    },
  )

  if (predates(version, '3')) {
    t(
      '[STREAM-1] with a daemon too old for streams, exec falls back to polling and port forwarding fails',
      async () => {
        const job = await submit(
          today(),
          'until [ -e go ]; do sleep 0.1; done',
          '--sites',
          late().name,
        )
        await untilJob(today(), job, ({ tasks }) => tasks.running === 1)
        const user = { user: 'ada', folder }
        // The current commands at the current home, and at a released daemon.
        for (const [at, old] of [
          [today(), late()],
          [{ ...founder(), program }, founder()],
        ] as const) {
          assert.equal(await as(at, 'exec', job, '--', 'echo', 'polled'), 'polled\n')
          const { code, err } = await gridnodeAs(at, ['forward', job, '8888'], user)
          assert.equal(code, 1)
          assert.match(err, `${old.name} runs a version that cannot forward ports`)
        }
        await gridnodeAs(today(), ['exec', job, '--', 'touch', 'go'], user)
        await ended(today(), job)
      },
    )

    t(
      '[DATA-3] a job with per-task inputs is not offered to a host of the released version',
      async () => {
        writeFileSync(join(folder, 'sample.fq'), 'read')
        const latest = sites.at(-1)!
        const options = ['--each', '*.fq', '--sites', `${founder().name},${latest.name}`]
        const job = await submit(today(), 'test -s "$GRIDNODE_INPUT"', ...options)
        const last = await ended(today(), job)
        assert.equal([last.state, last.sites], ['done', [latest.name]], last.note)
        assert.match(await as(today(), 'why', job), /founder\.example .*missing_feature/)
        await settled({ sites })
      },
    )
  } else {
    t(
      '[STREAM-1] exec and port forwarding work with the released version as client, home or host',
      async (ctx) => {
        const env = { GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(folder, 'ada') }
        for (const [home, host] of [
          [today(), late()],
          [founder(), today()],
        ] as const) {
          const port = String(await freePort())
          const job = await submit(home, `set -- ${port}\n${serverScript}`, '--sites', host.name)
          await untilJob(home, job, ({ tasks }) => tasks.running === 1)
          let local = 0
          for (const own of [earlier, program]) {
            const at = { ...home, program: own }
            assert.equal(await as(at, 'exec', job, '--', 'echo', 'inside'), 'inside\n')
            local = await startForward(ctx, own, ['--dir', home.directory, job, port], env).port()
            assert.equal(String(await receive(await openService(local, 's'))), host.name)
          }
          await receive(await openService(local, 'q'))
          assert.equal((await ended(home, job)).state, 'done')
        }
      },
    )

    t(
      '[DATA-3] a job with per-task inputs runs with the released version as home or host',
      async () => {
        writeFileSync(join(folder, 'sample.fq'), 'read\n')
        for (const [home, host] of [
          [today(), founder()],
          [late(), today()],
        ] as const) {
          const options = ['--each', '*.fq', '--sites', host.name]
          const job = await submit(home, 'cat "$GRIDNODE_INPUT"', ...options)
          const last = await ended(home, job)
          assert.equal([last.state, last.sites], ['done', [host.name]], last.note)
          assert.equal(await as(home, 'logs', job), 'read\n')
        }
        await settled({ sites })
      },
    )
  }

  t('hosts of the released version bid on a quote, and run the selected plan', async () => {
    const names = [founder().name, late().name]
    const wish = ['--array', '1-4', '--sites', names.join(',')]
    const path = join(folder, 'job.sh')
    writeFileSync(path, '#!/bin/sh\nsleep 1\n')
    const quote = async (): Promise<QuoteResponse> =>
      JSON.parse(
        await as(today(), 'quote', '--json', '--walltime', '2m', '--budget', '5000', ...wish, path),
      ) as QuoteResponse
    // On a busy machine, a bid may miss the bid window.
    const answered = (): Promise<QuoteResponse> =>
      eventually(
        async () => {
          const answer = await quote()
          return answer.sites.some(({ verdict }) => verdict === 'silent' || verdict === 'late')
            ? undefined
            : answer
        },
        { what: 'both sites answer a quote' },
      )
    await answered()
    // The first quote's reservations are released, so both sites have all their cores for the
    // second.
    const { plans, sites } = await answered()
    assert.equal(
      sites.filter(({ verdict }) => verdict === 'bid').map(({ slots }) => slots),
      [2, 2],
    )
    const both = plans.find((one) => one.sites.length === 2)!
    const job = await submit(today(), 'sleep 1', ...wish, '--take', String(both.number))
    const last = await ended(today(), job)
    assert.equal([last.state, [...last.sites].sort()], ['done', names.toSorted()], last.note)
    assert.ok(BigInt(last.spent) <= BigInt(both.atMost))
    await verifyLedgers()
  })

  /** Sets a separate core-hour price for the founder at the site of the current version. */
  const charge = async (credits: number): Promise<void> => {
    const file = join(today().directory, configFileName)
    const [config] = readFileSync(file, 'utf8').split('\n[price.earlier]\n')
    writeFileSync(
      file,
      `${config}
[price.earlier]
homes = ["founder.example"]
core_hour = "${credits} cr"
load_factor_max = 1
`,
    )
    await today().bringUp()
  }

  t(
    'if a host changes its price during an array, a home of the released version pays both prices in turn',
    async () => {
      await charge(1_800)
      // Short tasks would all be committed before the change, and would keep their price.
      const tasks = ['--array', '1-20%4', '--sites', today().name]
      const gate = join(folder, 'cheaper')
      const job = await submit(
        founder(),
        `[ $GRIDNODE_TASK_ID -lt 5 ] || until [ -e ${gate} ]; do sleep 0.1; done; sleep 1`,
        ...tasks,
      )
      await untilJob(founder(), job, (one) => one.tasks.done > 0)
      await charge(900)
      writeFileSync(gate, '')
      const last = await ended(founder(), job)
      assert.equal([last.state, last.tasks.done], ['done', 20], last.note)
      await settled({ sites })
      const invoice = await as(today(), 'invoice', founder().name, '--json')
      const { lines } = JSON.parse(invoice) as { lines: readonly PaidLine[] }
      const paid = new Set(lines.map(({ amount, used }) => Number(amount) / used.core_s))
      // Microcredits per core-second.
      assert.equal([paid.has(500_000), paid.has(250_000)], [true, true], [...paid].join())
      await verifyLedgers()
    },
  )

  t(
    'each version spends an allocation at a host of the other version, and all ledgers verify',
    async () => {
      const witnesses = sites.flatMap(({ name }) => ['--witness', name])
      await as(founder(), 'federation', 'policy', ...witnesses, '--authority', 'founder.example')
      await as(founder(), 'federation', 'grant', 'today.example', 'physics', '1000')
      await as(founder(), 'federation', 'grant', 'late.example', 'biology', '1000')
      for (const site of sites) {
        await eventually(
          async () => {
            const { policy, grants } = await site.client.get<FederationResponse>('/v1/federation')
            return policy && grants.length === 2
          },
          { what: `${site.name} has the policy and the allocations` },
        )
      }
      // A host of version 1 accepts only as many of these tasks as it has free cores.
      await work(today(), founder(), 2, '--allocation', 'physics')
      await work(late(), today(), 4, '--allocation', 'biology')
      // The receipt is also in the log of the released version.
      await as(
        today(),
        'ledger',
        'settle',
        founder().name,
        '0.5',
        '--allocations',
        '--reference',
        'bank 17',
      )
      await verifyLedgers()
    },
  )

  /**
   * Returns what a site reports about its jobs, ledger and allocations. Later versions may report
   * more.
   */
  const heldBy = async (site: Site): Promise<Held> => {
    const asked = async <T>(...words: string[]): Promise<T> =>
      JSON.parse(await as(site, ...words, '--json')) as T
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
    const gate = join(folder, 'go')
    const script = `until [ -e ${gate} ]; do sleep 0.1; done; echo "$GRIDNODE_SITE"`
    const job = await submit(late(), script, '--sites', 'founder.example')
    await untilJob(late(), job, ({ tasks }) => tasks.running === 1)
    const held = await submit(founder(), 'echo held', '--hold')
    await submit(founder(), 'echo later', '--begin', 'now+2hours')
    await submit(founder(), 'echo nowhere', '--require', 'cores_total > 1000')
    const before = await heldBy(founder())
    assert.equal([before.jobs.length >= 4, before.grants.length], [true, 2])
    const { name, directory, stop } = founder()
    assert.equal(await stop(), 0)
    sites[0] = siteAt(ctx, name, directory)
    await sites[0].start()
    const after = await heldBy(founder())
    assert.equal({ ...after, entries: after.entries.slice(0, before.entries.length) }, before)
    writeFileSync(gate, '')
    assert.equal((await ended(late(), job)).state, 'done')
    assert.equal(await as(late(), 'logs', job), 'founder.example\n')
    await as(founder(), 'release', held)
    assert.equal((await ended(founder(), held)).state, 'done')
    await waitForLinks({ sites })
    await work(founder(), late(), 4)
    await verifyLedgers()
  })
}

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

/** Runs a command that needs no daemon, and returns its output. */
async function done(own: string, ...words: string[]): Promise<string> {
  const ran = await run(own, words)
  assert.equal([words[0], ran.code], [words[0], 0], ran.err)
  return ran.out
}
