// Tests the Slurm driver with accounting in slurmdbd and MariaDB, the usual setup: the outcome of
// tasks that squeue no longer lists, enforced associations, and a database that hangs.

import { chownSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { localMachine, parseConfig } from '../../node/config/config.ts'
import { unknownNames } from '../../node/monitoring/names/unknown-names.ts'
import type { Driver, EndedTask, Submission, TaskStatus } from '../../node/scheduler/driver.ts'
import { slurmDriver } from '../../node/scheduler/slurm/driver.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { parseExport } from '../sim/center/forecast/sacct-export.ts'
import { openBench, readOutput, type Bench } from './batch-rig.ts'
import { slurmBin, slurmMissing, startSlurmCluster, type SlurmCluster } from './slurm-cluster.ts'

const never = new AbortController().signal
const options = {
  accounting: true,
  minJobAgeSeconds: 2,
  configuration: [
    'AccountingStorageEnforce=associations',
    'JobAcctGatherType=jobacct_gather/linux',
    'JobAcctGatherFrequency=task=1',
  ],
} as const

const t = suite('slurm driver with slurmdbd')
let shared: SlurmCluster | undefined
t.before(async (ctx) => {
  const missing = slurmMissing(options)
  const packages = 'slurm-wlm munge slurmdbd mariadb-server'
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${packages}`)
  shared = await startSlurmCluster(ctx.tmp(), options)
  ctx.after(() => shared?.stop())
})
t.after.each(async () => {
  await shared?.clear()
})

interface Site {
  readonly cluster: SlurmCluster
  readonly bench: Bench
  open(): Promise<Driver>
  submission(tag: number, script: string, tasks?: number): Submission
  /** Controls whether pending jobs may start. */
  setNode(state: 'drain' | 'resume'): Promise<void>
  /** Waits until squeue lists no jobs. */
  forgotten(): Promise<void>
}

function siteOf(ctx: Context): Site {
  assert.ok(shared)
  const cluster = shared
  const programs = ['sbatch', 'squeue', 'scancel', 'sinfo', 'scontrol', 'sacct']
  const bench = openBench(ctx.tmp(), slurmBin, programs)
  return {
    cluster,
    bench,
    async open() {
      const driver = slurmDriver({
        stateDirectory: join(bench.root, 'state'),
        binDirectory: bench.binDirectory,
        environment: { SLURM_CONF: cluster.confPath },
        graceSeconds: 1,
        commandTimeoutMs: 20_000,
      })
      await driver.start()
      ctx.after(() => driver.stop())
      return driver
    },
    submission: (tag, script, tasks = 1) => ({
      tag: String(tag).padStart(16, '0'),
      jobName: 'accounted',
      command: ['sh', '-c', script],
      tasks: Array.from({ length: tasks }, (_, taskIndex) => ({
        taskIndex,
        directory: bench.taskDirectory(),
      })),
      environment: {},
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    }),
    async setNode(state) {
      await cluster.command(['scontrol', 'update', 'nodename=n1', `state=${state}`, 'reason=test'])
    },
    async forgotten() {
      await eventually(
        async () => (await cluster.command(['squeue', '-h', '-t', 'all'])).trim() === '',
      )
    },
  }
}

async function statuses(driver: Driver, { tag }: Submission): Promise<TaskStatus[]> {
  return (await driver.query(never)).filter((one) => one.tag === tag).map(({ status }) => status)
}

async function ends(driver: Driver, submission: Submission): Promise<EndedTask[]> {
  return await eventually(async () => {
    const seen = await statuses(driver, submission)
    const ended = seen.filter((status) => status.kind === 'ended')
    return ended.length > 0 && ended.length === seen.length ? ended : undefined
  })
}

/** For scripts that wait for a file `go`. */
function letGo({ tasks }: Submission): void {
  writeFileSync(join(tasks[0]!.directory, 'go'), '')
}

const told = ({ how, exitCode }: EndedTask): unknown => [how, exitCode]

t(
  'uses sacct for tasks that left no exit status file and that squeue no longer lists',
  async (ctx) => {
    const site = siteOf(ctx)
    const { cluster, bench } = site
    const first = await site.open()
    const killed = site.submission(
      1,
      `x=$(head -c 50000000 /dev/zero | tr '\\0' a)
    until [ -e go ]; do sleep 1; done
    kill -9 $(ps -o ppid= -p $PPID)`,
    )
    const done = site.submission(2, 'exit 7')
    const waiting = site.submission(3, 'echo ran')
    const array = site.submission(4, 'echo ran', 3)
    const { localId } = assert.accepted(await first.submit(killed, never))
    const ids = [localId, assert.accepted(await first.submit(done, never)).localId]
    const record = join(done.tasks[0]!.directory, '.gridnode', `${done.tag}.end`)
    await eventually(() => existsSync(record))
    // Slurm samples once per second.
    const measure = ['sstat', '-nP', '--noconvert', '-oMaxRSS', `${localId}.batch`]
    await eventually(async () => Number(await cluster.command(measure)) > 50_000_000, {})
    await site.setNode('drain')
    for (const one of [waiting, array]) {
      const { localId: id } = assert.accepted(await first.submit(one, never))
      await cluster.command(['scancel', id])
      ids.push(id)
    }
    await first.stop()
    rmSync(record)
    letGo(killed)
    await site.forgotten()
    await site.setNode('resume')
    // Slurm records it slightly later.
    await eventually(async () => {
      const text = await cluster.command(['sacct', '-nXPa', '-oState', '-j', ids.join()])
      const over = text.split('\n').filter((state) => /^(CANCELLED|COMPLETED|FAILED)/.test(state))
      return over.length >= ids.length
    })
    const driver = await site.open()
    const [end] = await ends(driver, killed)
    assert.equal([end?.how, end?.exitCode], ['exited', 137])
    assert.ok((end?.memoryBytesPeak ?? 0) > 50_000_000, `peak: ${end?.memoryBytesPeak}`)
    assert.ok((end?.cpuMs ?? 0) > 0)
    assert.equal((await ends(driver, done)).map(told), [['exited', 7]])
    assert.equal((await ends(driver, waiting)).map(told), [['stopped', -1]])
    const never3 = ['stopped', -1]
    assert.equal((await ends(driver, array)).map(told), [never3, never3, never3])
    assert.equal(bench.asked('sacct'), 1, 'one command covers all tasks')
  },
)

t('explains the fix when a user has no association', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('only root can submit for others')
  const site = siteOf(ctx)
  const driver = await site.open()
  const nobody = { name: 'nobody', uid: 65_534, gid: 65_534, groups: [65_534], home: '/' }
  const submission = { ...site.submission(5, 'exit 3'), account: nobody }
  for (const { directory } of submission.tasks) chownSync(directory, nobody.uid, nobody.gid)
  const { words } = assert.refused(await driver.submit(submission, never), 'refused')
  assert.match(words, /Invalid account.*sacctmgr add user.*--account/)
  await site.cluster.command(['sacctmgr', '-i', 'add', 'user', 'nobody', 'account=root'])
  assert.accepted(await driver.submit(submission, never))
  assert.equal((await ends(driver, submission)).map(told), [['exited', 3]])
})

for (const name of ['slurmdbd', 'mariadbd'] as const) {
  t(
    `keeps working while ${name} hangs, and receives the final states when it recovers`,
    async (ctx) => {
      const site = siteOf(ctx)
      const { cluster, bench } = site
      const daemon = cluster.database![name]
      const driver = await site.open()
      const running = site.submission(6, 'echo begun; until [ -e go ]; do sleep 1; done; exit 5')
      const during = site.submission(7, 'exit 6')
      const waiting = site.submission(8, 'echo ran')
      assert.accepted(await driver.submit(running, never))
      await eventually(() => readOutput(running, 0).stdout === 'begun\n')
      ctx.after(() => daemon.signal('SIGCONT'))
      daemon.signal('SIGSTOP')
      assert.accepted(await driver.submit(during, never))
      assert.equal((await ends(driver, during)).map(told), [['exited', 6]])
      await site.setNode('drain')
      const { localId } = assert.accepted(await driver.submit(waiting, never))
      letGo(running)
      assert.equal((await ends(driver, running)).map(told), [['exited', 5]])
      // The driver does not poll again until squeue no longer lists the job.
      await cluster.command(['scancel', localId])
      await site.forgotten()
      await site.setNode('resume')
      const seen = new Set<string | undefined>()
      await eventually(async () => {
        seen.add((await statuses(driver, waiting))[0]?.kind)
        // A second sacct call shows that the first one got no response.
        return bench.asked('sacct') > 1
      })
      assert.equal([...seen], ['queued'])
      daemon.signal('SIGCONT')
      assert.equal((await ends(driver, waiting)).map(told), [['stopped', -1]])
    },
  )
}

t('misspelled partitions and accounts in the config are reported', async () => {
  const text = `site.name = "a.example"
    network.listen = []
    billing.scheduler_accounts = ["* * * = ROOT"]
    [scheduler]
    kind = "slurm"
    conf = "${shared!.confPath}"
    partition = "main,nosuch"
    arguments = ["--account=rooot"]`
  const config = parseConfig(text, 'test', localMachine())
  const found = await eventually(async () => {
    const names = await unknownNames(config)
    return names.every(({ verdict }) => verdict !== 'unchecked') ? names : undefined
  })
  assert.equal(
    found.map((one) => one.text),
    [
      'scheduler.arguments: scheduler account rooot does not exist; did you mean root?',
      'scheduler.partition: partition nosuch does not exist',
    ],
  )
})

t('a forecast reads the output of the command in its guide', async () => {
  const guide = readFileSync(join(import.meta.dirname, '../../docs/admin/forecast.md'), 'utf8')
  const command = /TZ=UTC [^>]*/
    .exec(guide)![0]
    .replace(/--starttime=\S+ --endtime=\S+/, '--starttime=now-1days --endtime=now')
  const before = Date.now()
  await shared!.command(['sbatch', '-o/dev/null', '-n3', '-t77', '--wrap=srun -n1 sleep 2'])
  const run = await eventually(async () => {
    const text = await shared!.command(['sh', '-c', command])
    if (!/:\d\d\|3\|01:17:00$/m.test(text)) return undefined
    return parseExport(text).runs.find(({ limitSeconds }) => limitSeconds === 77 * 60)
  })
  assert.equal(run.cores, 3)
  assert.ok(run.eligibleEpochMs > before - 1_000 && run.endEpochMs >= run.startEpochMs + 2_000)
})
