// Rewrites the ordinary jobs, which are written for Slurm, as the tutorials of PBS and LSF centers
// write them. It shares no code with gridnode's translation, which these jobs test.

import { assert } from '../../../harness.ts'

interface Request {
  readonly name: string
  readonly ranks: number
  readonly cores: number
  readonly array: readonly [first: number, last: number] | undefined
}

type Idiom = readonly [slurm: string | RegExp, pbs: string, lsf: string]

/** Applied in this order, to scripts, programs and the commands that submit them. */
const idioms: readonly Idiom[] = [
  [/sbatch --parsable (\w+\.sh)/g, 'qsub $1', "bsub <$1 | cut -d '<' -f 2 | cut -d '>' -f 1"],
  [/sbatch -d afterok:(\$\w+) /g, 'qsub -W depend=afterok:$1 ', 'bsub -w "done($1)" <'],
  // Neither passes arguments to a script.
  [/sbatch job.sh (\$\w+)/g, 'qsub -v VALUE=$1 job.sh', 'VALUE=$1 bsub <job.sh'],
  ['"$1"', '"$VALUE"', '"$VALUE"'],
  [/(module load \S+); sbatch /g, '$1; qsub -V ', '$1; bsub <'],
  // PBS starts a login shell, and Debian's profile resets the PATH of `qsub -V`.
  ['set -e\nbwa', 'PATH=$PBS_O_PATH\n$&', '$&'],
  ['sbatch job.sh', 'qsub job.sh', 'bsub <job.sh'],
  [
    /"--job-name=child".*"/g,
    '"-N", "child", "-l", "walltime=00:05:00", "-j", "oe", "-o", "/dev/null"',
    '"-J", "child", "-W", "5", "-o", "/dev/null"',
  ],
  [
    '"sbatch", *options, "--wrap", f"',
    '"qsub", *options, "--", "/bin/sh", "-c", f"cd $PBS_O_WORKDIR; ',
    '"bsub", *options, f"',
  ],
  [
    /srun (--mpi=pmi2 )?.\/sum/g,
    '~/opt/mpich/bin/mpiexec -n $(wc -l <$PBS_NODEFILE) ./sum',
    '~/opt/mpich/bin/mpiexec -n $(echo $LSB_HOSTS | wc -w) ./sum',
  ],
  // volclava has no blaunch.
  [
    /srun sh -c .*/g,
    'for n in 0 1; do pbsdsh -n $n -- /bin/sh -c "echo task $n of 2 >$PWD/task$n.txt"; done',
    'n=0\nfor host in $LSB_HOSTS; do echo "task $n of 2" >task$n.txt & n=$((n + 1)); done\nwait',
  ],
  [/# \$0 is Slurm's.*\nscript=.*/g, 'script=$PBS_O_WORKDIR/job.sh', 'script=$LS_SUBCWD/job.sh'],
  [
    /^cp .*"\$SCRATCH_DIR"/gm,
    'SCRATCH_DIR=$TMPDIR\n$&',
    'SCRATCH_DIR=/tmp/$USER.$LSB_JOBID\nmkdir "$SCRATCH_DIR"\n$&',
  ],
  // The indices of LSF start at 1.
  ['["SLURM_ARRAY_TASK_ID"])', '["PBS_ARRAY_INDEX"])', '["LSB_JOBINDEX"]) - 1'],
  ['SLURM_ARRAY_TASK_ID', 'PBS_ARRAY_INDEX', 'LSB_JOBINDEX'],
  // volclava has no LSB_DJOB_NUMPROC.
  ['$SLURM_CPUS_PER_TASK', '$NCPUS', '$(echo $LSB_HOSTS | wc -w)'],
  [
    'int(os.environ["SLURM_CPUS_PER_TASK"])',
    'int(os.environ["NCPUS"])',
    'len(os.environ["LSB_HOSTS"].split())',
  ],
  ['SLURM_JOB_ID', 'PBS_JOBID', 'LSB_JOBID'],
  ['SLURM_SUBMIT_DIR', 'PBS_O_WORKDIR', 'LS_SUBCWD'],
]

export function pbsForm(text: string): string {
  return rewrite(text, 1, ({ name, ranks, cores, array }) => [
    `#PBS -N ${name}`,
    '#PBS -A chem',
    `#PBS -l select=1:ncpus=${cores}${ranks > 1 ? `:mpiprocs=${ranks}` : ''}:mem=500mb`,
    '#PBS -l walltime=00:10:00',
    array ? `#PBS -J ${array.join('-')}` : '#PBS -j oe',
    '',
    'cd $PBS_O_WORKDIR',
  ])
}

export function lsfForm(text: string): string {
  return rewrite(text, 2, ({ name, cores, array }) => [
    `#BSUB -J ${array ? `"${name}[1-${array[1] - array[0] + 1}]"` : name}`,
    '#BSUB -P chem',
    `#BSUB -n ${cores}`,
    '#BSUB -R "span[hosts=1] rusage[mem=500]"',
    '#BSUB -W 00:10',
    `#BSUB -o ${name}-%J${array ? '_%I' : ''}.out`,
    `#BSUB -e ${name}-%J${array ? '_%I' : ''}.err`,
  ])
}

function rewrite(text: string, column: 1 | 2, header: (request: Request) => string[]): string {
  const result = idioms
    .reduce((partial, idiom) => partial.replaceAll(idiom[0], idiom[column]), text)
    .replace(/(^#SBATCH .*\n)+/m, (lines) => `${header(requestOf(lines)).join('\n')}\n`)
  assert.ok(!/slurm|sbatch|srun|scontrol/i.test(result), `an idiom is missing for:\n${result}`)
  return result
}

/** These centers have one node, which gets all ranks. */
function requestOf(directives: string): Request {
  const option = (name: string) => new RegExp(`--${name}=(.*)`).exec(directives)?.[1]
  const count = (name: string): number => Number(option(name) ?? 1)
  const ranks = Math.max(count('ntasks'), count('nodes') * count('ntasks-per-node'))
  const range = option('array')?.split('-').map(Number)
  return {
    name: option('job-name')!,
    ranks,
    cores: ranks * count('cpus-per-task'),
    array: range && [range[0]!, range[1]!],
  }
}
