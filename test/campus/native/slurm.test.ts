// Tests jobs that gridnode's sbatch passes to the real Slurm of their home: they run as their owner
// in the real directories, and leave for the embedded site when Slurm is full.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from './native-site.ts'

let campus: Campus
let ada: NativeUser
const t = suite('campus: jobs in the Slurm of their home')
t.before(async (ctx) => {
  const slurm = {
    slurm: { partitions: ['PartitionName=lab Nodes=n2 State=UP'] },
    set: { 'scheduler.bubblewrap': 'false' },
  }
  campus = await openCampus(ctx, { sites: { slurm, embedded: {} }, set: inPlace })
  ada = nativeUser(campus, 'slurm', 'slurm')
})

const submit = (args: string) => ada.run(`sbatch --parsable ${args}`)
const realState = (job: string) => ada.plain(`squeue -h -t all -j ${job} -o '%T %r' | sort -u`)

t('[NATIVE-1] a job runs as its owner in its directory, with its native options', async () => {
  await ada.enter('plain')
  await ada.run('mkdir data; truncate -s 100G data/a data/b')
  ada.write(
    'job.sh',
    `#!/bin/bash
#SBATCH -p lab -t 2 -n 2 --comment=mine
echo "$(id -un) $SLURM_JOB_ID $SLURM_JOB_PARTITION $(ls data | wc -l) $1 $MY_TOKEN $(ulimit -n)"
srun hostname
truncate -s 11G result; echo 1 >progress
until [ -e STOP ]; do sleep 0.2; done
exit 3
`,
  )
  const job = await ada.run('ulimit -Sn 999; MY_TOKEN=x sbatch --parsable job.sh "a b"')
  await eventually(() => ada.exists('progress'))
  const running = await ada.until(job, ({ tasks }) => tasks.running === 1)
  assert.equal([running.native?.id, running.taskRows[0]?.inPlace], [job, true])
  const output = `ada ${job} lab 2 a b x 999\nn2\nn2\n`
  // The administrator's commands, like the console, cannot read the file.
  const throughDaemon = () => campus.site('slurm').user('gridnode').run(`gridnode logs ${job}`)
  await eventually(async () => (await throughDaemon()) === output)
  await ada.run('touch STOP')
  const { state, taskRows, inputsBytes, sites } = await ada.until(job, hasEnded)
  assert.equal([state, taskRows[0]?.exitCode, inputsBytes], ['failed', 3, 0])
  assert.equal(sites, ['slurm.example'])
  assert.equal(ada.read(`slurm-${job}.out`), output)
  assert.equal(await ada.run(`gridnode logs ${job}`), output.trim())
  await eventually(async () => (await ada.status(job)).failures?.[0]?.tail?.lines.includes('n2'))
  assert.equal(await ada.run('stat -c %s result'), String(11 * 2 ** 30))
})

t('[NATIVE-1] the scheduler decides what is valid', async () => {
  await ada.enter('valid')
  for (const args of [
    '-p nosuch --wrap true',
    '--test-only -c 999 --wrap true',
    '--bogus',
    'no.sh',
  ]) {
    const real = await ada.attempt(`/usr/bin/sbatch ${args}`)
    assert.equal(await ada.attempt(`sbatch ${args}`), real)
    assert.notEqual(real.code, 0)
  }
  const script = `printf '#!/bin/sh\\necho $1; echo ok\\nexit 5\\n'`
  assert.equal(await ada.attempt(`${script} | sbatch -Q -W -o piped`), {
    code: 5,
    out: '',
    err: '',
  })
  assert.equal((await ada.attempt(`sbatch -W -o substituted <(${script}) x`)).code, 5)
  assert.equal([ada.read('piped'), ada.read('substituted')], ['\nok\n', 'x\nok\n'])
})

t("[NATIVE-3] gridnode's commands control the job", async () => {
  await ada.enter('control')
  const job = await submit("-H -a 1-3 --wrap 'sleep 600'")
  await ada.run(`gridnode job release ${job}[1-2]`)
  await ada.until(job, ({ tasks, tasksHeld }) => tasks.running === 2 && tasksHeld === 1)
  await ada.run(`gridnode cancel ${job}_1`)
  await ada.until(job, ({ tasks }) => tasks.cancelled === 1)
  assert.match((await ada.attempt(`gridnode job alter ${job} --walltime 5m`)).err, /scheduler/)
  // Like the console, this command leaves the cancellation to the background process.
  await ada.run(`XDG_STATE_HOME=$PWD gridnode cancel ${job}`)
  assert.equal((await ada.until(job, hasEnded)).state, 'cancelled')
  assert.match(await realState(job), /^CANCELLED/)
})

t('[NATIVE-1] a job is queued while the daemon is down, and registered later', async () => {
  await ada.enter('down')
  const site = campus.site('slurm')
  await site.stop('TERM')
  const { code, out, err } = await ada.attempt("sbatch --parsable -W --wrap 'echo ran >file'")
  await site.start()
  assert.equal([code, ada.read('file')], [0, 'ran\n'])
  assert.match(err, 'stays at this site until the daemon is back')
  const found = () => ada.status(out.trim()).catch(() => undefined)
  await eventually(async () => (await found())?.state === 'done')
})

async function fill(cores: number): Promise<() => Promise<unknown>> {
  const bob = campus.site('slurm').user('bob')
  await bob.run(`sbatch -a 1-${cores} --mem 10 -o /dev/null --wrap 'sleep 900'`)
  await eventually(
    async () => (await bob.run('squeue -h -u bob -t R | wc -l')).trim() === `${cores}`,
  )
  return () => bob.run('scancel -u bob')
}

t('[NATIVE-4] [NATIVE-7] jobs leave a full cluster, and their dependents follow', async () => {
  await ada.enter('full')
  const empty = await fill(8)
  ada.write('input', 'one\n')
  const first = await submit(
    `-t 2 --wrap 'echo $GRIDNODE_SITE $SLURM_JOB_ID; cat input >a; rm input'`,
  )
  const second = await submit(`-t 2 -d afterok:${first} --wrap 'cat a a >b'`)
  const never = await submit(`-t 2 -d afternotok:${first} --wrap 'touch never'`)
  const native = await ada.plain(`sbatch --parsable -d afterok:${second} --wrap 'cat b b >c'`)
  const stays = await submit("-t 2 --mem 10 -w n1 --wrap 'hostname >stayed'")
  const submits = await submit("-t 2 --mem 10 --wrap 'sbatch --mem 10 --wrap true'")
  await ada.until(submits, (detail) => detail.native?.staysBecause?.includes('submits jobs'))
  const changed = await submit("-H -t 2 --mem 10 --wrap 'true'")
  await ada.run(`scontrol update JobId=${changed} TimeLimit=1; scontrol release ${changed}`)
  await ada.until(changed, (detail) => detail.native?.staysBecause?.includes('was changed'))
  assert.equal((await ada.until(second, hasEnded)).sites, ['embedded.example'])
  await eventually(async () => (await realState(second)).startsWith('CANCELLED'))
  assert.equal(ada.read(`slurm-${first}.out`), `embedded.example ${first}\n`)
  assert.equal([ada.read('b'), ada.exists('input')], ['one\none\n', false])
  assert.equal((await ada.until(never, hasEnded)).state, 'cancelled')
  await ada.until(stays, (detail) => detail.native?.staysBecause)
  const failing = `sbatch -W -t 2 --no-requeue -d afterok:${first} --wrap 'exit 7'`
  assert.equal((await ada.attempt(failing)).code, 7)
  const late = await ada.attempt(`scontrol update JobId=${stays} Dependency=afterok:${first}`)
  assert.match(late.err, 'Job dependency problem')
  await empty()
  await eventually(async () => (await realState(native)).startsWith('COMPLETED'))
  assert.equal(ada.read('c'), 'one\n'.repeat(4))
  assert.equal((await ada.until(stays, hasEnded)).state, 'done')
  assert.equal([ada.read('stayed'), ada.exists('never')], ['n1\n', false])
})

t('[NATIVE-4] the tasks of an array run once each, in place and elsewhere', async () => {
  await ada.enter('mixed')
  const empty = await fill(6)
  ada.write('keep', 'kept\n')
  ada.write(
    'job.sh',
    `#!/bin/bash
#SBATCH -a 1-6 -t 2 --mem 10
[ -n "$GRIDNODE_SITE" ] || until [ -e go ]; do sleep 0.2; done
echo "$SLURM_ARRAY_TASK_ID $SLURM_ARRAY_JOB_ID" >>log
echo $SLURM_JOB_ID >id.$SLURM_ARRAY_TASK_ID
`,
  )
  const job = await submit('job.sh')
  await ada.until(job, ({ tasks }) => tasks.done === 4)
  await ada.run(`touch go; gridnode wait ${job}`)
  const { taskRows } = await ada.until(job, hasEnded)
  assert.equal(
    taskRows.map((row) => row.inPlace === true),
    [true, true, false, false, false, false],
  )
  assert.equal(
    await ada.run('sort log'),
    [1, 2, 3, 4, 5, 6].map((one) => `${one} ${job}`).join('\n'),
  )
  assert.equal([await ada.run('sort -u id.* | wc -l'), ada.read('keep')], ['6', 'kept\n'])
  await eventually(async () => (await ada.plain('squeue -h --me')) === '')
  await empty()
})

t("[NATIVE-4] an array's limit covers its tasks at all sites", async () => {
  await ada.enter('throttled')
  const empty = await fill(8)
  const job = await submit("-a 1-5%3 -t 9 --wrap 'echo began; sleep 500'")
  await ada.until(job, ({ tasks }) => tasks.running === 2)
  await empty()
  await ada.until(job, ({ tasks }) => tasks.running === 3)
  assert.match(await realState(job), 'PENDING JobArrayTaskLimit')
  await ada.run(`gridnode cancel '${job}[5]'`)
  await eventually(async () => (await ada.plain(`squeue -h -t R -j ${job} | wc -l`)) === '2')
  // A script that is being launched can miss SIGTERM, and KillWait is longer than this test waits.
  const outputs = `squeue -h -t R -j ${job} -o slurm-%i.out | xargs cat 2>&1; true`
  await eventually(async () => (await ada.plain(outputs)) === 'began\nbegan')
  await ada.run(`gridnode cancel ${job}`)
  await eventually(async () => (await ada.plain('squeue -h --me')) === '')
})

t('at another site, $0 is absolute, and an output file must be writable', async () => {
  await ada.enter('remote')
  ada.write('job.sh', '#!/bin/bash\nmkdir sub; cd sub; cp "$0" copy\n')
  const remote = 'GRIDNODE_BATCH_OPTIONS=--sites=remote sbatch -W'
  await ada.run(`${remote} job.sh`)
  assert.match(ada.read('sub/copy'), 'mkdir sub')
  assert.match((await ada.attempt(`${remote} -o /nosuch/out job.sh`)).err, 'permission denied')
})

t('resubmit passes the job to the scheduler again', async () => {
  await ada.enter('again')
  const job = await submit("--wrap 'echo $SLURM_JOB_ID >>log; test -e ok'")
  await ada.until(job, hasEnded)
  const again = await ada.run(`touch ok; gridnode resubmit --quiet --walltime 3m ${job}`)
  const { state, native, walltimeSeconds } = await ada.until(again, hasEnded)
  assert.equal([state, walltimeSeconds, ada.read('log')], ['done', 180, `${job}\n${native?.id}\n`])
})

t('[NATIVE-4] a job stays for a secret that it names, and a failure lists the others', async () => {
  await ada.enter('secrets')
  const empty = await fill(8)
  const withToken = (script: string) =>
    ada.run(`MY_TOKEN=x sbatch --parsable -t 2 --no-requeue --wrap '${script}'`)
  const [named, unnamed] = [await withToken('echo $MY_TOKEN'), await withToken('exit 1')]
  await ada.until(named, ({ native }) => native?.staysBecause?.includes('MY_TOKEN') === true)
  const output = `slurm-${unnamed}.out`
  await eventually(() => ada.exists(output) && ada.read(output).includes('not sent: MY_TOKEN'))
  await empty()
  await ada.until(named, hasEnded)
  assert.equal(ada.read(`slurm-${named}.out`), 'x\n')
})

t("[NATIVE-4] Slurm's own scancel ends a job that has left", async () => {
  await ada.enter('left')
  const empty = await fill(8)
  const job = await submit("-t 9 --wrap 'sleep 500'")
  await ada.until(job, ({ tasks }) => tasks.running === 1)
  assert.equal(await realState(job), 'PENDING JobHeldUser')
  await ada.plain(`scontrol release ${job}`)
  await eventually(async () => (await realState(job)) === 'PENDING BeginTime')
  const client = await submit(`-t 2 -d after:${job} --wrap true`)
  assert.equal((await ada.until(client, hasEnded)).state, 'done')
  assert.match(await ada.run(`gridnode job exec ${job} -- sh -c 'echo $GRIDNODE_SITE'`), 'embedded')
  await ada.plain(`scancel ${job}`)
  assert.equal((await ada.until(job, hasEnded)).state, 'cancelled')
  await empty()
})
