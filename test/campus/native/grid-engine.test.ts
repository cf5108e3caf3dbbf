// Tests jobs that gridnode's qsub passes to the real Grid Engine of their home: they run as their
// owner in the real directories, and leave for the embedded site when the cluster is full.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from './native-site.ts'

let campus: Campus
let ada: NativeUser
const t = suite('campus: jobs in the Grid Engine of their home')
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { sge: {}, embedded: {} }, set: inPlace })
  ada = nativeUser(campus, 'sge', 'grid_engine')
})

const submit = async (script: string, options: string) =>
  (await ada.run(`echo '${script}' | qsub -terse -S /bin/sh ${options}`)).split('.')[0]!

t('[NATIVE-1] a job runs as its owner, in its directory or in the home', async () => {
  await ada.enter('plain')
  ada.write('job.sh', '#!/bin/sh\necho "$(id -un) $JOB_ID $(pwd) $1$LD_PRELOAD"\nexit 3\n')
  const line = await ada.run('qsub -cwd job.sh x')
  const [, job = ''] = /^Your job (\d+) \("job.sh"\) has been submitted$/.exec(line) ?? []
  const synced = await ada.attempt('qsub -terse -V -sync y job.sh y')
  const other = String(Number.parseInt(synced.out))
  assert.equal([synced.code, synced.err], [3, `Job ${other} exited with exit code 3.\n`])
  for (const id of [job, other]) {
    const { state, taskRows, native } = await ada.until(id, hasEnded)
    assert.equal([state, native?.id], ['failed', id])
    assert.equal([taskRows[0]?.exitCode, taskRows[0]?.inPlace], [3, true])
  }
  assert.match(ada.read(`job.sh.o${job}`), `ada ${job} /users/ada/plain x\n`)
  assert.match(ada.read(`../job.sh.o${other}`), `ada ${other} /users/ada y\n`)
})

t('[NATIVE-3] each task of an array has its outcome, also after qdel', async () => {
  await ada.enter('array')
  const script = 'case $SGE_TASK_ID in 4) exit 5;; 6|8) sleep 500;; esac'
  const job = await submit(script, '-cwd -h -t 2-8:2')
  const pending = await submit('true', '-cwd -h')
  await ada.until(job, ({ tasksHeld }) => tasksHeld === 4)
  await ada.run(`gridnode job release ${job}; gridnode cancel ${pending}`)
  await ada.until(job, ({ tasks }) => tasks.running === 2 && tasks.done + tasks.failed === 2)
  await ada.run(`qdel ${job}.6`)
  await ada.plain(`qdel ${job}.8`)
  assert.equal(
    (await ada.until(job, hasEnded)).taskRows.map(({ task, state }) => `${task} ${state}`),
    ['2 done', '4 failed', '6 cancelled', '8 cancelled'],
  )
  // It has not waited for a record that the accounting never gets.
  const { state, taskRows } = await ada.until(pending, hasEnded)
  assert.equal([state, taskRows[0]?.detail ?? ''], ['cancelled', ''])
})

t('[NATIVE-4] [NATIVE-7] jobs leave a full cluster, and their dependents follow', async () => {
  await ada.enter('full')
  const bob = campus.site('sge').user('bob')
  await bob.run('qsub -t 1-8 -o /dev/null -j y -b y sleep 900')
  await eventually(async () => (await bob.run('qstat -s r | grep -c bob || :')).trim() === '8')
  ada.write('input', 'one\n')
  const options = '-cwd -l h_rt=120'
  const first = await submit('echo $GRIDNODE_SITE $JOB_ID; cat input >a', `${options} -N first`)
  const array = await submit('cat a >b.$SGE_TASK_ID', `${options} -t 1-2 -hold_jid ${first}`)
  const own = `echo 'cat b.1 b.2 >c' | qsub -terse -cwd -S /bin/sh -hold_jid ${array}`
  await ada.plain(own)
  assert.equal((await ada.until(array, hasEnded)).sites, ['embedded.example'])
  assert.equal(ada.read(`first.o${first}`), `embedded.example ${first}\n`)
  assert.equal((await ada.attempt(`echo 'exit 7' | qsub -sync y -r n ${options}`)).code, 7)
  await bob.run('qdel -u bob')
  await eventually(async () => (await ada.plain('qstat')) === '')
  assert.equal(ada.read('c'), 'one\none\n')
})
