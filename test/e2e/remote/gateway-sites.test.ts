// Joins two federations by a gateway site in each direction, as docs/admin/ describes, and runs jobs
// through both.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { checkedJson, parseChecked } from '../../../node/system/checked-json.ts'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import type { JobSummary, OfferRow } from '../../../protocol/api/jobs.ts'
import type { InviteResponse } from '../../../protocol/api/site.ts'
import { type SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnode, gridnodeAs, run, type Ran } from '../command.ts'
import {
  ended,
  waitForLinks,
  openFederation,
  settled,
  untilExportsHold,
  untilJob,
  whyOf,
} from '../federation.ts'
import { logOf, submit as submitSigned, cancel } from '../jobs.ts'
import { program, siteAt, type Site } from '../site.ts'

const t = suite('gateway sites between federations')

interface Side {
  readonly cluster: Site
  /** Runs this federation's jobs in the other one. */
  readonly gateway: Site
}

let [a, b]: Side[] = []
let folder = ''

t.before(async (ctx) => {
  folder = ctx.tmp()
  const open = async (name: string, cores: number): Promise<Site> => {
    const sites = [
      {
        name,
        cores,
        set: {
          'api.remote': 'true',
          'users.local_price_factor': '1',
          'tariff.core_hour': '"360 cr"',
        },
      },
    ]
    return (await openFederation(ctx, { sites })).site(name)
  }
  const [first, second] = await Promise.all([open('a.example', 1), open('b.example', 8)])
  ;[a, b] = await Promise.all([addGateway(ctx, first, second), addGateway(ctx, second, first)])
})

/** Runs the commands of docs/admin/. Only the directory, the port and the timeouts are the test's own. */
async function addGateway(ctx: Context, cluster: Site, other: Site): Promise<Side> {
  const manual = readFileSync(
    join(import.meta.dirname, '../../../docs/admin/schedulers.md'),
    'utf8',
  )
  const section = manual.split(/^#+ /m).find((text) => text.startsWith('Another federation\n'))
  const steps = [...(section ?? '').matchAll(/^ {4}gridnode(@other)?\$ (.*)$/gm)]
  assert.equal(steps.length, 4)
  const cwd = ctx.tmp()
  const directory = join(cwd, 'site')
  const { token } = await cluster.client.post<InviteResponse>('/v1/invites', { valid_seconds: 600 })
  writeFileSync(join(cwd, 'token'), token)
  const own = `--listen /ip4/127.0.0.1/tcp/${await freePort()} --set 'tariff.core_hour=3600 cr'`
  for (const [, isOther, command = ''] of steps) {
    const env = {
      PATH: `${dirname(program)}:${process.env['PATH']}`,
      GRIDNODE_DIR: isOther ? other.directory : directory,
      GRIDNODE_USER_KEY: join(cwd, 'key'),
    }
    const script = command.replace(' init ', ` init ${own} `).replace('/srv/gridnode', directory)
    const ran = await run('sh', ['-c', script], { env, cwd })
    assert.equal(ran.code, 0, `${command}: ${ran.err}`)
  }
  const gateway = siteAt(ctx, 'gw.example', directory)
  await gateway.start()
  await waitForLinks({ sites: [cluster, gateway] })
  return { cluster, gateway }
}

function ada({ cluster }: Side, ...words: string[]): Promise<Ran> {
  return gridnodeAs(cluster, words, { user: 'ada', folder })
}

async function submit(side: Side, ...words: string[]): Promise<string> {
  const options = ['-q', '--sites', 'gw.example', '--mem', '64M', '--budget', '2000']
  const ran = await ada(side, 'submit', ...options, ...words)
  assert.equal(ran.code, 0, ran.err)
  return ran.out.trim()
}

/** Returns the jobs that the other federation's gateway site has submitted on this side. */
function forwardedTo({ cluster }: Side): Promise<JobSummary[]> {
  return cluster.client.get<JobSummary[]>('/v1/jobs', { state: 'all', user: 'gateway' })
}

t(
  "[FED-1] a gateway site offers the other federation's cores, excluding those of the opposite gateway",
  async () => {
    for (const [{ gateway, cluster }, cores] of [
      [a!, 8],
      [b!, 1],
    ] as const) {
      // A new daemon reads the offers when the other gateway site is certainly among them.
      await gateway.kill()
      await gateway.start()
      await waitForLinks({ sites: [cluster, gateway] })
      const offers = await gateway.client.get<OfferRow[]>('/v1/offers')
      const own = offers.find((offer) => offer.own)
      assert.equal([own?.scheduler, own?.coresTotal, own?.data], ['federation', cores, undefined])
    }
  },
)

t(
  'files, variables and exit codes cross the gateway, for jobs from either federation',
  async () => {
    mkdirSync(join(folder, 'data'))
    writeFileSync(join(folder, 'data', 'input'), 'from ada\n')
    writeFileSync(
      join(folder, 'array.sh'),
      '#!/bin/sh\n#SBATCH --array=3,7 --job-name=scan --time=15 --no-requeue\n' +
        'echo "$SLURM_JOB_NAME $SLURM_ARRAY_TASK_ID $GRIDNODE_SITE $GRIDNODE_REMOTE_SITE"\n' +
        'cp data/input "copy-$GRIDNODE_TASK_ID"; [ "$SLURM_ARRAY_TASK_ID" = 3 ] || exit 9\n',
    )
    const hog = 'x=$(head -c 150000000 /dev/zero | tr "\\0" x); sleep 900'
    const [array, back, walltime, memory] = await Promise.all([
      submit(a!, '--in', 'data', 'array.sh'),
      submit(
        b!,
        '-t',
        '15m',
        '--out',
        'where',
        '--',
        'sh',
        '-c',
        'echo $GRIDNODE_REMOTE_SITE >where',
      ),
      submit(a!, '-t', '1s', '--', 'sleep', '300'),
      submit(a!, '-t', '15m', '--', 'sh', '-c', hog),
    ])
    const { taskRows } = await ended(a!.cluster, array)
    assert.equal(
      taskRows.toSorted((x, y) => x.task - y.task).map((row) => [row.task, row.exitCode]),
      [
        [3, 0],
        [7, 9],
      ],
    )
    assert.equal((await ended(a!.cluster, walltime)).taskRows[0]?.reason, 'walltime')
    assert.equal((await ended(a!.cluster, memory)).taskRows[0]?.reason, 'memory')
    assert.equal((await ended(b!.cluster, back)).state, 'done')
    assert.equal(await logOf(a!.cluster, array, { task: 7 }), 'scan 7 gw.example b.example\n')
    await Promise.all([ada(a!, 'fetch', array, 'array'), ada(b!, 'fetch', back, 'back')])
    assert.equal(
      ['array/3/copy-3', 'back/where'].map((path) => readFileSync(join(folder, path), 'utf8')),
      ['from ada\n', 'a.example\n'],
    )
    assert.equal([(await forwardedTo(b!)).length, (await forwardedTo(a!)).length], [4, 1])
  },
)

t(
  '[FED-2] a forwarded task shows its log, survives a gateway crash and an outage, and can be cancelled',
  async () => {
    const { cluster, gateway } = a!
    const before = (await forwardedTo(b!)).length
    const job = await submit(a!, '-t', '15m', '--', 'sh', '-c', 'echo started; sleep 900')
    const isStarted = async () => (await ada(a!, 'logs', job)).out === 'started\n'
    await untilJob(cluster, job, ({ tasks }) => tasks.running === 1)
    await eventually(isStarted, { what: 'the log arrives' })
    assert.match(
      (await ada(a!, 'exec', job, '--', 'true')).err,
      /does not support running commands/,
    )
    await Promise.all([gateway.kill(), b!.cluster.kill()])
    // This is the state of a gateway site that has crashed before it received the job's id.
    const [tranche] = readTranches(gateway, job)
    assert.match(tranche!.text, /,"job":"\w+"/)
    const text = JSON.stringify(parseChecked(tranche!.text)).replace(/,"job":"\w+"/, '')
    writeFileSync(tranche!.path, checkedJson(JSON.parse(text) as object))
    await gateway.start()
    await eventually(async () => (await findingOf(gateway, 'federation'))?.includes('b.example'), {
      what: 'health reports the outage',
    })
    assert.equal((await untilJob(cluster, job, () => true)).tasks.running, 1)
    assert.equal((await ada(a!, 'cancel', job)).code, 0)
    await b!.cluster.start()
    const forwarded = await eventually(async () => {
      const jobs = await forwardedTo(b!)
      return jobs[0]?.state === 'cancelled' ? jobs : undefined
    })
    assert.equal(forwarded.length, before + 1)
  },
)

function readTranches({ directory }: Site, job: string) {
  const tranches = join(directory, 'federation', 'tranches')
  return readdirSync(tranches)
    .map((name) => join(tranches, name))
    .map((path) => ({ path, text: readFileSync(path, 'utf8') }))
    .filter(({ text }) => text.includes(job))
}

async function findingOf({ client }: Site, check: string): Promise<string | undefined> {
  const { findings } = await client.get<HealthResponse>('/v1/health')
  return findings.find((finding) => finding.check === check)?.text
}

t('reports why a job cannot be forwarded, or cannot run in the other federation', async () => {
  const options = {
    sites: ['gw.example' as SiteName],
    memoryMib: 64,
    walltimeSeconds: 900,
    budget: microcredits(2_000_000_000n),
    facts: { gateway: 'x.example' as SiteName },
  }
  const marked = await submitSigned(a!.cluster, { script: 'true', options })
  // 18 minutes at 360 cr exceed scheduler.task_budget.
  const costly = await submit(a!, '-t', '18m', '--', 'true')
  for (const [job, reason] of [
    [marked, /already passed through a gateway site/],
    [costly, /in the other federation, the job needs up to 108/],
  ] as const) {
    await eventually(async () => reason.test(JSON.stringify(await whyOf(a!.cluster, job))), {
      what: `why shows ${reason}`,
    })
  }
  await cancel(a!.cluster, marked)
  await ada(a!, 'cancel', costly)
})

t(
  'the ledgers of both federations verify, and health shows what the gateway paid and charged',
  async (ctx) => {
    for (const { cluster, gateway } of [a!, b!]) {
      const sites = [cluster, gateway]
      await waitForLinks({ sites })
      await settled({ sites })
      await untilExportsHold({ sites, directory: ctx.tmp() }, async (directory) =>
        JSON.parse((await gridnode('verify', '--json', directory)).out),
      )
    }
    const costs =
      /gateway@b\.example has paid (?!0\.00 )[\d.]+ cr .* of 1000\.00 cr; .* charged [1-9]/
    await eventually(async () =>
      costs.test((await findingOf(a!.gateway, 'federation_costs')) ?? ''),
    )
  },
)
