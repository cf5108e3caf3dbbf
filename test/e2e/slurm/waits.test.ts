// Tests the bids of a Slurm cluster that is full of jobs that gridnode does not see.

import { setTimeout as sleep } from 'node:timers/promises'
import type { QuoteResponse } from '../../../protocol/api/quotes.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { slurmMissing, startSlurmCluster, type SlurmCluster } from '../../real/slurm-cluster.ts'
import { gridnodeAs } from '../command.ts'
import { openFederation, untilJob, whyOf } from '../federation.ts'
import { submit } from '../jobs.ts'
import type { Site } from '../site.ts'

const t = suite('the wait at a busy Slurm cluster')
const options = { nodes: ['n1', 'n2'].map((name) => ({ name, cpus: 2 })) }
const slurm = 'slurm.example'
let home: Site
let cluster: SlurmCluster
let directory: string

const sbatch = (...words: readonly string[]): Promise<string> =>
  cluster.command(['sbatch', '--mem=10', '-o', '/dev/null', ...words, '--wrap=sleep 3000'])

const asAda = (...words: readonly string[]) =>
  gridnodeAs(home, words, { user: 'ada', folder: directory })

async function gridnode(command: string, ...words: readonly string[]): Promise<string> {
  const ran = await asAda(command, '--walltime=10m', '--memory=64M', ...words, '--', 'true')
  assert.equal(ran.code, 0, ran.err)
  return ran.out
}

/** Waits until Slurm's bid has no free slot, and this wait. */
async function untilQuoted(days: number | undefined): Promise<void> {
  await eventually(async () => {
    const { sites } = JSON.parse(await gridnode('quote', '--json')) as QuoteResponse
    const { slots, startInSeconds: seconds } = sites.find(({ site }) => site === slurm)!
    if (slots === 0 && (seconds && Math.round(seconds / 86_400)) === days) return true
    // Quotes have a rate limit.
    await sleep(5_000)
    return false
  })
}

async function emptyCluster(): Promise<void> {
  await cluster.command(['scancel', '--name=wrap'])
  await eventually(async () => (await cluster.command(['squeue', '-h'])).trim() === '')
}

t.before(async (ctx) => {
  const missing = slurmMissing(options)
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  directory = ctx.tmp()
  cluster = await startSlurmCluster(ctx.tmp(), options)
  ctx.after(() => cluster.stop())
  for (let job = 0; job < 3; job++) await sbatch('-N2', '--exclusive', '-t', '1-0')
  const set = { 'scheduler.conf': JSON.stringify(cluster.confPath) }
  const federation = await openFederation(ctx, {
    sites: [
      { name: 'home.example', cores: 4 },
      { name: slurm, scheduler: 'slurm', set },
    ],
    set: { 'market.queue_ahead': '1.0', 'tariff.core_hour': '"1 cr"' },
  })
  home = federation.site('home.example')
  const work = { script: '#!/bin/sh\nsleep 3000\n', cores: 4, walltimeSeconds: 2_700 }
  await untilJob(home, await submit(home, work), ({ tasks }) => tasks.running === 1)
})

t(
  '[BID-16] Slurm bids three days, so jobs stay at a home that is free within the hour',
  async () => {
    await untilQuoted(3)
    for (const option of ['--deadline=now+1h', '--policy=balanced', '--policy=soonest']) {
      const { job } = JSON.parse(await gridnode('submit', '--json', option)) as { job: string }
      await untilJob(home, job, ({ tasks }) => tasks.queued === 1)
      const { rows } = (await whyOf(home, job)).rounds[0]!
      assert.equal(
        rows.filter((row) => row.awardedTasks).map(({ site }) => site),
        [home.name],
      )
      await asAda('cancel', job)
    }
  },
)

t('status and why show the expected start at the home and of the sibling at Slurm', async () => {
  const { job } = JSON.parse(await gridnode('submit', '--json')) as { job: string }
  await untilJob(
    home,
    job,
    ({ queuedAt = [] }) => queuedAt.filter(({ start }) => start.epochMs).length === 2,
  )
  for (const command of ['status', 'why']) {
    const { out } = await asAda(command, job)
    assert.match(
      out,
      /home\.example: starts at about .*\n.*slurm\.example \(sibling\): starts at about/,
    )
  }
  await asAda('cancel', job)
})

t('[BID-16] idle cores that a wide job waits for are no free slot', async () => {
  await emptyCluster()
  await sbatch('-N1', '--exclusive', '-t', '5')
  await sbatch('-N2', '--exclusive', '-t', '1-0')
  await untilQuoted(1)
})

t('[BID-16] a quote states no time behind a job without a time limit', async () => {
  await emptyCluster()
  await cluster.command(['scontrol', 'update', 'PartitionName=main', 'MaxTime=UNLIMITED'])
  await sbatch('-N2', '--exclusive', '-t', 'UNLIMITED')
  await untilQuoted(undefined)
  assert.match(await gridnode('quote', `--sites=${slurm}`), /slurm\.example +unknown +unknown/)
  const taken = await gridnode('submit', `--sites=${slurm}`, '--take=1')
  assert.match(taken, /slurm\.example, wait unknown/)
})
