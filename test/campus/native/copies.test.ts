// Tests jobs that wait in their home's scheduler while Slurm and Grid Engine are both full of other
// users' jobs: each starts at the cluster that frees first.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from './native-site.ts'

type Cluster = 'slurm' | 'sge'

let campus: Campus
const t = suite('campus: copies of native jobs')
t.before(async (ctx) => {
  // A run of less than a second would otherwise be free.
  const sge = { set: { 'tariff.task': '"0.01 cr"' } }
  campus = await openCampus(ctx, { sites: { sge, slurm: {} }, set: inPlace })
})

const asBob = async (site: Cluster, script: string) =>
  (await campus.site(site).user('bob').run(script)).split('\n').filter(Boolean)
const free = (site: Cluster) => asBob(site, site === 'sge' ? 'qdel -u bob || :' : 'scancel -u bob')

async function fill(): Promise<void> {
  await Promise.all([free('sge'), free('slurm')])
  await asBob('sge', 'qsub -t 1-8 -o /dev/null -j y -b y sleep 900')
  await asBob('slurm', 'sbatch -N2 --exclusive -t 15 -o /dev/null --wrap "sleep 900"')
  await eventually(async () => (await asBob('sge', 'qstat -s p')).length === 0)
  await eventually(async () => (await asBob('slurm', 'squeue -h -u bob -t R')).length === 1)
  for (const { client } of campus.sites) {
    await eventually(async () =>
      (await client.get<{ coresFree: number }[]>('/v1/offers')).every((one) => one.coresFree === 0),
    )
  }
}

/** Waits until the scheduler has this many copies, and returns their IDs. */
async function copiesAt(site: Cluster, count: number): Promise<string[]> {
  const list =
    site === 'sge' ? `qstat -u '*' | awk 'NR > 2 { print $1, $4 }'` : `squeue -h -o '%A %u'`
  let ids: string[] = []
  await eventually(async () => {
    ids = await asBob(site, `sleep 1; ${list} | awk '$2 != "bob" && $2 != "ada" { print $1 }'`)
    return ids.length === count
  })
  return ids
}

async function slurmUser(directory: string): Promise<NativeUser> {
  const ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.enter(directory)
  return ada
}

const isSettled = (job: JobDetail): boolean => hasEnded(job) && job.held === '0'

const script = (body: string): string =>
  `#!/bin/sh\n#SBATCH -t 2 --requeue\necho "at $GRIDNODE_SITE" >>ran\n${body}\n`

t('[NATIVE-12] the home frees first, and its own commands end the copies of a job', async () => {
  await fill()
  const ada = await slurmUser('home')
  ada.write('job.sh', script('echo hello; exit 3'))
  const waiting = ada.attempt('sbatch -W -J waits job.sh')
  const job = (await eventually(() => ada.plain('squeue -h -n waits -o %A'))) as string
  const place = () => ada.plain(`scontrol show job ${job} | grep -oE '(Accrue|Eligible)Time=\\S+'`)
  const others = await ada.run('for n in 1 2 3; do sbatch --parsable job.sh; done')
  const [held, changed, cancelled] = others.split('\n')
  const before = await place()
  await copiesAt('sge', 4)
  await ada.plain(
    `scontrol hold ${held}; scontrol update job ${changed} TimeLimit=1; scancel ${cancelled}`,
  )
  await copiesAt('sge', 1)
  assert.match((await ada.status(changed!)).native!.staysBecause!, 'it was changed')
  assert.equal(await place(), before)
  await ada.plain(`scancel ${held} ${changed}; sbatch -d afternotok:${job} --wrap 'cp ran next'`)
  await free('slurm')
  assert.equal((await waiting).code, 3)
  await copiesAt('sge', 0)
  const { sites, spent, native } = await ada.until(job, hasEnded)
  assert.equal([sites, spent, native!.away], [['slurm.example'], '0', ''])
  await eventually(() => ada.exists('next'))
  assert.equal([ada.read('ran'), await ada.run(`gridnode logs ${job}`)], ['at \n', 'hello'])
  assert.equal(
    await ada.plain('cd ~/.local/state/gridnode; find . -path "*/open/*" -o -path "*/whole/*"'),
    '',
  )
})

t('[NATIVE-13] [NATIVE-14] the host frees first, and jobs see their current files', async () => {
  await fill()
  const edited = await slurmUser('edited')
  edited.write('job.sh', script('cat input >result'))
  edited.write('input', 'old\n')
  const busy = await slurmUser('busy')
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
  await free('sge')
  for (const job of [first, plain]) {
    const { state, sites, contracts } = await busy.until(job, isSettled)
    assert.equal([state, sites], ['done', ['sge.example']])
    assert.equal(contracts.filter(({ accepted }) => accepted !== '0').length, 1)
  }
  assert.equal(await snapshotOf(plain), snapshot)
  const { native } = await busy.until(reads, (one) => hasEnded(one) || one.native!.staysBecause)
  assert.match(native!.staysBecause!, 'may have used ~/busy/run1.log')
  await free('slurm')
  await eventually(async () => (await busy.plain('squeue -h -u ada')) === '')
  assert.equal([edited.read('result'), edited.read('ran')], ['new\n', 'at sge.example\n'])
  assert.equal(busy.read('result'), '1\n2\n')
})

t('[NATIVE-13] the last tasks of an array in Grid Engine start in Slurm', async () => {
  await fill()
  const ada = nativeUser(campus, 'sge', 'grid_engine')
  await ada.enter('array')
  ada.write('job.sh', '#!/bin/sh\n#$ -cwd -l h_rt=120\necho "$SGE_TASK_ID $GRIDNODE_SITE" >>ran\n')
  const job = (await ada.run('qsub -terse -t 1-2 job.sh')).split('.')[0]!
  const changed = await ada.run('qsub -terse job.sh')
  await copiesAt('slurm', 3)
  assert.equal(await ada.plain('qstat -s h'), '')
  await ada.plain(`qalter -l h_rt=100 ${changed}`)
  await free('slurm')
  await ada.until(changed, ({ native }) => native!.staysBecause)
  await ada.plain(`qdel ${changed}`)
  assert.equal((await ada.until(job, hasEnded)).state, 'done')
  await eventually(async () => (await ada.plain('qstat')) === '')
  assert.equal(await ada.plain('sort ran'), '1 slurm.example\n2 slurm.example')
  await copiesAt('slurm', 0)
})

t('[NATIVE-12] tasks keep their places while a host does not fill its free slots', async () => {
  await fill()
  const limit = "qconf -ssconf | sed 's/^maxujobs.*/maxujobs 1/' >conf; qconf -Msconf conf"
  await campus.site('sge').user('root').run(limit)
  await free('sge')
  const ada = await slurmUser('stalled')
  ada.write('job.sh', script('[ -z "$GRIDNODE_SITE" ] || sleep 500'))
  const job = await ada.run('sbatch --parsable -t 10 -a 1-5 job.sh')
  await ada.until(job, ({ native }) => native!.away !== '')
  await copiesAt('sge', 5)
  assert.equal(await ada.plain(`squeue -h -r -j ${job} -o %r | grep -c 'Held\\|Begin'`), '1')
  await free('slurm')
  await ada.until(job, ({ tasks }) => tasks.done === 4)
  assert.equal(await ada.plain("grep -cx 'at ' ran"), '4')
  await copiesAt('sge', 1)
  await ada.run(`scancel ${job}`)
})
