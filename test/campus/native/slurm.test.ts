// Tests jobs that gridnode's sbatch passes to the real Slurm of their home: they run as their owner
// in the real directories, and leave for the embedded site when Slurm is full.
// group: native-slurm

import { assert, eventually, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { inOneBatch, shellWait } from './batches.ts'
import { atFullSlurm, slurmCampus } from './campuses.ts'
import { hasEnded, workAt, type NativeUser } from './native-site.ts'

let campus: Campus
let owner: string
const t = suite('campus: jobs in the Slurm of their home')
const together = inOneBatch(t)
t.before(async (ctx) => {
  const shared = await slurmCampus()
  campus = shared
  owner = shared.newUser(ctx)
})

const submit = (user: NativeUser, args: string) => user.run(`sbatch --parsable ${args}`)
const realState = (user: NativeUser, job: string) =>
  user.plain(`squeue -h -t all -j ${job} -o '%T %r' | sort -u`)

together(
  '[NATIVE-1] a job runs as its owner in its directory, with its native options',
  async () => {
    const user = await workAt({ campus, owner }, 'slurm', 'plain')
    await user.run('mkdir data; truncate -s 100G data/a data/b')
    user.write(
      'job.sh',
      `#!/bin/bash
#SBATCH -p lab -t 5 -n 2 --comment=mine
echo "$(id -un) $SLURM_JOB_ID $SLURM_JOB_PARTITION $(ls data | wc -l) $1 $MY_TOKEN $(ulimit -n)"
srun hostname
truncate -s 11G result; echo 1 >progress
until [ -e STOP ]; do sleep 0.2; done
exit 3
`,
    )
    const job = await user.run('ulimit -Sn 999; MY_TOKEN=x sbatch --parsable job.sh "a b"')
    await eventually(() => user.exists('progress'))
    const running = await user.until(job, ({ tasks }) => tasks.running === 1)
    assert.equal([running.native?.id, running.taskRows[0]?.inPlace], [job, true])
    const output = `${owner} ${job} lab 2 a b x 999\nn2\nn2\n`
    // The administrator's commands, like the console, cannot read the file.
    const throughDaemon = () => campus.site('slurm').user('gridnode').run(`gridnode logs ${job}`)
    await eventually(async () => (await throughDaemon()) === output)
    await user.run('touch STOP')
    const { state, taskRows, inputsBytes, sites } = await user.until(job, hasEnded)
    assert.equal([state, taskRows[0]?.exitCode, inputsBytes], ['failed', 3, 0])
    assert.equal(sites, ['slurm.example'])
    assert.equal(user.read(`slurm-${job}.out`), output)
    assert.equal(await user.run(`gridnode logs ${job}`), output.trim())
    await eventually(async () => (await user.status(job)).failures?.[0]?.tail?.lines.includes('n2'))
    assert.equal(await user.run('stat -c %s result'), String(11 * 2 ** 30))
  },
)

together('[NATIVE-1] the scheduler decides what is valid', async () => {
  const user = await workAt({ campus, owner }, 'slurm', 'valid')
  for (const args of [
    '-p nosuch --wrap true',
    '--test-only -c 999 --wrap true',
    '--bogus',
    'no.sh',
  ]) {
    const real = await user.attempt(`/usr/bin/sbatch ${args}`)
    assert.equal(await user.attempt(`sbatch ${args}`), real)
    assert.notEqual(real.code, 0)
  }
  // A user's first job prints a note about the new key.
  await user.run('sbatch -o /dev/null --wrap true')
  const script = `printf '#!/bin/sh\\necho $1; echo ok\\nexit 5\\n'`
  assert.equal(await user.attempt(`${script} | sbatch -Q -W -o piped`), {
    code: 5,
    out: '',
    err: '',
  })
  assert.equal((await user.attempt(`sbatch -W -o substituted <(${script}) x`)).code, 5)
  assert.equal([user.read('piped'), user.read('substituted')], ['\nok\n', 'x\nok\n'])
})

together("[NATIVE-3] gridnode's commands control the job", async () => {
  const user = await workAt({ campus, owner }, 'slurm', 'control')
  const job = await submit(user, "-H -a 1-3 -w n1 --wrap ': >began$SLURM_ARRAY_TASK_ID; sleep 600'")
  await user.run(`gridnode job release ${job}[1-2]`)
  await user.until(job, ({ tasks, tasksHeld }) => tasks.running === 2 && tasksHeld === 1)
  await user.waitFor('[ -e began1 -a -e began2 ]')
  await user.run(`gridnode cancel ${job}_1`)
  await user.until(job, ({ tasks }) => tasks.cancelled === 1)
  assert.match((await user.attempt(`gridnode job alter ${job} --walltime 5m`)).err, /scheduler/)
  // Like the console, this command leaves the cancellation to the background process.
  await user.run(`XDG_STATE_HOME=$PWD gridnode cancel ${job}`)
  assert.equal((await user.until(job, hasEnded)).state, 'cancelled')
  assert.match(await realState(user, job), /^CANCELLED/)
})

atFullSlurm(
  t,
  '[NATIVE-4] [NATIVE-7] jobs leave a full cluster, and their dependents follow',
  async (home) => {
    const user = await workAt(home, 'slurm', 'full')
    user.write('input', 'one\n')
    const first = await submit(
      user,
      `-t 2 --wrap 'echo $GRIDNODE_SITE $SLURM_JOB_ID; cat input >a; rm input'`,
    )
    const second = await submit(user, `-t 2 -d afterok:${first} --wrap 'cat a a >b'`)
    const never = await submit(user, `-t 2 -d afternotok:${first} --wrap 'touch never'`)
    const native = await user.plain(`sbatch --parsable -d afterok:${second} --wrap 'cat b b >c'`)
    const stays = await submit(user, "-t 2 --mem 10 -w n1 --wrap 'hostname >stayed'")
    const submits = await submit(user, "-t 2 --mem 10 --wrap 'sbatch --mem 10 --wrap true'")
    await user.until(submits, (detail) => detail.native?.staysBecause?.includes('submits jobs'))
    const changed = await submit(user, "-H -t 2 --mem 10 --wrap 'true'")
    await user.run(`scontrol update JobId=${changed} TimeLimit=1; scontrol release ${changed}`)
    await user.until(changed, (detail) => detail.native?.staysBecause?.includes('was changed'))
    assert.equal((await user.endElsewhere(second)).sites, ['embedded.example'])
    await eventually(async () => (await realState(user, second)).startsWith('CANCELLED'))
    assert.equal(user.read(`slurm-${first}.out`), `embedded.example ${first}\n`)
    assert.equal([user.read('b'), user.exists('input')], ['one\none\n', false])
    assert.equal((await user.until(never, hasEnded)).state, 'cancelled')
    await user.until(stays, (detail) => detail.native?.staysBecause)
    const failing = `sbatch -W -t 2 --no-requeue -d afterok:${first} --wrap 'exit 7'`
    assert.equal((await user.attempt(failing)).code, 7)
    const late = await user.attempt(`scontrol update JobId=${stays} Dependency=afterok:${first}`)
    assert.match(late.err, 'Job dependency problem')
    await home.empty()
    await eventually(async () => (await realState(user, native)).startsWith('COMPLETED'))
    assert.equal(user.read('c'), 'one\n'.repeat(4))
    assert.equal((await user.until(stays, hasEnded)).state, 'done')
    assert.equal([user.read('stayed'), user.exists('never')], ['n1\n', false])
  },
)

atFullSlurm(t, "[NATIVE-4] Nextflow's squeue lists the jobs that have left", async (home) => {
  const user = await workAt(home, 'slurm', 'polled')
  const script = 'until [ -e stop ]; do sleep 0.2; done'
  for (const [queue, options, task] of [
    ['main', '', ''],
    ['lab,main', '-a 0', '_0'],
  ]) {
    const job = await submit(
      user,
      `-p ${queue} ${options} -t 5 --mem 10 --no-requeue --wrap '${script}'`,
    )
    const states = async () =>
      (await user.run(`squeue --noheader -o '%i %t' -t all -p ${queue} -u ${home.owner}`))
        .split('\n')
        .filter((line) => line.startsWith(`${job}${task} `))
    await user.until(job, ({ tasks }) => tasks.running === 1)
    assert.equal(await states(), [`${job}${task} R`])
    await user.run(`scancel ${job}`)
    await user.until(job, hasEnded)
    assert.equal(await states(), [`${job}${task} CA`])
  }
})

t('[NATIVE-4] the tasks of an array run once each, in place and elsewhere', async (ctx) => {
  const user = await workAt({ campus, owner }, 'slurm', 'mixed')
  const bob = campus.site('slurm').user('bob')
  ctx.after(() => bob.run('scancel -u bob'))
  await bob.run(`sbatch -a 1-6 --mem 10 -o /dev/null --wrap 'sleep 900'
    ${shellWait('[ $(squeue -h --me -t R | wc -l) = 6 ]')}`)
  user.write('keep', 'kept\n')
  user.write(
    'job.sh',
    `#!/bin/bash
#SBATCH -a 1-6 -t 5 --mem 10
[ -n "$GRIDNODE_SITE" ] || until [ -e go ]; do sleep 0.2; done
echo "$SLURM_ARRAY_TASK_ID $SLURM_ARRAY_JOB_ID" >>log
echo $SLURM_JOB_ID >id.$SLURM_ARRAY_TASK_ID
`,
  )
  const job = await submit(user, 'job.sh')
  await user.until(job, ({ tasks }) => tasks.done === 4)
  await user.run(`touch go; gridnode wait ${job}`)
  const { taskRows } = await user.until(job, hasEnded)
  assert.equal(
    taskRows.map((row) => row.inPlace === true),
    [true, true, false, false, false, false],
  )
  assert.equal(
    await user.run('sort log'),
    [1, 2, 3, 4, 5, 6].map((one) => `${one} ${job}`).join('\n'),
  )
  assert.equal([await user.run('sort -u id.* | wc -l'), user.read('keep')], ['6', 'kept\n'])
  await user.waitFor(`[ -z "$(squeue -h -j ${job})" ]`)
})

atFullSlurm(t, "[NATIVE-4] an array's limit covers its tasks at all sites", async (home) => {
  const user = await workAt(home, 'slurm', 'throttled')
  const job = await submit(user, "-a 1-5%3 -t 9 --wrap 'echo began; sleep 500'")
  await user.until(job, ({ tasks }) => tasks.running === 2)
  await home.empty()
  await user.until(job, ({ tasks }) => tasks.running === 3)
  assert.match(await realState(user, job), 'PENDING JobArrayTaskLimit')
  await user.run(`gridnode cancel '${job}[1]'`)
  await eventually(async () => (await user.plain(`squeue -h -t R -j ${job} | wc -l`)) === '2')
  // A script that is being launched can miss SIGTERM, and would run until KillWait.
  const outputs = `squeue -h -t R -j ${job} -o slurm-%i.out | xargs cat 2>&1; true`
  await eventually(async () => (await user.plain(outputs)) === 'began\nbegan')
  await user.run(`gridnode cancel ${job}`)
  await user.waitFor(`[ -z "$(squeue -h -j ${job})" ]`)
})

atFullSlurm(
  t,
  'at another site, $0 is absolute, and an output file must be writable',
  async (home) => {
    const user = await workAt(home, 'slurm', 'remote')
    user.write('job.sh', '#!/bin/bash\nmkdir sub; cd sub; cp "$0" copy\n')
    const remote = 'GRIDNODE_BATCH_OPTIONS=--sites=remote sbatch -W'
    await user.run(`${remote} job.sh`)
    assert.match(user.read('sub/copy'), 'mkdir sub')
    assert.match((await user.attempt(`${remote} -o /nosuch/out job.sh`)).err, 'permission denied')
  },
)

together('resubmit passes the job to the scheduler again', async () => {
  const user = await workAt({ campus, owner }, 'slurm', 'again')
  const job = await submit(user, "--wrap 'echo $SLURM_JOB_ID >>log; test -e ok'")
  await user.until(job, hasEnded)
  const again = await user.run(`touch ok; gridnode resubmit --quiet --walltime 3m ${job}`)
  const { state, native, walltimeSeconds } = await user.until(again, hasEnded)
  assert.equal([state, walltimeSeconds, user.read('log')], ['done', 180, `${job}\n${native?.id}\n`])
})

atFullSlurm(
  t,
  '[NATIVE-4] a job stays for a secret that it names, and a failure lists the others',
  async (home) => {
    const user = await workAt(home, 'slurm', 'secrets')
    const withToken = (script: string) =>
      user.run(`MY_TOKEN=x sbatch --parsable -t 2 --no-requeue --wrap '${script}'`)
    const [named, unnamed] = [await withToken('echo $MY_TOKEN'), await withToken('exit 1')]
    await user.until(named, ({ native }) => native?.staysBecause?.includes('MY_TOKEN') === true)
    const output = `slurm-${unnamed}.out`
    await eventually(() => user.exists(output) && user.read(output).includes('not sent: MY_TOKEN'))
    await home.empty()
    await user.until(named, hasEnded)
    assert.equal(user.read(`slurm-${named}.out`), 'x\n')
  },
)

atFullSlurm(t, "[NATIVE-4] Slurm's own scancel ends a job that has left", async (home) => {
  const user = await workAt(home, 'slurm', 'left')
  const job = await submit(user, "-t 9 --wrap 'sleep 500'")
  await user.until(job, ({ tasks }) => tasks.running === 1)
  assert.equal(await realState(user, job), 'PENDING JobHeldUser')
  await user.plain(`scontrol release ${job}`)
  await eventually(async () => (await realState(user, job)) === 'PENDING BeginTime')
  const client = await submit(user, `-t 2 -d after:${job} --wrap true`)
  assert.equal((await user.endElsewhere(client)).state, 'done')
  assert.match(
    await user.run(`gridnode job exec ${job} -- sh -c 'echo $GRIDNODE_SITE'`),
    'embedded',
  )
  await user.plain(`scancel ${job}`)
  assert.equal((await user.until(job, hasEnded)).state, 'cancelled')
})

t('[NATIVE-1] a job is queued while the daemon is down, and registered later', async () => {
  const user = await workAt({ campus, owner }, 'slurm', 'down')
  const site = campus.site('slurm')
  await site.stop('TERM')
  const { code, out, err } = await user.attempt("sbatch --parsable -W --wrap 'echo ran >file'")
  await site.start()
  assert.equal([code, user.read('file')], [0, 'ran\n'])
  assert.match(err, 'stays at this site until the daemon is back')
  const found = () => user.status(out.trim()).catch(() => undefined)
  await eventually(async () => (await found())?.state === 'done')
})
