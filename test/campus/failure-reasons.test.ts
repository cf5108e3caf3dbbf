// Tests that the real commands report why a job failed, and warn at submission if it can never run.
// group: campus-services

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { servicesCampus } from './groups.ts'
import { setTemporarily, type SharedCampus } from './shared.ts'

const t = suite('campus: reporting of job failures')
let campus: SharedCampus
let login: string
const user = () => campus.site('embedded').user(login)
const slurm = { cwd: 'work', compat: 'slurm' } as const

t.before(async (ctx) => {
  campus = await servicesCampus()
  login = campus.newUser(ctx)
  user().write('work/keep', '')
})

t('submit --wait and status group failed tasks by their error message', async () => {
  user().write(
    'array.sh',
    `#!/bin/sh
echo working
[ "$GRIDNODE_TASK_ID" = 3 ] && exec no-such-tool
printf 'reading sample %s\\n\\033[31mreference index missing\\033[0m\\n' "$GRIDNODE_TASK_ID" >&2
exit 3
`,
  )
  const ran = await user().attempt(
    'gridnode submit -q --wait -t 1m -m 100MiB --sites slurm.example --array 1-3 array.sh',
  )
  const job = ran.out.trim()
  const { number } = JSON.parse(await user().run(`gridnode status --json ${job}`)) as JobDetail
  for (const text of [ran.err, await user().run(`gridnode status ${job}`)]) {
    assert.match(text, /^ +2 +1-2 +exit code 3: reference index missing$/m)
    assert.match(text, /^ +1 +3 +exit code 127 \(command not found\):\s+\S+\/job-script: /m)
    assert.match(text, /no-such-tool:\s+not\s+found\n +hint: /)
    assert.match(text, `rerun 3 failed tasks: gridnode resubmit ${number}`)
  }
  const one = JSON.parse(await user().run(`gridnode status --json '${job}[3]'`)) as JobDetail
  assert.equal(
    one.failures?.map(({ tasks, first }) => [tasks, first.reason]),
    [['3', 'exit_code']],
  )
  assert.equal(await user().run(`gridnode logs ${job} --task 3`), 'working\n')
  assert.match(
    await user().run(`script -qc 'gridnode logs ${job} --task 3' /dev/null`),
    /^working\r\n.*--- stderr ---.*\r\n.*not found/,
  )
})

t('sacct shows a job that did not create a declared output file as FAILED', async () => {
  const ran = await user().attempt('gridnode submit --wait -t 1m -J lacks --out memory.csv -- true')
  assert.equal(ran.code, 1)
  assert.match(await user().run('sacct -nP -o JobName,State', slurm), /\nlacks\|FAILED\n$/)
})

t('each submitting command warns of a job that no site can run, and queues it', async () => {
  const warning = /warning: no known site can run this job: it needs 2 TiB of memory; .* has /
  user().write('work/job.sh', '#!/bin/sh\ntrue\n')
  for (const [compat, command] of [
    ['slurm', 'gridnode submit --quiet --memory 2TiB -- true'],
    ['slurm', 'sbatch -J huge -t 5 --mem=2T job.sh'],
    ['posix', 'qsub -l mem=2tb job.sh'],
    ['lsf', 'bsub -M 2TB true'],
    ['grid_engine', 'qsub -N wide -l h_vmem=2048G job.sh'],
  ] as const) {
    const { code, err } = await user().attempt(command, { cwd: 'work', compat })
    assert.equal([command, code], [command, 0])
    assert.match(err, warning)
    assert.match(err, /to run it now, request at most .* of memory/)
  }
  await eventually(
    async () => (await user().run('squeue -h -n huge -o %r', slurm)) === 'PartitionConfig\n',
  )
  assert.match(
    await user().run('bjobs -p', { compat: 'lsf' }),
    /\n no eligible site: .* needs 2 TiB/,
  )
  assert.match(await user().run('qstat -f', { compat: 'posix' }), /comment = no eligible site/)
  await eventually(async () =>
    /scheduling info: +no eligible site: .* needs 2 TiB/.test(
      await user().run('qstat -j wide', { compat: 'grid_engine' }),
    ),
  )
})

t('a DRMAA job that no site can run and a job with too small a budget cause warnings', async () => {
  user().write(
    'work/client.py',
    `import drmaa
with drmaa.Session() as session:
    job = session.createJobTemplate()
    job.remoteCommand = "true"
    job.hardWallclockTimeLimit = b"7200:00:00"
    session.runJob(job)
`,
  )
  const drmaa = await user().attempt(
    'gridnode compat --drmaa ~/lib >/dev/null && ' +
      'DRMAA_LIBRARY_PATH=~/lib/libdrmaa.so python3 client.py',
    { cwd: 'work' },
  )
  assert.match(drmaa.err, 'no known site can run this job: it needs 300d of walltime')
  assert.equal(drmaa.code, 0)
  const poor = await user().attempt(
    "GRIDNODE_BATCH_OPTIONS='--place remote --budget 0.000001' " +
      'sbatch -J poor -t 60 --wrap true',
    slurm,
  )
  const [, fix] = /raise the budget \((gridnode job alter \w+ --budget \d+)\)/.exec(poor.err) ?? []
  await eventually(
    async () =>
      (await user().run('squeue -h -n poor -o %r', slurm)) === 'AssocMaxBillingMinutesPerJob\n',
  )
  await user().run(fix!)
  await eventually(
    async () => (await user().run('sacct -nP --name poor -o State', slurm)) === 'COMPLETED\n',
  )
})

t('the Slurm commands show projects, GPUs, eligible times and expected starts', async (ctx) => {
  await setTemporarily(ctx, campus.site('embedded'), { 'project.Climate.people': `["${login}"]` })
  assert.equal(await user().run('sshare -U -nP -o Account,User', slurm), `climate|${login}\n`)
  assert.equal(
    await campus.site('embedded').user('bob').run('sshare -U -n', { compat: 'slurm' }),
    '',
  )
  assert.match(await user().run('sinfo -h -M slurm.example -o %G', slurm), /^gpu:(\w+:)?2\n$/)
  const id = (await user().run('sbatch --parsable -H --wrap true', slurm)).trim()
  const eligible = `sacct -nP -j ${id} -o Eligible`
  assert.equal(await user().run(eligible, slurm), 'Unknown\n')
  await user().run(`scontrol release ${id}`, slurm)
  await eventually(async () => /^\d{4}-/.test(await user().run(eligible, slurm)))
  await user().run('sbatch -J later --begin now+1day --wrap true', slurm)
  await eventually(async () =>
    /^\d{4}-\S+ BeginTime\n$/.test(
      await user().run("squeue --start -h -n later -o '%S %r'", slurm),
    ),
  )
})

t('sbatch -M SITE runs the job at that site, also with a singleton dependency', async () => {
  const ran = await user().attempt(
    'sbatch -W --parsable -M slurm.example -d singleton -J one ' +
      "-t 1 -o where --wrap 'echo $GRIDNODE_SITE'",
    slurm,
  )
  assert.equal([ran.code, ran.err], [0, ''])
  assert.match(ran.out, /^\d+;slurm\.example\n$/)
  assert.equal(user().read('work/where'), 'slurm.example\n')
  const other = await user().attempt('sbatch -H -M nosuch --wrap true', slurm)
  assert.match(other.err, '--clusters=nosuch is ignored')
  assert.match(other.out, /^Submitted batch job \d+ on cluster gridnode\n$/)
})
