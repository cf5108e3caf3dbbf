// Tests jobs that wait in their home's scheduler while Slurm and Grid Engine are both full of other
// users' jobs: each starts at the cluster that frees first.
// group: native-clusters

import { assert, eventually, suite } from '../../harness.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { setTemporarily, type SharedCampus } from '../shared.ts'
import { shellWait } from './batches.ts'
import { clustersCampus } from './campuses.ts'
import { whileFull } from './full-home.ts'
import { hasEnded, isSettled, workAt } from './native-site.ts'

type Cluster = 'slurm' | 'sge'

let campus: SharedCampus
const t = suite('campus: copies of native jobs')
t.before(async (ctx) => {
  campus = await clustersCampus()
  // A run of less than a second would otherwise be free.
  await setTemporarily(ctx, campus.site('sge'), { 'tariff.task': '"0.01 cr"' })
  ctx.after(() => Promise.all(campus.sites.map(free)))
})

async function fillBoth(): Promise<SharedCampus> {
  await Promise.all(campus.sites.map(fill))
  for (const { client } of campus.sites) {
    await eventually(async () =>
      (await client.get<{ coresFree: number }[]>('/v1/offers')).every((one) => one.coresFree === 0),
    )
  }
  return campus
}

const beforeSlurmFrees = whileFull(fillBoth, 'slurm')

/** Waits until the scheduler has this many jobs of the job accounts. */
function copiesAt(site: Cluster, count: number): Promise<string> {
  const list = site === 'sge' ? "qstat -u '*'" : 'squeue -h -o %u'
  return campus
    .site(site)
    .user('bob')
    .run(shellWait(`[ $(${list} | grep -c gridjob) = ${count} ]`))
}

const script = (body: string): string =>
  `#!/bin/sh\n#SBATCH -t 2 --requeue\necho "at $GRIDNODE_SITE" >>ran\n${body}\n`

beforeSlurmFrees(
  t,
  '[NATIVE-12] the home frees first, and its own commands end the copies of a job',
  async (home) => {
    const user = await workAt(home, 'slurm', 'home')
    user.write('job.sh', script('echo hello; exit 3'))
    const waiting = user.attempt('sbatch -W -J waits job.sh')
    const job = (await eventually(() => user.plain('squeue -h -n waits -o %A'))) as string
    const place = () =>
      user.plain(`scontrol show job ${job} | grep -oE '(Accrue|Eligible)Time=\\S+'`)
    const others = await user.run('for n in 1 2 3; do sbatch --parsable job.sh; done')
    const [held, changed, cancelled] = others.split('\n')
    const before = await place()
    await copiesAt('sge', 4)
    await user.plain(
      `scontrol hold ${held}; scontrol update job ${changed} TimeLimit=1; scancel ${cancelled}`,
    )
    await copiesAt('sge', 1)
    assert.match((await user.status(changed!)).native!.staysBecause!, 'it was changed')
    assert.equal(await place(), before)
    await user.plain(`scancel ${held} ${changed}; sbatch -d afternotok:${job} --wrap 'cp ran next'`)
    await home.empty()
    assert.equal((await waiting).code, 3)
    await copiesAt('sge', 0)
    const { sites, spent, native } = await user.until(job, hasEnded)
    assert.equal([sites, spent, native!.away], [['slurm.example'], '0', ''])
    await eventually(() => user.exists('next'))
    assert.equal([user.read('ran'), await user.run(`gridnode logs ${job}`)], ['at \n', 'hello'])
    assert.equal(
      await user.plain('cd ~/.local/state/gridnode; find . -path "*/open/*" -o -path "*/whole/*"'),
      '',
    )
  },
)

t('[NATIVE-13] [NATIVE-14] the host frees first, and jobs see their current files', async (ctx) => {
  const home = { campus: await fillBoth(), owner: campus.newUser(ctx) }
  const edited = await workAt(home, 'slurm', 'edited')
  edited.write('job.sh', script('cat input >result'))
  edited.write('input', 'old\n')
  const busy = await workAt(home, 'slurm', 'busy')
  busy.write('plain.sh', script('true'))
  busy.write('reads.sh', script('cat "$(echo gol.1nur | rev)" >result'))
  const first = await edited.run('sbatch --parsable job.sh')
  const plain = await busy.run('sbatch --parsable plain.sh')
  const reads = await busy.run('sbatch --parsable reads.sh')
  await busy.plain('echo 1 >run1.log')
  await copiesAt('sge', 3)
  const snapshotOf = async (job: string) => (await busy.status(job)).native!.idAtHosts
  const snapshot = await snapshotOf(plain)
  await busy.plain('echo 2 >>run1.log; touch run2.log slurm-999.out')
  edited.write('input', 'new\n')
  await free(campus.site('sge'))
  for (const job of [first, plain]) {
    const { state, sites, contracts } = await busy.until(job, isSettled)
    assert.equal([state, sites], ['done', ['sge.example']])
    assert.equal(contracts.filter(({ accepted }) => accepted !== '0').length, 1)
  }
  assert.equal(await snapshotOf(plain), snapshot)
  const { native } = await busy.until(reads, (one) => hasEnded(one) || one.native!.staysBecause)
  assert.match(
    native!.staysBecause!,
    'did not see the change that another job or program made to run1.log',
  )
  await free(campus.site('slurm'))
  await eventually(async () => (await busy.plain('squeue -h --me')) === '')
  assert.equal([edited.read('result'), edited.read('ran')], ['new\n', 'at sge.example\n'])
  assert.equal(busy.read('result'), '1\n2\n')
})

beforeSlurmFrees(
  t,
  '[NATIVE-13] the tasks of an array in Grid Engine start in Slurm',
  async (home) => {
    const user = await workAt(home, 'sge', 'array')
    user.write(
      'job.sh',
      '#!/bin/sh\n#$ -cwd -l h_rt=120\necho "$SGE_TASK_ID $GRIDNODE_SITE" >>ran\n',
    )
    const job = (await user.run('qsub -terse -t 1-2 job.sh')).split('.')[0]!
    const changed = await user.run('qsub -terse job.sh')
    await copiesAt('slurm', 2)
    assert.equal(await user.plain('qstat -s h'), '')
    await user.plain(`qalter -l h_rt=100 ${changed}`)
    await home.empty()
    await user.until(changed, ({ native }) => native!.staysBecause)
    await user.plain(`qdel ${changed}`)
    assert.equal((await user.until(job, hasEnded)).state, 'done')
    await eventually(async () => (await user.plain('qstat')) === '')
    assert.equal(await user.plain('sort ran'), '1 slurm.example\n2 slurm.example')
    await copiesAt('slurm', 0)
  },
)

t('[NATIVE-12] tasks keep their places while a host does not fill its free slots', async (ctx) => {
  const home = { campus: await fillBoth(), owner: campus.newUser(ctx) }
  const limit = (jobs: number) =>
    campus
      .site('sge')
      .user('root')
      .run(`qconf -ssconf | sed 's/^maxujobs.*/maxujobs ${jobs}/' >conf; qconf -Msconf conf`)
  ctx.after(() => limit(0))
  await limit(1)
  await free(campus.site('sge'))
  const user = await workAt(home, 'slurm', 'stalled')
  user.write('job.sh', script('[ -z "$GRIDNODE_SITE" ] || sleep 500'))
  const job = await user.run('sbatch --parsable -t 10 -a 1-5 job.sh')
  await user.until(job, ({ native }) => native!.away !== '')
  await copiesAt('sge', 5)
  assert.equal(await user.plain(`squeue -h -r -j ${job} -o %r | grep -c 'Held\\|Begin'`), '1')
  await free(campus.site('slurm'))
  await user.until(job, ({ tasks }) => tasks.done === 4)
  assert.equal(await user.plain("grep -cx 'at ' ran"), '4')
  await copiesAt('sge', 1)
  await user.run(`scancel ${job}`)
})
