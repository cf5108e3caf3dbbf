// Tests that a job's place at home does not depend on its transfer, and that a task counts only with
// its current files and at a site where it works.
// group: native-clusters

import { assert, eventually, suite } from '../../harness.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { setTemporarily } from '../shared.ts'
import { clustersCampus } from './campuses.ts'
import { whileFull } from './full-home.ts'
import { hasEnded, nativeUser, workAt, type NativeUser } from './native-site.ts'

const t = suite('campus: transfers of native jobs')
const atFullHome = whileFull(clustersCampus, 'slurm')

const script = (body: string): string => `#!/bin/sh\n#SBATCH -t 2 --requeue\n${body}\n`
const submit = (user: NativeUser, words: string) => user.run(`sbatch --parsable ${words}`)

t('[NATIVE-12] the home starts a job whose inputs are still on a slow line', async (ctx) => {
  const campus = await clustersCampus()
  const [home, host] = [campus.site('slurm'), campus.site('sge')]
  await setTemporarily(ctx, home, { 'network.bandwidth': '"1MiB"' })
  const user = await workAt({ campus, owner: campus.newUser(ctx) }, 'slurm', 'slow')
  const shown = (job: string, fields: string) =>
    user.plain(`SLURM_TIME_FORMAT=%s scontrol show job ${job} | grep -oP '\\b(${fields})=\\K\\S+'`)
  const probeId = async () =>
    Number(await host.user('bob').run('id=$(qsub -terse -h -b y true); qdel $id >&2; echo $id'))
  ctx.after(() => free(home))
  await fill(home)
  user.write('job.sh', script('echo "at $GRIDNODE_SITE" >ran; wc -c in.bin'))
  await user.plain('head -c 300M /dev/urandom >in.bin')
  const job = await submit(user, 'job.sh')
  await user.until(job, ({ note }) => note.includes('sge.example'))
  const lastId = await probeId()
  assert.notMatch(await host.user('bob').run("qstat -u '*'"), /gridjob/)
  const age = await shown(job, 'AccrueTime')
  assert.match(await shown(job, 'Reason'), /^(Priority|Resources)$/)
  // Its twin shows when Slurm gets to a job that gridnode has never touched.
  const twin = await user.plain("sbatch --parsable -t 2 --wrap 'true'")
  await free(home)
  await user.until(job, hasEnded)
  await eventually(async () => (await shown(twin, 'JobState')) === 'COMPLETED')
  assert.ok(Number(await shown(job, 'StartTime')) <= Number(await shown(twin, 'StartTime')))
  assert.equal([user.read('ran'), await shown(job, 'AccrueTime')], ['at \n', age])
  await user.until(job, ({ held }) => held === '0')
  // The host never had the inputs, so it submitted nothing.
  assert.equal(await probeId(), lastId + 1)
  await user.plain('rm in.bin')
})

atFullHome(
  t,
  '[NATIVE-12] a large job is not packed in vain, and delays no other job',
  async ({ ctx, campus }) => {
    const owner = campus.newUser(ctx)
    const user = nativeUser(campus, 'slurm', 'slurm', owner)
    const isPacking = async () => (await user.plain('pgrep -u $USER -x tar || :')) !== ''
    const large = async (name: string, size: string): Promise<string> => {
      await user.enter(name)
      // No tree can have this name, so tar reads the file, and can be stopped.
      await user.plain(`mkdir ~/${name}.h5; truncate -s ${size} ~/${name}.h5/'a\\b'`)
      user.write(
        'job.sh',
        script(`#GRID --share /home/${owner}/${name}.h5,readonly\nls ~/${name}.h5`),
      )
      return submit(user, 'job.sh')
    }
    const refused = await large('refused', '50G')
    const { native } = await user.until(refused, (job) =>
      job.native!.staysBecause?.includes('spool'),
    )
    assert.equal([native!.idAtHosts, await isPacking()], [undefined, false])

    const packed = await large('packed', '15G')
    const tar = (await user.waitFor('pgrep -u $USER -x tar')).trim()
    await user.plain(`kill -STOP ${tar}`)
    await user.enter('small')
    const small = await submit(user, "-t 2 --wrap 'echo $GRIDNODE_SITE >ran'")
    assert.equal((await user.endElsewhere(small)).sites, ['sge.example'])
    await user.plain(`scancel ${packed} ${refused}`)
    await user.until(packed, hasEnded)
    await user.plain(`kill -CONT ${tar}`)
    await eventually(async () => !(await isPacking()))
    assert.equal((await user.status(packed)).native!.idAtHosts, undefined)
  },
)

atFullHome(
  t,
  '[NATIVE-14] the pending tasks of an array do not run an outdated program',
  async (home) => {
    const user = await workAt(home, 'slurm', 'edited')
    user.write('fit.sh', 'echo old\n')
    user.write(
      'job.sh',
      script(
        'sh fit.sh; until [ -e go$SLURM_ARRAY_TASK_ID ] || [ -z "$GRIDNODE_SITE" ]; do sleep 1; done',
      ),
    )
    const job = await submit(user, '-a 1-4 -c 3 -t 10 job.sh')
    await user.until(job, ({ tasks }) => tasks.running === 2)
    user.write('fit.sh', 'echo new\n')
    const { taskRows } = await user.status(job)
    const started = taskRows.filter(({ state }) => state === 'running').map(({ task }) => task)
    for (const task of started)
      await user.run(`gridnode job exec '${job}[${task}]' -- touch go${task} || [ $? = 137 ]`)
    const { native } = await user.until(job, (one) => one.native!.staysBecause)
    assert.match(native!.staysBecause!, 'fit.sh has changed')
    await home.empty()
    await eventually(async () => (await user.plain('squeue -h --me')) === '')
    assert.equal(await user.plain('sort slurm-*.out | xargs'), 'new new old old')
  },
)

atFullHome(t, '[NATIVE-6] a job that fails at once at the host runs at home', async (home) => {
  const user = await workAt(home, 'slurm', 'early')
  user.write('job.sh', script('echo run >>log; [ -z "$GRIDNODE_SITE" ] || exit 127; echo done'))
  const job = await submit(user, 'job.sh')
  const { native } = await user.until(job, (one) => one.native!.staysBecause)
  assert.match(native!.staysBecause!, 'it failed at sge.example: exit code 127')
  await home.empty()
  assert.equal((await user.until(job, hasEnded)).state, 'done')
  assert.equal([user.read('log'), user.read(`slurm-${job}.out`)], ['run\n', 'done\n'])
})
