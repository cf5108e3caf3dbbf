// Tests the order of the home's queue, and recalls of tasks that a real Slurm does not start. The
// users submit at `embedded`, which runs none of their tasks; `sge` is the idle site.
// group: campus-accounting

import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../protocol/api/ledger.ts'
import { assert, eventually, suite } from '../harness.ts'
import type { SiteId } from './campus.ts'
import { accountingCampus } from './groups.ts'
import type { SharedCampus } from './shared.ts'

const hosts = ['slurm', 'sge'] as const
const creditsPerTask = 1_000_000n
/** Slurm runs this many tasks of four cores at a time. */
const slots = 3

/** Records its start at the host, and waits until the gate `$2` is open there. */
const script = `#!/bin/sh
echo "$1.$GRIDNODE_TASK_ID" >>/shared/trace/starts
until [ -e "/shared/trace/$2" ]; do sleep 0.5; done
sleep "\${3:-0}"
`

let campus: SharedCampus
let heavy: string
let light: string
const balancesBefore = new Map<SiteId, bigint>()
const t = suite('campus: order of pending jobs')
t.before(async (ctx) => {
  campus = await accountingCampus()
  ;[heavy, light] = [campus.newUser(ctx), campus.newUser(ctx)]
  for (const host of hosts) {
    await asRoot('install -d /shared/trace && cd $_ && touch open starts && chmod 666 starts', host)
    balancesBefore.set(host, await settledBalance(host))
  }
  for (const name of [heavy, light]) campus.site('embedded').user(name).write('task.sh', script)
})

function asRoot(command: string, host: SiteId = 'slurm'): Promise<string> {
  return campus.site(host).user('root').run(command)
}

const submitCommand = 'gridnode submit --quiet --place remote --memory 100MiB'

async function submit(user: string, args: string): Promise<string> {
  return (await campus.site('embedded').user(user).run(`${submitCommand} ${args}`)).trim()
}

function untilJob(job: string, holds: (detail: JobDetail) => unknown): Promise<JobDetail> {
  return eventually(
    async () => {
      const detail = await campus.site('embedded').client.get<JobDetail>(`/v1/jobs/${job}`)
      return holds(detail) ? detail : undefined
    },
    { what: `job ${job}: ${holds.toString()}` },
  )
}

/** Returns the tasks of the jobs called `name` in the order in which they started at the host. */
function startsAt(host: SiteId, name = ''): string[] {
  const lines = campus.site(host).user('root').read('/shared/trace/starts').split('\n')
  return lines.filter((line) => line !== '' && line.startsWith(name))
}

/** Waits for the job, and checks that each of its tasks ran once and was charged once. */
async function finishesOnce(job: string, name: string): Promise<void> {
  const { state, tasks } = await untilJob(job, (one) => /done|failed|expired/.test(one.state))
  const starts = hosts.flatMap((host) => startsAt(host, `${name}.`))
  assert.equal([state, starts.length, new Set(starts).size], ['done', tasks.total, tasks.total])
  const price = BigInt(tasks.total) * creditsPerTask
  assert.equal((await untilJob(job, ({ spent }) => BigInt(spent) >= price)).spent, String(price))
}

/** Checks that Slurm has no job left, and that each host is owed for exactly the tasks it ran. */
async function nothingIsLeft(): Promise<void> {
  await eventually(async () => (await asRoot('squeue -h')) === '', { what: 'Slurm has no job' })
  for (const host of hosts) {
    const earned = (await settledBalance(host)) - balancesBefore.get(host)!
    assert.equal(earned, BigInt(startsAt(host).length) * creditsPerTask)
  }
}

async function settledBalance(host: SiteId): Promise<bigint> {
  const { balance } = await eventually(
    async () => {
      const { pairs } = await campus.site(host).client.get<LedgerSummary>('/v1/ledger')
      return pairs.find(
        (one) => one.site === 'embedded.example' && one.heldByThem === '0' && one.heldByUs === '0',
      )
    },
    { what: `${host} has no open credit hold` },
  )
  return BigInt(balance)
}

/** Submits another user's job, opens the flood's gate, and checks how many tasks start before it. */
async function overtakes(flood: string): Promise<void> {
  await eventually(() => startsAt('slurm', flood).length === slots, { what: 'Slurm is full' })
  const name = `after-${flood}`
  const job = await submit(light, `--sites slurm.example -c 4 -t 5m task.sh ${name} open`)
  await asRoot(`touch /shared/trace/${flood}`)
  await finishesOnce(job, name)
  const starts = startsAt('slurm').filter((one) => one.includes(flood))
  // The job belongs to the third wave, after the running and the queued tasks. One more wave allows
  // for a slow start of its script.
  assert.ok(starts.indexOf(`${name}.0`) < 4 * slots, starts.join(' '))
}

t("[QUEUE-11] another user's job overtakes the pending tasks of an array", async () => {
  const job = await submit(
    heavy,
    '--sites slurm.example -c 4 -t 5m --array 1-15 task.sh array array 2',
  )
  await overtakes('array')
  await finishesOnce(job, 'array')
  await nothingIsLeft()
})

async function setIdleSite(command: 'drain' | 'undrain'): Promise<void> {
  await campus.site('sge').user('gridnode').run(`gridnode ${command}`)
}

function untilPending(job: string, reason: RegExp): Promise<JobDetail> {
  return untilJob(job, ({ taskRows }) =>
    taskRows.some(({ state, detail = '' }) => state === 'queued' && reason.test(detail)),
  )
}

// The three cases share one test, because two of them wait until tasks are overdue.
t(
  '[RECALL-1] tasks left pending by a Slurm reservation, MaxJobs or a long job move to another site',
  async (ctx) => {
    ctx.after(() =>
      asRoot(`scontrol delete reservationname=maintenance
        sacctmgr -i modify user where account=grid set MaxJobs=-1`),
    )
    await setIdleSite('drain')
    await asRoot(`scontrol create reservation reservationname=maintenance users=root \\
    starttime=now+60minutes duration=60 nodes=ALL flags=maint,ignore_jobs`)
    const reserved = await submit(light, '-t 2h task.sh reserved open')
    await untilPending(reserved, /Reserv|ReqNodeNotAvail/)

    await asRoot('sacctmgr -i modify user where account=grid set MaxJobs=1')
    const limited = await submit(heavy, '-t 20m --array 1-4 task.sh limited limited')
    await untilPending(limited, /AssocMaxJobsLimit/)
    await finishesOnce(await submit(light, '-t 5m task.sh unlimited open'), 'unlimited')

    // Only n2 has five cores. A local job takes it when the first task ends.
    const tail = await submit(light, '-c 5 -t 5m --array 1-2 task.sh tail tail')
    await untilJob(tail, ({ tasks }) => tasks.running === 1 && tasks.queued === 1)
    const local = campus.site('slurm').user(light)
    const long = await local.run('sbatch --parsable -c 7 -t 30 -o /dev/null --wrap "sleep 1800"')
    await asRoot('touch /shared/trace/tail')
    await untilJob(tail, ({ tasks }) => tasks.done === 1)

    await asRoot('touch /shared/trace/tail /shared/trace/limited', 'sge')
    await setIdleSite('undrain')
    await Promise.all([
      finishesOnce(tail, 'tail'),
      finishesOnce(reserved, 'reserved'),
      untilJob(limited, ({ tasks }) => tasks.done === 3),
    ])
    await asRoot('touch /shared/trace/limited')
    await finishesOnce(limited, 'limited')
    assert.equal(
      ['reserved', 'limited', 'unlimited', 'tail'].map((name) => startsAt('slurm', name).length),
      [0, 1, 1, 1],
    )
    await local.run(`scancel ${long}`)
    await nothingIsLeft()
  },
)
