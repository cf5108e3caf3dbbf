// Upgrades a Slurm home from the latest release, as in docs/admin/upgrade.md, while jobs of overflow and
// of the batch commands wait and run at another Slurm site. That site is upgraded afterward.

import { directoryFiles } from '../../../cli/verify/log-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'
import type { JobDetail, JobSummary } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type CampusSite } from '../campus.ts'
import type { User } from '../site.ts'
import { installCurrent, releaseMounts, startWithRelease } from './installed-release.ts'
import { setUpOverflow, type OverflowSite } from './overflow-site.ts'
import { jobShows } from './queue-view.ts'
import { homeFrom } from './slurm-host.ts'

const t = suite('campus: upgrade with forwarded jobs')
const priceMicrocredits = 1_000_000
const arrayTasks = 24
/** These tasks wait for a signal, and then occupy the host's last two cores. */
const longTasks = [3, 4]
/** Arguments: the exit code, and `long` to wait for a signal. */
const script = `#!/bin/bash
case $2,$SLURM_ARRAY_TASK_ID in long,* | array,[${longTasks.join('')}]) go= ;; *) go=1 ;; esac
trap go=1 USR1
echo started
until [ "$go" ]; do sleep 1; done
echo "$GRIDNODE_SITE $(cat input)" >"result$SLURM_ARRAY_TASK_ID"
echo "ended within $GRIDNODE_WALLTIME_SECONDS"
exit "$1"
`
let home: CampusSite
let host: CampusSite
let overflow: OverflowSite
/** The number of tasks of each job that has ended, by name. */
const finished = new Map<string, number>()

interface Job {
  readonly name: string
  readonly user: User
  readonly id: string
  run(command: string): Promise<string>
  read(file: string): string
}

/** ada uses overflow, and bob the batch commands, so that both kinds of agent change their version. */
async function submit(name: string, way: 'overflow' | 'batch', words: string): Promise<Job> {
  const user = home.user(way === 'overflow' ? 'ada' : 'bob')
  user.write(`${name}/job.sh`, script)
  user.write(`${name}/input`, 'first')
  const options = { cwd: name, ...(way === 'batch' && { compat: 'slurm' as const }) }
  const run = (command: string) => user.run(command, options)
  const id = await run(`sbatch --parsable -J ${name} --mem 100 -o out ${words}`)
  return { name, user, id: id.trim(), run, read: (file) => user.read(`${name}/${file}`) }
}

const started = (job: Job, file = 'out') => eventually(() => job.read(file).includes('started'))
const statusOf = async (job: Job) =>
  JSON.parse(await job.run(`gridnode status --json ${job.id}`)) as JobDetail

async function startArray(name: string): Promise<Job> {
  const job = await submit(name, 'batch', `-t 60 -a 1-${arrayTasks} -o out%a job.sh 0 array`)
  for (const task of longTasks) await started(job, `out${task}`)
  return job
}

async function finishArray(job: Job): Promise<void> {
  for (const task of longTasks) await job.run(`scancel -b -s USR1 ${job.id}_${task}`)
  await job.run(`gridnode wait ${job.id}`)
  for (let task = 1; task <= arrayTasks; task++) {
    assert.equal(await eventually(() => job.read(`result${task}`)), `${host.name} first\n`)
    assert.equal(job.read(`out${task}`).match(/^(started|ended)/gm), ['started', 'ended'])
  }
  finished.set(job.name, arrayTasks)
}

/** Fills the host, and queues further jobs there. Returns the function that lets all end, and checks them. */
async function startJobs(label: string): Promise<() => Promise<void>> {
  // Neither could run again at the home, so both keep their exit codes.
  const running = await Promise.all([
    submit(`${label}-overflow`, 'overflow', '-p grid -t 60 -c 3 job.sh 3 long'),
    submit(`${label}-batch`, 'batch', '--no-requeue -t 60 -c 3 job.sh 4 long'),
  ])
  for (const job of running) await started(job)
  const array = await startArray(`${label}-array`)
  const waiting = await Promise.all([
    submit(`${label}-overflow-waiting`, 'overflow', '-p main,grid -c 3 job.sh 0'),
    submit(`${label}-batch-waiting`, 'batch', '-t 120 -c 3 job.sh 0'),
  ])
  for (const job of waiting)
    await eventually(async () => {
      assert.match(await job.run(`gridnode status ${job.id}`), /queued at[^]*slurm\.example/)
      return true
    })
  const check = async (job: Job, code: number, input: string, seconds: number) => {
    if (job.user.name === 'bob') {
      await job.run(`gridnode wait ${job.id} || true`)
      assert.equal((await statusOf(job)).taskRows[0]?.exitCode, code, job.name)
    } else {
      await jobShows(home, job.id, /^(COMPLETED|FAILED) grid-proxy gridnode: ran at slurm/)
      assert.match(await job.run(`scontrol show job ${job.id}`), `ExitCode=${code}:0`)
    }
    assert.equal(await eventually(() => job.read('result')), `${host.name} ${input}\n`)
    const lines = job.read('out').match(/^(started|ended).*/gm)
    assert.equal(lines, ['started', `ended within ${seconds}`], job.name)
    finished.set(job.name, 1)
  }
  return async () => {
    // The new agent then sends these jobs again, from their stored plans.
    for (const { user, name } of waiting) user.write(`${name}/input`, 'second')
    for (const job of running) await job.run(`scancel -b -s USR1 ${job.id}`)
    await finishArray(array)
    for (const [at, job] of running.entries()) await check(job, 3 + at, 'first', 3_600)
    for (const job of waiting) await check(job, 0, 'second', 7_200)
    await assertPaidOnce()
  }
}

async function assertPaidOnce(): Promise<void> {
  const admins = [home.user('gridnode'), host.user('gridnode')]
  await eventually(async () => {
    for (const admin of admins)
      await admin.run('rm -rf /tmp/ledger; gridnode billing ledger export /tmp/ledger')
    const report = await verifyLogs(admins.map((one) => directoryFiles(one.path('/tmp/ledger'))))
    assert.equal([report.verdict, report.findings, report.openHolds], ['holds', [], []])
    return true
  })
  const spent = new Map<string, number>()
  for (const job of await home.client.get<JobSummary[]>('/v1/jobs', { state: 'all', limit: 1_000 }))
    spent.set(job.name, (spent.get(job.name) ?? 0) + Number(job.spent) / priceMicrocredits)
  assert.equal(spent, finished)
}

t.before(async (ctx) => {
  const campus = await openCampus(ctx, {
    sites: {
      south: { ...homeFrom(8_001), prepare: startWithRelease },
      slurm: { prepare: startWithRelease },
    },
    mounts: releaseMounts(ctx),
    inPlace: true,
    set: {
      'tariff.task': '"1 cr"',
      'tariff.core_hour': '"0 cr"',
      'tariff.load_factor_max': '1',
    },
  })
  ;[home, host] = [campus.site('south'), campus.site('slurm')]
  overflow = await setUpOverflow(home, { skipsSelfTest: true })
  await home.user('root').run(`scontrol update PartitionName=main DefaultTime=120
    cd /; sbatch -o /dev/null -p main --exclusive -N 2 --wrap 'sleep infinity'`)
})

t('[ADMIT-11] running and waiting jobs survive the upgrade, and are paid once', async () => {
  const finish = await startJobs('up')
  const root = home.user('root')
  const agent = () => root.run('cat /run/gridnode-overflow/users/$(id -u ada)/agent')
  const before = await agent()
  await installCurrent(home)
  await home.restart()
  await overflow.stop()
  await overflow.start()
  assert.match(overflow.log(), /converted \S+jobs\.json; its backup is /)
  await eventually(async () => (await agent()) !== before)
  await installCurrent(host)
  await host.restart()
  await finish()
})
