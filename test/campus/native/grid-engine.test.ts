// Tests jobs that gridnode's qsub passes to the real Grid Engine of their home: they run as their
// owner in the real directories, and leave for Slurm when the cluster is full.
// group: native-clusters

import { assert, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { inOneBatch } from './batches.ts'
import { atFullGridEngine, clustersCampus } from './campuses.ts'
import { hasEnded, workAt, type NativeUser } from './native-site.ts'

let campus: Campus
let owner: string
const t = suite('campus: jobs in the Grid Engine of their home')
const together = inOneBatch(t)
t.before(async (ctx) => {
  const shared = await clustersCampus()
  campus = shared
  owner = shared.newUser(ctx)
})

const submit = async (user: NativeUser, script: string, options: string) =>
  (await user.run(`echo '${script}' | qsub -terse -S /bin/sh ${options}`)).split('.')[0]!

together('[NATIVE-1] a job runs as its owner, in its directory or in the home', async () => {
  const user = await workAt({ campus, owner }, 'sge', 'plain')
  user.write('job.sh', '#!/bin/sh\necho "$(id -un) $JOB_ID $(pwd) $1$LD_PRELOAD"\nexit 3\n')
  const line = await user.run('qsub -cwd job.sh x')
  const [, job = ''] = /^Your job (\d+) \("job.sh"\) has been submitted$/.exec(line) ?? []
  const synced = await user.attempt('qsub -terse -V -sync y job.sh y')
  const other = String(Number.parseInt(synced.out))
  assert.equal([synced.code, synced.err], [3, `Job ${other} exited with exit code 3.\n`])
  for (const id of [job, other]) {
    const { state, taskRows, native } = await user.until(id, hasEnded)
    assert.equal([state, native?.id], ['failed', id])
    assert.equal([taskRows[0]?.exitCode, taskRows[0]?.inPlace], [3, true])
  }
  assert.match(user.read(`job.sh.o${job}`), `${owner} ${job} /users/${owner}/plain x\n`)
  assert.match(user.read(`../job.sh.o${other}`), `${owner} ${other} /users/${owner} y\n`)
})

together('[NATIVE-3] each task of an array has its outcome, also after qdel', async () => {
  const user = await workAt({ campus, owner }, 'sge', 'array')
  const script = 'case $SGE_TASK_ID in 4) exit 5;; 6|8) sleep 500;; esac'
  const job = await submit(user, script, '-cwd -h -t 2-8:2')
  const pending = await submit(user, 'true', '-cwd -h')
  await user.until(job, ({ tasksHeld }) => tasksHeld === 4)
  await user.run(`gridnode job release ${job}; gridnode cancel ${pending}`)
  await user.until(job, ({ tasks }) => tasks.running === 2 && tasks.done + tasks.failed === 2)
  await user.run(`qdel ${job}.6`)
  await user.plain(`qdel ${job}.8`)
  assert.equal(
    (await user.until(job, hasEnded)).taskRows.map(({ task, state }) => `${task} ${state}`),
    ['2 done', '4 failed', '6 cancelled', '8 cancelled'],
  )
  // It has not waited for a record that the accounting never gets.
  const { state, taskRows } = await user.until(pending, hasEnded)
  assert.equal([state, taskRows[0]?.detail ?? ''], ['cancelled', ''])
})

atFullGridEngine(
  t,
  '[NATIVE-4] [NATIVE-7] jobs leave a full cluster, and their dependents follow',
  async (home) => {
    const user = await workAt(home, 'sge', 'full')
    user.write('input', 'one\n')
    const options = '-cwd -l h_rt=120'
    const first = await submit(
      user,
      'echo $GRIDNODE_SITE $JOB_ID; cat input >a',
      `${options} -N first`,
    )
    const array = await submit(
      user,
      'cat a >b.$SGE_TASK_ID',
      `${options} -t 1-2 -hold_jid ${first}`,
    )
    const own = `echo 'cat b.1 b.2 >c' | qsub -terse -cwd -S /bin/sh -hold_jid ${array}`
    await user.plain(own)
    assert.equal((await user.endElsewhere(array)).sites, ['slurm.example'])
    assert.equal(user.read(`first.o${first}`), `slurm.example ${first}\n`)
    await home.empty()
    await user.waitFor('[ -z "$(qstat)" ]')
    assert.equal(user.read('c'), 'one\none\n')
  },
)

atFullGridEngine(
  t,
  '[NATIVE-7] qsub -sync has the exit code of a job that has left',
  async (home) => {
    const user = await workAt(home, 'sge', 'synced')
    const { code } = await user.attempt("echo 'exit 7' | qsub -sync y -r n -cwd -l h_rt=120")
    assert.equal(code, 7)
  },
)

t(
  "[PLATFORM-10] a job stays if it uses a variable of Grid Engine's starter method",
  async (ctx) => {
    const [root, user] = ['root', owner].map((name) => campus.site('sge').user(name))
    root!.write('/sw/starter', '#!/bin/sh\nexport NODE_DISK=/tmp\nexec "$@"\n')
    user!.write('starter/job.sh', '#!/bin/bash\ncd "$NODE_DISK"\n')
    const explain = () =>
      user!.run('gridnode explain job.sh 2>&1 | tr -s " \\n" " "', { cwd: 'starter' })
    assert.equal((await explain()).includes('it uses'), false)
    ctx.after(() => root!.run('qconf -mattr queue starter_method NONE main'))
    await root!.run('qconf -mattr queue starter_method /sw/starter main')
    assert.match(await explain(), 'it uses $NODE_DISK, which this cluster sets')
  },
)
