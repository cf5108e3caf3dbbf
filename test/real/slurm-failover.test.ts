// Takeovers at a site with a real Slurm. Leader and standby are two processes on one directory.

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { init } from '../../node/site/enroll.ts'
import type { JobDetail, DaemonInfo } from '../../protocol/api/jobs.ts'
import { ended, untilJob } from '../e2e/federation.ts'
import { submit } from '../e2e/jobs.ts'
import { program, siteAt, type Launched, type Site } from '../e2e/site.ts'
import { assert, eventually, exitOf, suite } from '../harness.ts'
import { slurmBin, slurmMissing, startSlurmCluster, type SlurmCluster } from './slurm-cluster.ts'

const t = suite('failover with Slurm')
let cluster: SlurmCluster
let site: Site
let folder = ''
let leader: Launched
const daemons: Launched[] = []

/**
 * A wrapper for sbatch. If the file `freeze` names a process, it stops that process and delays the
 * submission until `wake` exists. Later submissions stay pending until the test starts them.
 */
const sbatch = (): string => `#!/bin/sh
if case " $* " in *' --test-only '*) true ;; *) false ;; esac; then :
elif mv ${folder}/freeze ${folder}/frozen 2>/dev/null; then
  cat >${folder}/script
  kill -STOP "$(cat ${folder}/frozen)"
  until [ -e ${folder}/wake ] || [ ! -d ${folder} ]; do sleep 0.1; done
  exec <${folder}/script
elif [ -e ${folder}/frozen ]; then
  set -- --begin=now+1hour "$@"
fi
exec ${slurmBin}/sbatch "$@"
`

t.before(async (ctx) => {
  const missing = slurmMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  cluster = await startSlurmCluster(ctx.tmp(), { nodes: [{ name: 'n1', cpus: 4 }] })
  ctx.after(() => cluster.stop())
  folder = ctx.tmp()
  const [bin, directory] = [join(folder, 'bin'), join(folder, 'site')]
  mkdirSync(bin)
  writeFileSync(join(bin, 'sbatch'), sbatch(), { mode: 0o755 })
  for (const name of ['sacct', 'sacctmgr', 'scancel', 'scontrol', 'sinfo', 'squeue', 'srun']) {
    symlinkSync(join(slurmBin, name), join(bin, name))
  }
  await init({
    directory,
    site: 's.example',
    found: 'testers',
    scheduler: 'slurm',
    listen: ['/ip4/127.0.0.1/tcp/0'],
    set: {
      'failover.timeout': '"5s"',
      'accounts.shared': 'true',
      'scheduler.conf': JSON.stringify(cluster.confPath),
      'scheduler.bin': JSON.stringify(bin),
      'scheduler.program': JSON.stringify(program),
    },
  })
  site = siteAt(ctx, 's.example', directory)
  ctx.after(async () => {
    for (const { child } of daemons) child.kill('SIGKILL')
    await Promise.all(daemons.map((daemon) => daemon.ended))
  })
  await startLeader()
})

t('running array tasks keep their Slurm job ids across a daemon failover', async () => {
  const array = gatedArray('killed')
  const job = await submit(site, { tasks: '0-5', script: array.script })
  await untilJob(site, job, ({ tasks }) => tasks.running === 4)
  await eventually(() => array.runs().length === 4)
  const before = await queued('running')
  const started = array.runs()
  leader.child.kill('SIGKILL')
  await startLeader()
  await untilJob(site, job, ({ tasks }) => tasks.running === 4)
  assert.equal(await queued('running'), before)
  assert.equal(started.map(({ slurmJob }) => slurmJob).toSorted(), before)
  array.open()
  assertRanOnce(await ended(site, job), array.runs(), 6)
})

t(
  "no task runs twice or is lost if a frozen former leader's sbatch completes after failover",
  async () => {
    await eventually(async () => (await queued()).length === 0)
    const former = leader
    const array = gatedArray('frozen')
    writeFileSync(join(folder, 'freeze'), String(former.child.pid))
    const job = await submit(site, { tasks: '0-2', script: array.script })
    await eventually(() => /\) T /.test(readFileSync(`/proc/${former.child.pid}/stat`, 'utf8')))
    await startLeader()

    // The new leader's job starts one task, and the late job of the former leader the others. The
    // fourth CPU runs the jobs that find their task already started.
    const [first = '', ...others] = await eventually(async () => {
      const pending = await queued('pending')
      return pending.length === 3 ? pending : undefined
    })
    await startNow([first])
    await eventually(() => array.runs().length === 1)
    writeFileSync(join(folder, 'wake'), '')
    await eventually(() => array.runs().length > 1)
    former.child.kill('SIGCONT')
    assert.equal(await former.ended, 1)
    await startNow(others)
    await eventually(async () => array.runs().length >= 3 && (await queued('pending')).length === 0)
    const arrays = new Set(array.runs().map(({ slurmJob }) => slurmJob.split('_')[0]))
    assert.ok(arrays.size > 1, 'the jobs of both leaders have started tasks')

    array.open()
    const detail = await ended(site, job)
    await eventually(async () => (await queued()).length === 0)
    assertRanOnce(detail, array.runs(), 3)
  },
)

/** Starts a daemon and waits until it leads, which takes `failover.timeout` if the token is held. */
async function startLeader(): Promise<void> {
  leader = site.launch()
  daemons.push(leader)
  const { child } = leader
  // A frozen leader would accept a request and never respond.
  await eventually(() => leader.output().includes('the site is up'), {
    unless: exitOf(child),
  })
  assert.equal((await site.client.get<DaemonInfo>('/v1/info')).pid, child.pid)
}

interface Run {
  readonly task: number
  readonly slurmJob: string
}

/** Tasks that record their start and then wait until `open` is called. */
function gatedArray(name: string): { script: string; runs(): Run[]; open(): void } {
  const [record, gate] = [join(folder, `${name}.runs`), join(folder, `${name}.gate`)]
  writeFileSync(record, '')
  return {
    script: `#!/bin/sh
echo "$GRIDNODE_TASK_ID \${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID" >>${record}
until [ -e ${gate} ]; do sleep 0.3; done
`,
    runs: () =>
      [...readFileSync(record, 'utf8').matchAll(/^(\d+) (\S+)$/gm)].map(([, task, slurmJob]) => ({
        task: Number(task),
        slurmJob: slurmJob!,
      })),
    open: () => writeFileSync(gate, ''),
  }
}

/** A lost task would be placed again, and so would start twice. */
function assertRanOnce(detail: JobDetail, runs: readonly Run[], count: number): void {
  assert.equal([detail.state, detail.tasks.done, detail.givenBack ?? []], ['done', count, []])
  assert.equal(
    runs.map(({ task }) => task).toSorted((a, b) => a - b),
    Array.from({ length: count }, (_, task) => task),
  )
}

async function queued(states = 'pending,running,completing'): Promise<string[]> {
  const lines = await cluster.command(['squeue', '-h', '-r', '-t', states, '-o', '%i'])
  return lines.split('\n').filter(Boolean).toSorted()
}

/** The driver may already have cancelled a job whose task another job has started. */
async function startNow(slurmJobs: readonly string[]): Promise<void> {
  for (const id of slurmJobs) {
    try {
      await cluster.command(['scontrol', 'update', `JobId=${id}`, 'StartTime=now'])
    } catch (error) {
      if ((await queued('pending')).includes(id)) throw error
    }
  }
}
