// Tests sbatch, qsub and bsub at a home with a real HTCondor pool: jobs run in place through the
// user's own condor_submit, the daemon follows them, and they leave when the pool is full.

import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { htcondorBin, type HtcondorCluster } from '../../real/htcondor-cluster.ts'
import { asOrdinaryUser, openCluster } from '../../real/htcondor-rig.ts'
import { follow, place } from '../batch-place.ts'
import { openFederation, untilJob, type Federation } from '../federation.ts'
import { program } from '../site.ts'

let pool: HtcondorCluster
let federation: Federation

const hasEnded = ({ endedEpochMs }: JobDetail) => endedEpochMs !== undefined
const numberIn = (text: string) => /\d+/.exec(text)![0]
const outcomes = ({ taskRows }: JobDetail) => taskRows.map(({ task, state }) => `${task} ${state}`)

async function queued(id: string, ...attributes: string[]): Promise<string> {
  return (await pool.command(['condor_q', id, '-af', ...attributes])).trim()
}

function userOf(ctx: Context, flavour: string, sites = 'pool.example') {
  const site = federation.site('pool.example')
  const { directory, env } = place(ctx.tmp(), 'work', { node: site.directory, flavour })
  const variables = {
    ...env,
    PATH: env['PATH']!.replace(':', `:${htcondorBin}:`),
    CONDOR_CONFIG: pool.confPath,
    // The tests share one key, which the first job registers.
    HOME: join(federation.directory, 'home'),
    GRIDNODE_USER: userInfo().username,
    GRIDNODE_BATCH_OPTIONS: `--budget=5000 --walltime=5m --memory=128MiB --sites=${sites}`,
  }
  const attempt = (line: string) => follow({ directory, env: variables }, ['bash', '-c', line])
  const run = async (line: string): Promise<string> => {
    const ran = await attempt(line)
    assert.equal([ran.code, ran.err], [0, ''])
    return ran.out.trim()
  }
  return {
    directory,
    attempt,
    run,
    scripts: () => readdirSync(join(variables.HOME, '.local/state/gridnode/batch/native-scripts')),
    gridnode: (words: string) => run(`${program} ${words} --dir ${site.directory}`),
    write: (name: string, text: string) => writeFileSync(join(directory, name), text),
    read: (name: string) => readFileSync(join(directory, name), 'utf8'),
    exists: (name: string) => existsSync(join(directory, name)),
    until: (id: string, holds: (detail: JobDetail) => unknown) =>
      untilJob(site, id, (detail) => Boolean(holds(detail))),
  }
}

asOrdinaryUser(import.meta.filename, () => {
  const t = suite('jobs in the HTCondor pool of their home')
  t.before(async (ctx) => {
    pool = await openCluster(ctx, { cores: 2 })
    const set = {
      'scheduler.bin': JSON.stringify(htcondorBin),
      'scheduler.conf': JSON.stringify(pool.confPath),
      // A job is translated only if the daemon's tasks have another account.
      'accounts.map': '["* * * = none"]',
    }
    federation = await openFederation(ctx, {
      inPlace: true,
      isRemote: false,
      sites: [
        { name: 'other.example', set: { 'scheduler.sandbox': '"bubblewrap"' } },
        { name: 'pool.example', scheduler: 'htcondor', set },
      ],
    })
  })

  t('[NATIVE-11] a Slurm script runs in place, with variables that stay private', async (ctx) => {
    const { directory, run, gridnode, write, read, until, scripts } = userOf(ctx, 'slurm')
    write(
      'job.sh',
      `#!/bin/bash
#SBATCH -c 2 --mem 200 -H -J 'my job' -o logs/%j.out
echo "$SLURM_JOB_ID $SLURM_CPUS_PER_TASK $PWD $1 $API_TOKEN"
own
exit 3
`,
    )
    const setup = `umask 077; own() { echo own; }; export -f own; export API_TOKEN='s3cr $(et)'`
    const id = await run(`${setup}; sbatch --parsable job.sh "it's"`)
    assert.equal(await queued(id, 'RequestCpus', 'RequestMemory', 'JobStatus'), '2 200 5')
    assert.ok(!(await pool.command(['condor_q', '-long', id])).includes('s3cr'))
    await until(id, ({ tasksHeld }) => tasksHeld === 1)
    assert.match(await run('squeue -h -o "%i %j %t"'), new RegExp(`^${id} my.job PD$`))
    await run(`scontrol release ${id}`)
    const { state, native, taskRows } = await until(id, hasEnded)
    assert.equal([state, native?.id, native?.scheduler], ['failed', id, 'htcondor'])
    assert.equal([taskRows[0]?.exitCode, taskRows[0]?.inPlace], [3, true])
    assert.equal(await queued(id, 'ClusterId'), '')
    const output = `${id} 2 ${directory} it's s3cr $(et)\nown`
    assert.equal([read(`logs/${id}.out`), await gridnode(`logs ${id}`)], [`${output}\n`, output])
    assert.equal(statSync(join(directory, `logs/${id}.out`)).mode & 0o777, 0o600)
    await eventually(() => scripts().length === 0)
  })

  t('[NATIVE-3] the tasks of a PBS array are controlled by their indices', async (ctx) => {
    const { run, gridnode, write, read, exists, until } = userOf(ctx, 'posix')
    write(
      'job.sh',
      `#!/bin/bash
#PBS -N a -J 2-8:2 -h
echo "$PBS_JOBID $HOME \${OTHER-unset}"
[ $PBS_ARRAY_INDEX != 4 ] || exit 5
[ $PBS_ARRAY_INDEX = 8 ] || exit 0
trap 'echo ends >ended; exit' TERM
echo >>began
sleep 500 & wait
`,
    )
    const id = numberIn(await run('OTHER=x qsub job.sh'))
    await until(id, ({ tasksHeld }) => tasksHeld === 4)
    await run(`qdel '${id}[6]' && qrls '${id}[]'`)
    await until(id, ({ tasks }) => tasks.running === 1 && tasks.done + tasks.failed === 2)
    await eventually(() => exists('began'))
    await gridnode(`job suspend ${id}`)
    await eventually(async () => (await queued(id, 'JobStatus')) === '7')
    await gridnode(`job resume ${id}`)
    await eventually(async () => (await queued(id, 'JobStatus')) === '2')
    await gridnode(`cancel ${id}`)
    assert.equal(outcomes(await until(id, hasEnded)), [
      '2 done',
      '4 failed',
      '6 cancelled',
      '8 cancelled',
    ])
    assert.equal(read(`a.o${id}.2`), `${id}[2] ${federation.directory}/home unset\n`)
    assert.equal(read('ended'), 'ends\n')
  })

  t('[NATIVE-11] a job is killed at its time limit, and bsub waits for its job', async (ctx) => {
    const pbs = userOf(ctx, 'posix')
    const slow = numberIn(await pbs.run(`echo 'sleep 500' | qsub -l walltime=2`))
    const { attempt, read } = userOf(ctx, 'lsf')
    const { code, out } = await attempt(`bsub -K -o out.%J 'echo $LSB_JOBID; exit 7'`)
    assert.equal([code, read(`out.${numberIn(out)}`)], [7, `${numberIn(out)}\n`])
    assert.equal((await pbs.until(slow, hasEnded)).taskRows[0]?.reason, 'walltime')
  })

  t('[NATIVE-11] a Slurm array waits for its begin time, and its tasks have IDs', async (ctx) => {
    const { run, gridnode, read, until } = userOf(ctx, 'slurm')
    const options = `-a 0,7 --begin now+10 -o '%A_%3a.%j' --wrap 'echo $SLURM_JOB_ID'`
    const submitted = Date.now()
    const id = await run(`sbatch --parsable ${options}`)
    const { state, native, taskRows, firstTaskNumber } = await until(id, hasEnded)
    assert.equal([state, native?.id], ['done', id])
    assert.ok(taskRows.every(({ startedEpochMs }) => startedEpochMs! >= submitted + 9_000))
    const own = firstTaskNumber! + 1
    assert.equal([read(`${id}_007.${own}`), await gridnode(`logs ${own}`)], [`${own}\n`, `${own}`])
  })

  t('[NATIVE-11] resubmit repeats the failed tasks in place', async (ctx) => {
    const { run, gridnode, read, until } = userOf(ctx, 'slurm')
    const script = 'echo $SLURM_ARRAY_TASK_COUNT; [ $SLURM_ARRAY_TASK_ID = 0 ] || [ -e ok ]'
    const id = await run(`sbatch --parsable -a 0-1 --wrap '${script}'`)
    await until(id, hasEnded)
    await run('touch ok')
    const again = await until(await gridnode(`resubmit --quiet ${id}`), hasEnded)
    assert.equal([outcomes(again), read(`slurm-${again.native?.id}_1.out`)], [['1 done'], '2\n'])
  })

  t('[NATIVE-11] a dependent job runs in place after its parent, or is cancelled', async (ctx) => {
    const { run, attempt, gridnode, read, until } = userOf(ctx, 'slurm')
    const parent = await run(`sbatch --parsable -H --wrap 'echo first >log'`)
    const child = await run(`sbatch --parsable -d afterok:${parent} --wrap 'echo second >>log'`)
    const never = await run(`sbatch --parsable -d afternotok:${parent} --wrap 'rm log'`)
    await eventually(async () => (await gridnode(`status ${child}`)).includes('Dependency'))
    await run(`scontrol release ${parent}`)
    const [done, cancelled] = [await until(child, hasEnded), await until(never, hasEnded)]
    assert.equal([done.state, done.native?.id, cancelled.state], ['done', child, 'cancelled'])
    assert.equal(read('log'), 'first\nsecond\n')
    let notes = ''
    await eventually(async () =>
      (notes += (await attempt('squeue -h')).err).includes(`job ${never} was cancelled`),
    )
  })

  t('[NATIVE-11] the user is notified why a job runs in a copy', async (ctx) => {
    const { attempt, run } = userOf(ctx, 'slurm')
    const { out, err } = await attempt('sbatch --parsable -H -a 1-4%2 --wrap true')
    assert.match(err, 'runs in a copy, because condor_submit cannot express its array')
    await run(`scancel ${out.trim()}`)
  })

  t('[NATIVE-4] a job leaves a full pool, and its placeholder cannot run', async (ctx) => {
    const { run, read, exists, until } = userOf(ctx, 'slurm', 'pool.example,other.example')
    const description = 'executable=/bin/sleep\narguments=900\nrequest_cpus=2\ninitialdir=/\nqueue'
    const other = numberIn(await pool.command(['condor_submit', '-terse'], description))
    await eventually(async () => (await queued(other, 'JobStatus')) === '2')
    const id = await run(`sbatch --parsable --wrap 'echo $GRIDNODE_SITE $SLURM_JOB_ID >site'`)
    const slow = await run(`sbatch --parsable --wrap 'sleep 900'`)
    assert.equal((await until(id, hasEnded)).sites, ['other.example'])
    await eventually(async () => exists('site') && (await queued(id, 'JobStatus')) === '')
    assert.equal(read('site'), `other.example ${id}\n`)
    await until(slow, ({ tasks }) => tasks.running === 1)
    assert.equal(await queued(slow, 'JobStatus', 'GridnodeBegin > time()'), '5 true')
    await pool.command(['condor_rm', slow])
    assert.equal((await until(slow, hasEnded)).state, 'cancelled')
    await pool.command(['condor_rm', other])
  })
})
