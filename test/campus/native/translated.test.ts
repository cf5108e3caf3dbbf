// Tests scripts of another dialect than their home's: #PBS in Slurm, and #SBATCH in Grid Engine.
// group: native-clusters

import { assert, eventually, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { endWork } from '../shared.ts'
import { inOneBatch } from './batches.ts'
import { clustersCampus } from './campuses.ts'
import { hasEnded, nativeUser } from './native-site.ts'

let campus: Campus
const t = suite('campus: translated jobs in the scheduler of their home')
const together = inOneBatch(t)
t.before(async (ctx) => {
  campus = await clustersCampus()
  for (const site of campus.sites) ctx.after(() => endWork(site, 'ada'))
})

const numberIn = (text: string) => /\d+/.exec(text)![0]

together(
  '[NATIVE-11] a PBS array runs in place in Slurm, and a dependent job follows',
  async () => {
    const ada = nativeUser(campus, 'slurm', 'posix')
    await ada.enter('pbs')
    ada.write(
      'job.sh',
      `#!/bin/bash
#PBS -N 1st -l select=1:ncpus=2:mem=100mb -l walltime=2:00 -J 2-6:2 -v GIVEN -m ae
cd $PBS_O_WORKDIR
module load seqtool/2.1
echo "$(id -un) $PBS_JOBID $NCPUS $(wc -l <$PBS_NODEFILE) $GIVEN \${OTHER-unset} \${SLURM_JOB_ID-unset}"
command -v seqtool >/dev/null || echo 'no module'
echo error >&2
until [ -e go ]; do sleep 0.2; done
echo $PBS_ARRAY_INDEX >>done
`,
    )
    const printed = await ada.run("GIVEN='a b' OTHER=x qsub job.sh")
    const job = numberIn(printed)
    assert.equal(printed, `${job}[].slurm.example`)
    const after = (kind: string, script: string) =>
      ada.run(`echo '${script}' | qsub -W depend=${kind}:${printed}`).then(numberIn)
    const [next, never] = [
      await after('afterok', 'sort done; exit 3'),
      await after('afternotok', ':'),
    ]
    assert.equal(await ada.plain(`squeue -h -j ${job} -o '%u %j %C' | sort -u`), 'ada job1st 2')
    assert.match(await ada.run('qstat'), new RegExp(`^${job}\\[\\].* 1st +ada`, 'm'))
    await ada.run('touch go')
    const { state, native, taskRows } = await ada.until(job, hasEnded)
    assert.equal([state, native?.id, native?.isTranslated], ['done', job, true])
    assert.equal(
      taskRows.map(({ task, inPlace: isInPlace }) => isInPlace && task),
      [2, 4, 6],
    )
    assert.equal(ada.read(`1st.o${job}.4`), `ada ${job}[4] 2 1 a b unset unset\n`)
    assert.equal(ada.read(`1st.e${job}.4`), 'error\n')
    assert.equal((await ada.until(next, hasEnded)).taskRows[0]?.exitCode, 3)
    assert.equal(await ada.run(`gridnode logs ${next}`), '2\n4\n6')
    assert.equal((await ada.until(never, hasEnded)).state, 'cancelled')

    const slow = numberIn(await ada.run(`echo 'touch began; sleep 500' | qsub`))
    await eventually(() => ada.exists('began'))
    await ada.run(`qdel ${slow}`)
    assert.equal((await ada.until(slow, hasEnded)).state, 'cancelled')
  },
)

together('[NATIVE-11] a Slurm script runs in place in Grid Engine, or else in a copy', async () => {
  const ada = nativeUser(campus, 'sge', 'slurm')
  await ada.enter('slurm')
  ada.write(
    'job.sh',
    `#!/bin/bash
#SBATCH -n 2 -t 2 --mem 100 -o logs/%x-%j.out
#$ -l no_such_complex
echo "$(id -un) $SLURM_JOB_ID $SLURM_SUBMIT_DIR $PWD $1 $OTHER \${JOB_ID-unset}"
own; srun --mpi=none sh -c 'echo $SLURM_PROCID' | sort
exit 99
`,
  )
  const line = `own() { echo own; }; export -f own; OTHER=x sbatch -W job.sh "it's"`
  const { code, out } = await ada.attempt(line)
  const job = numberIn(out)
  assert.equal([code, out], [1, `Submitted batch job ${job}\n`])
  assert.equal(
    ada.read(`logs/job.sh-${job}.out`),
    `ada ${job} /users/ada/slurm /users/ada/slurm it's x unset\nown\n0\n1\n` +
      'gridnode: exit code 99 is reported as 1, because Grid Engine reserves it\n',
  )
  assert.equal((await ada.status(job)).native?.isTranslated, true)
  // Grid Engine has no afterok, so the second job runs in a copy, with the files of the first.
  const parent = await ada.run("sbatch --parsable -H --wrap 'echo 1 >a'")
  const child = await ada.run(`sbatch --parsable -d afterok:${parent} --wrap 'cat a a >b'`)
  await ada.run(`scontrol release ${parent}`)
  const { state, native } = await ada.until(child, hasEnded)
  assert.equal([state, native], ['done', undefined])
  await eventually(() => ada.exists('b'))
  assert.equal(ada.read('b'), '1\n1\n')
})

together('[NATIVE-11] Grid Engine runs a Slurm array from 0, after its begin time', async () => {
  const ada = nativeUser(campus, 'sge', 'slurm')
  await ada.enter('array')
  const script = 'echo $(id -un) $SLURM_ARRAY_JOB_ID $SLURM_ARRAY_TASK_ID $SLURM_JOB_ID'
  // An idle Grid Engine can notice a begin time so late that the tasks may leave [NATIVE-4].
  ada.write('job.sh', `#!/bin/sh\n#GRID --sites home\n${script}\n`)
  const submitted = Date.now()
  const job = await ada.run('sbatch --parsable -H -a 0-2 --begin now+20 job.sh')
  await ada.run(`scancel ${job}_1`)
  await ada.until(job, ({ tasks, tasksHeld }) => tasksHeld === 2 && tasks.cancelled === 1)
  const listed = await nativeUser(campus, 'sge', 'grid_engine').run('qstat -g d')
  assert.equal(listed.match(new RegExp(`(?<=^ *${job} .* )\\d+(?= *$)`, 'gm')), ['0', '2'])
  await ada.run(`scontrol release ${job}`)
  const { taskRows, firstTaskNumber } = await ada.until(job, hasEnded)
  assert.equal(
    taskRows.map(({ task, state }) => `${task} ${state}`),
    ['0 done', '1 cancelled', '2 done'],
  )
  assert.ok(taskRows[0]!.startedEpochMs! >= submitted + 19_000)
  assert.equal(ada.read(`slurm-${job}_2.out`), `ada ${job} 2 ${firstTaskNumber! + 2}\n`)
})

t('[NATIVE-11] a PBS job runs in place on two Slurm nodes, after its begin time', async () => {
  const ada = nativeUser(campus, 'slurm', 'posix')
  await ada.enter('wide')
  ada.write(
    'job.sh',
    `#!/bin/bash
#PBS -N wide -l select=2:ncpus=2:mpiprocs=2:mem=100mb -l walltime=2:00
echo $(cat $PBS_NODEFILE)
srun sh -c 'echo $(hostname) $(id -un) $PBS_JOBID $PWD' | sort
`,
  )
  const submitted = Date.now()
  const job = numberIn(await ada.run(`qsub -a $(date -d '10 sec' +%Y%m%d%H%M.%S) job.sh`))
  const { native, taskRows } = await ada.until(job, hasEnded)
  assert.equal(native?.id, job)
  assert.ok(taskRows[0]!.startedEpochMs! >= submitted + 9_000)
  const step = `ada ${job} /home/ada/wide`
  assert.equal(ada.read(`wide.o${job}`), `n1 n1 n2 n2\nn1 ${step}\nn2 ${step}\n`)
})

t('[NATIVE-11] [NATIVE-4] a translated job leaves a full cluster', async (ctx) => {
  const ada = nativeUser(campus, 'slurm', 'posix')
  await ada.enter('full')
  ctx.after(() => free(campus.site('slurm')))
  await fill(campus.site('slurm'))
  const script = 'echo $GRIDNODE_SITE $PBS_JOBID'
  const job = numberIn(await ada.run(`echo '${script}' | qsub -W block=true -l walltime=2:00`))
  assert.equal(ada.read(`STDIN.o${job}`), `sge.example ${job}\n`)
  assert.equal((await ada.status(job)).native?.away, '0')
})
