// Tests interruptible jobs with real daemons: preemption by the embedded executor and by Slurm, the
// notice, the charge, and the next run at another site.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { slurmMissing, startSlurmCluster, type SlurmCluster } from '../../real/slurm-cluster.ts'
import { gridnodeAs } from '../command.ts'
import { verifyLedgers, ended, jobOf, openFederation, settled, whyOf } from '../federation.ts'
import type { Federation, SitePlan } from '../federation.ts'
import { logOf, submit } from '../jobs.ts'

const t = suite('interruptible jobs')
/** Longer than the usual grace period of 10 s. */
const noticeSeconds = 13
/** Microcredits per core-second. The usual price is ten times as high. */
const sparePrice = 100_000
const spareRow = {
  'price.spare.job_type': '"interruptible"',
  'price.spare.core_hour': '"360 cr"',
  'price.spare.notice': `"${noticeSeconds}s"`,
}
let federation: Federation
let cluster: SlurmCluster | undefined
let folder = ''

t.before(async (ctx) => {
  folder = ctx.tmp()
  const sites: SitePlan[] = [
    { name: 'a.example', cores: 2 },
    { name: 'b.example', cores: 3, set: spareRow },
  ]
  if (slurmMissing().length === 0) {
    const started = await startSlurmCluster(ctx.tmp(), {
      nodes: [{ name: 'n1', cpus: 3 }],
      configuration: ['PreemptType=preempt/partition_prio', 'PreemptMode=CANCEL'],
      partitions: ['PartitionName=spare Nodes=n1 PriorityTier=0 GraceTime=300 PreemptMode=REQUEUE'],
    })
    ctx.after(() => started.stop())
    cluster = started
    const set = {
      ...spareRow,
      'price.spare.queue': '"spare"',
      'scheduler.conf': JSON.stringify(started.confPath),
      'scheduler.poll_interval': '"2s"',
    }
    sites.push({ name: 's.example', scheduler: 'slurm', set })
  }
  federation = await openFederation(ctx, { sites })
})

async function command(...words: readonly string[]): Promise<string> {
  const ran = await gridnodeAs(federation.site('a.example'), words, { user: 'ada', folder })
  assert.equal(ran.code, 0, ran.err)
  return ran.out
}

/** Submits a job that ignores SIGTERM at `host` and finishes at its home. Returns once it runs. */
async function runAt(host: string): Promise<string> {
  const marker = join(folder, host)
  writeFileSync(
    `${marker}.sh`,
    `#!/bin/bash
#GRID --interruptible --cores 2 --memory 64MiB --walltime 10m --budget 5000
#GRID --sites a.example,${host} --rank cores_total --no-share
[ "$GRIDNODE_SITE" != a.example ] || { echo finished; exit; }
trap 'echo TERM >>${marker}.signals' TERM
touch ${marker}.started
while :; do sleep 1 & wait; done
`,
  )
  const job = (await command('submit', '-q', `${marker}.sh`)).trim()
  await eventually(() => existsSync(`${marker}.started`), { what: `the task runs at ${host}` })
  return job
}

/** Checks a job that `host` preempted no earlier than `sinceEpochMs`. */
async function checkPreempted(job: string, host: string, sinceEpochMs: number): Promise<void> {
  const home = federation.site('a.example')
  const { state, taskRows, preempted } = await ended(home, job)
  assert.equal(
    [state, taskRows[0]?.site, await logOf(home, job)],
    ['done', home.name, 'finished\n'],
  )
  assert.equal([preempted?.times, preempted?.site], [1, host])
  assert.equal(taskRows[0]?.preempted, preempted)
  assert.match(readFileSync(join(folder, `${host}.signals`), 'utf8'), /^TERM\n/)
  const noticeEnd = sinceEpochMs + noticeSeconds * 1_000
  assert.ok(taskRows[0]!.startedEpochMs! >= noticeEnd, 'the task received its preemption notice')
  await settled(federation)
  const coreSeconds = Math.floor((2 * preempted!.ranMs) / 1_000)
  assert.equal((await jobOf(home, job)).spent, String(coreSeconds * sparePrice))
  assert.match(await command('status', job), new RegExp(`preempted by ${host} after \\d`))
}

t('[SPARE-2] only a job with --interruptible is offered the lower price', async () => {
  const options = ['--sites', 'b.example', '--walltime', '10s']
  const quote = (...more: string[]): Promise<string> =>
    command('quote', ...options, ...more, '--', 'true')
  assert.match(await quote('--interruptible'), / 1\.00\nb.example: interruptible, with 13s/)
  const job = (await command('submit', '-q', ...options, '--', 'true')).trim()
  await ended(federation.site('a.example'), job)
  const { rounds } = await whyOf(federation.site('a.example'), job)
  const bid = rounds[0]?.rows.find(({ verdict }) => verdict === 'bid')
  assert.equal([bid?.taskPrice, bid?.noticeSeconds], [String(100 * sparePrice), undefined])
  assert.match(await command('prices', 'b.example'), /spare[^]*13s/)
})

t('[SPARE-1] --interruptible is rejected for a job with --no-requeue', async () => {
  const { code, err } = await gridnodeAs(
    federation.site('a.example'),
    ['submit', '--interruptible', '-'],
    { user: 'ada', folder, input: '#!/bin/sh\n#SBATCH --no-requeue\ntrue\n' },
  )
  assert.ok(code !== 0)
  assert.match(err, /not rerunnable/)
})

t('[SPARE-4] a local job preempts a task of the embedded executor', async () => {
  const job = await runAt('b.example')
  const host = federation.site('b.example')
  const sinceEpochMs = Date.now()
  // The job may run anywhere, and other sites have free cores.
  const local = await submit(host, { script: '#!/bin/sh\ntrue\n', cores: 2 })
  const { state, sites } = await ended(host, local)
  assert.equal([state, sites], ['done', [host.name]])
  await checkPreempted(job, host.name, sinceEpochMs)
})

t("[SPARE-5] a local job preempts a task through Slurm's preemption", async (ctx) => {
  if (!cluster) return ctx.skip('needs Slurm: apt install slurm-wlm munge')
  const job = await runAt('s.example')
  const sinceEpochMs = Date.now()
  await cluster.command(['sbatch', '--exclusive', '--output=/dev/null', '--chdir=/', '--wrap=true'])
  await checkPreempted(job, 's.example', sinceEpochMs)
  await verifyLedgers(federation)
})

t(
  "[SPARE-5] health warns if Slurm's GraceTime is shorter than the promised preemption notice",
  async (ctx) => {
    if (!cluster) return ctx.skip('needs Slurm: apt install slurm-wlm munge')
    const { client } = federation.site('s.example')
    const warning = async (): Promise<string | undefined> => {
      const { findings } = await client.get<HealthResponse>('/v1/health')
      return findings.find(({ check }) => check === 'preemption')?.text
    }
    assert.equal(await warning(), undefined)
    await cluster.command(['scontrol', 'update', 'PartitionName=spare', 'GraceTime=5'])
    await gridnodeAs(federation.site('s.example'), ['reload'], { user: 'root', folder })
    assert.match(await eventually(warning), /GraceTime of partition spare is 5s.* 13s/)
  },
)
