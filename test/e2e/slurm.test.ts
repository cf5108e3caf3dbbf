// Tests a federation whose second site submits its jobs to a real Slurm. A job runs there and
// returns its results, the daemon restarts while Slurm keeps running, and the controller stops
// while the daemon keeps running.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { OfferRow } from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { assert, eventually, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { slurmMissing, startSlurmCluster, type SlurmCluster } from '../real/slurm-cluster.ts'
import { gridnodeAs, run } from './command.ts'
import {
  verifyLedgers,
  ended,
  waitForLinks,
  jobOf,
  openFederation,
  untilJob,
  whyOf,
  type Federation,
} from './federation.ts'
import { cancel, logOf, resultBytes, submit } from './jobs.ts'
import { echo, openService, serverScript, startForward } from './remote/forwarding.ts'
import { checkCopies, checkHalfClose } from './remote/transparency.ts'
import { program } from './site.ts'

const t = suite('a site with Slurm')
let federation: Federation
let cluster: SlurmCluster
let folder = ''

t.before(async (ctx) => {
  const missing = slurmMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  cluster = await startSlurmCluster(ctx.tmp(), {
    partitions: ['PartitionName=wide Nodes=ALL MaxTime=2-00:00:00 State=UP'],
  })
  ctx.after(() => cluster.stop())
  folder = ctx.tmp()
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, set: { 'api.remote': 'true' } },
      {
        name: 's.example',
        scheduler: 'slurm',
        set: {
          'scheduler.conf': JSON.stringify(cluster.confPath),
          'scheduler.program': JSON.stringify(program),
          'scheduler.bubblewrap': 'true',
          'price.wide': '{ cores_min = 2, queue = "wide", core_hour = "7200 cr" }',
        },
      },
    ],
    // With a short lease, the outcome would depend on the timing of the test.
    set: { 'market.lease': '"2m"' },
  })
})

const home = () => federation.site('a.example')
const host = () => federation.site('s.example')
const there = { options: { sites: ['s.example'] as SiteName[] } }

async function spooled(): Promise<string[]> {
  const lines = await cluster.command(['squeue', '-h', '-o', '%i'])
  return lines.split('\n').filter((line) => line !== '')
}

t('an array runs on Slurm, returns its results, and is paid and verified', async () => {
  mkdirSync(join(folder, 'texts'))
  for (const task of [1, 2, 3, 4, 5, 6]) {
    writeFileSync(join(folder, 'texts', String(task)), 'word '.repeat(task))
  }
  const job = await submit(home(), {
    tasks: '1-6',
    inputs: [{ path: join(folder, 'texts'), name: 'texts' }],
    outputs: ['count'],
    script: `#!/bin/sh
wc -w <texts/$GRIDNODE_TASK_ID >count
echo "$SLURM_JOB_ID" ; echo "in Slurm as $SLURM_JOB_NAME" >&2
test -n "$SLURM_JOB_ID"
sleep 1
`,
    ...there,
  })
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.done, detail.sites], ['done', 6, ['s.example']])
  for (let task = 1; task <= 6; task++) {
    assert.equal(String(await resultBytes(home(), job, `${task}/count`)).trim(), String(task))
    assert.match(await logOf(home(), job, { task }), /^\d+\n$/)
  }
  // Slurm's record of completed jobs contains the tag by which the daemon found them.
  const [contract] = detail.contracts
  assert.equal(contract?.tasks, 6)
  await verifyLedgers(federation)
  assert.ok(BigInt((await jobOf(home(), job)).spent) >= 5_000_000n, 'a second of each task is paid')
})

t("a task that is charged a partition's price runs in that partition", async () => {
  const script = '#!/bin/sh\necho "$SLURM_JOB_PARTITION"; sleep 1\n'
  const job = await submit(home(), { script, cores: 2, ...there })
  assert.equal((await ended(home(), job)).state, 'done')
  assert.equal(await logOf(home(), job), 'wide\n')
  await verifyLedgers(federation)
  // Two cores for a second, at 2 credits each.
  assert.ok(BigInt((await jobOf(home(), job)).spent) >= 4_000_000n)
})

t('the exit code of a task that fails on Slurm is reported to the home', async () => {
  const job = await submit(home(), { script: '#!/bin/sh\nexit 42\n', ...there })
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.taskRows[0]?.exitCode], ['failed', 42])
})

t('a cancelled job is removed from Slurm', async () => {
  const job = await submit(home(), {
    tasks: '0-5',
    script: '#!/bin/sh\nwhile :; do sleep 1; done\n',
    ...there,
  })
  await untilJob(home(), job, ({ tasks }) => tasks.running === 4)
  const offers = await host().client.get<OfferRow[]>('/v1/offers')
  assert.equal(offers.find(({ own }) => own)?.scheduler, 'slurm')
  await cancel(home(), job)
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.cancelled], ['cancelled', 6])
  await eventually(async () => (await spooled()).length === 0)
})

t('Slurm tasks continue while the daemon is down, and run once', async () => {
  const [side, over, gate] = [join(folder, 'side'), join(folder, 'over'), join(folder, 'gate-away')]
  const job = await submit(home(), {
    tasks: '0-7',
    script: `#!/bin/sh
echo "$GRIDNODE_TASK_ID" >>${side}
until [ -e ${gate} ]; do sleep 0.1; done
echo >>${over}
`,
    ...there,
  })
  await untilJob(home(), job, ({ tasks }) => tasks.running > 0)
  await host().kill()
  writeFileSync(gate, '')
  await eventually(() => readFileSync(over, 'utf8').length > 0)
  await host().start()
  await waitForLinks(federation)
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.done], ['done', 8])
  const ran = readFileSync(side, 'utf8').trim().split('\n').toSorted()
  assert.equal(ran, ['0', '1', '2', '3', '4', '5', '6', '7'])
})

t(
  'a host daemon killed while submitting to Slurm recovers, and each task runs exactly once',
  async () => {
    const side = join(folder, 'submits')
    for (const moment of ['contracts', 'queue'] as const) {
      writeFileSync(side, '')
      const job = await submit(home(), {
        tasks: '0-2',
        script: `#!/bin/sh\necho "$GRIDNODE_TASK_ID" >>${side}\n`,
        ...there,
      })
      if (moment === 'contracts')
        await untilJob(home(), job, ({ contracts }) => contracts.length > 0)
      else
        await eventually(async () => (await spooled()).length > 0 || readFileSync(side).length > 0)
      await host().kill()
      await host().start()
      await waitForLinks(federation)
      assert.equal((await ended(home(), job)).state, 'done')
      assert.equal(readFileSync(side, 'utf8').trim().split('\n').toSorted(), ['0', '1', '2'])
    }
  },
)

t('while slurmctld is down, running jobs survive and the site accepts no new job', async () => {
  const gate = join(folder, 'gate')
  const job = await submit(home(), {
    script: `#!/bin/sh\nuntil [ -e ${gate} ]; do sleep 0.2; done\necho through\n`,
    ...there,
  })
  await untilJob(home(), job, ({ tasks }) => tasks.running === 1)
  await cluster.stopController()
  await eventually(() => host().log().includes('the scheduler is not responding'))
  await eventually(async () => {
    const offers = await home().client.get<OfferRow[]>('/v1/offers')
    return offers.find(({ site }) => site === 's.example')?.coresFree === 0
  })
  assert.equal((await jobOf(home(), job)).state, 'active')
  const other = await submit(home(), { script: '#!/bin/sh\ntrue\n', ...there })
  await untilJob(home(), other, ({ note }) => note.includes('no site can run the job now'))
  await eventually(async () =>
    (await whyOf(home(), other)).rounds.some(({ rows }) =>
      rows.some(
        ({ site, verdict, reason }) =>
          site === 's.example' && verdict === 'refused' && reason === 'scheduler_unknown',
      ),
    ),
  )
  writeFileSync(gate, '')
  await cluster.startController()
  assert.equal((await ended(home(), job)).state, 'done')
  assert.equal(await logOf(home(), job), 'through\n')
  assert.equal((await ended(home(), other)).state, 'done')
})

t(
  "[CHILD-2] sbatch inside a job submits child jobs to the job's home site, not to the host's Slurm",
  async (ctx) => {
    const [cwd, own] = [ctx.tmp(), ctx.tmp()]
    const small = '#GRID --budget 200\n#SBATCH -t 2 --mem 400M'
    writeFileSync(join(cwd, 'child.sh'), `#!/bin/sh\n${small}\necho "$GRIDNODE_HOME" >made\n`)
    const flow = [
      '#!/bin/sh -e',
      '#GRID --sites s.example --may-submit 1000',
      `${small} -o out`,
      'gridnode submit --wait -q --place home -t 1m --mem 64M -- true >/dev/null',
      'sbatch --wait child.sh >/dev/null',
      'sacct -n -P -o jobname,state',
    ]
    writeFileSync(join(cwd, 'flow.sh'), `${flow.join('\n')}\n`)
    const env = {
      HOME: own,
      XDG_STATE_HOME: own,
      XDG_CONFIG_HOME: own,
      GRIDNODE_DIR: home().directory,
      GRIDNODE_BATCH_CHECK: 'off',
      GRIDNODE_SHARE: '.',
    }
    const sbatch = ['compat', '--as', 'slurm/sbatch', '--', '--wait', 'flow.sh']
    const { code, err } = await run(program, sbatch, { cwd, env })
    const read = (name: string): string => readFileSync(join(cwd, name), 'utf8')
    assert.equal([code, err, read('out')], [0, '', 'true|COMPLETED\nchild.sh|COMPLETED\n'])
    assert.equal(read('made'), 'a.example\n')
  },
)

t(
  '[PORT-1] forward and shell pass arbitrary bytes through srun, without line buffering',
  async (ctx) => {
    const port = String(await freePort())
    const user = { user: 'ada', folder }
    writeFileSync(join(folder, 'server.sh'), serverScript)
    const limits = '-q --sites s.example --budget 9000 --walltime 5m --memory 256MiB'.split(' ')
    const job = (
      await gridnodeAs(home(), ['submit', ...limits, 'server.sh', port], user)
    ).out.trim()
    const env = {
      GRIDNODE_DIR: home().directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'ada'),
    }
    const forwarding = startForward(ctx, home().program, [job, port], env)
    const socket = await openService(await forwarding.port(), 'e')
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
    assert.equal(await echo(socket, bytes), bytes)
    await checkHalfClose(await forwarding.port())
    await checkCopies(ctx, job, env)
    const shell = await gridnodeAs(home(), ['shell', job], { ...user, input: 'tty; exit 3\n' })
    assert.equal(shell.code, 3, shell.out + shell.err)
    assert.match(shell.out, /\/dev\/pts\/\d+\r\n/)
    await openService(await forwarding.port(), 'q')
    assert.equal(await forwarding.ended, 0, forwarding.err())
  },
)

t('all ledgers verify at the end, and the spool is empty', async () => {
  await verifyLedgers(federation)
  const spool = join(host().directory, 'spool')
  await eventually(() => !existsSync(spool) || readdirSync(spool).length === 0)
})
