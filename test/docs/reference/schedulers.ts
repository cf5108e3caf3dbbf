// Per-scheduler text for docs/reference/scripts.md that the script parsers cannot provide, and
// typical directives: an example of every option whose value matters.

import type { Flavor } from '../../../cli/compat/batch/version-help.ts'
import { lsfOptions } from '../../../protocol/scripts/lsf/script.ts'
import { gridEngineArgCounts } from '../../../protocol/scripts/grid-engine/script.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { pbsLetters } from '../../../protocol/scripts/pbs/script.ts'
import { sbatchOptionNames } from '../../../protocol/scripts/slurm/options.ts'

export interface Scheduler {
  readonly title: string
  readonly prefix: string
  readonly flavor: Flavor
  /** All options of the scheduler. */
  readonly options: readonly string[]
  /** How its directives are parsed, and their precedence. */
  readonly reads: string
  readonly patterns: string
  readonly launcher?: string
  readonly examples: readonly string[]
}

const letters = (all: string): string[] => all.replaceAll(':', '').split('').map((one) => `-${one}`)
const dashed = (names: Iterable<string>): string[] => [...names].map((name) => `-${name}`)

const aprun = '`aprun` starts `-n` processes, or with `-B` one for each slot of the job; `-N`, ' +
  '`-d` and `-e` are supported. It sets `ALPS_APP_PE`.'

const bothPbs = [
  '-N count', '-l walltime=2:00:00', '-l nodes=2:ppn=4', '-l ncpus=4', '-l mem=4gb',
  '-l nodes=1:ppn=4,pmem=1gb', '-l vmem=4gb', '-l ngpus=1', '-l mppwidth=8', '-l wd', '-q long',
  '-A physics', '-W depend=afterok:1042', '-a 12011600', '-p 100', '-r n', '-o out.txt',
  '-e err.txt', '-j oe', '-S /bin/bash', '-v STEP=2,LANG', '-W block=true', '-W umask=077',
  '-W group_list=staff', '-W sandbox=PRIVATE', '-l cput=1:00:00', '-l nice=5', '-l file=1gb',
  '-l qos=high', '-l filesystems=home', '-l storage=scratch', '-l arch=linux', '-W x=PARTITION:a',
  '-W stagein=in.txt@files:in.txt', '-W stageout=out.txt@files:out.txt',
]

export const schedulers: Readonly<Record<Dialect, Scheduler>> = {
  slurm: {
    title: 'Slurm', prefix: '#SBATCH', flavor: 'slurm',
    options: sbatchOptionNames.map((name) => `--${name}`),
    reads: 'Parsed as in Slurm 22.05: a directive starts in the first column, and parsing ' +
      'stops at the first command. An unquoted `#` starts a comment. The script must start with ' +
      '`#!` and must not contain DOS line breaks. The last occurrence of an option takes ' +
      'precedence. Account names are converted to lower case, and the walltime is rounded up to ' +
      'whole minutes. `hetjob` separates the components of a heterogeneous job.',
    patterns: '`%j` `%A` `%a` `%x` `%u` `%N` `%n` `%%`, with an optional width as in `%4a`. ' +
      'At another site, `%N` is the name of that site. In an array, `%j` is the number of the task, and `%A` that of the job',
    launcher: '`srun` starts one process per task of the job, or the number given by `-n`, ' +
      'each with its own `SLURM_PROCID`. `-o`, `-e`, `-c`, `-D`, `--gpus-per-task`, ' +
      '`--multi-prog` and `--mpi=none` (which disables `mpiexec`) are supported.',
    examples: [
      '--job-name=count', '--array=0-15%4', '--time=2:00:00', '--ntasks=8',
      '--nodes=2 --ntasks-per-node=4', '--nodes=2 --tasks-per-node=4', '--cpus-per-task=4',
      '--extra-node-info=2:4', '--sockets-per-node=2 --cores-per-socket=4', '--mincpus=4',
      '--tres-per-task=cpu=4', '--mem=4G', '--mem=0', '--ntasks=4 --mem-per-cpu=1G', '--gpus=2 --mem-per-gpu=8G',
      '--gres=gpu:v100:1', '--gres=craynetwork:1', '--gres=mps:50', '--gpus=2', '--nodes=2 --gpus-per-node=2',
      '--ntasks=2 --gpus-per-task=1', '--gpus=2 --cpus-per-gpu=4', '--gpus=2 --ntasks-per-gpu=2',
      '--gpus=2 --ntasks-per-tres=2', '--sockets-per-node=2 --gpus-per-socket=1',
      '--partition=long', '--partition=long,short', '--account=physics',
      '--licenses=matlab:2', '--dependency=afterok:1042', '--begin=now+2hours',
      '--deadline=now+2days', '--output=out-%j.txt', '--error=err-%j.txt', '--chdir=/scratch/count',
      '--export=ALL', '--export=STEP=2', '--export=NONE', '--signal=B:USR1@60',
      '--container-image=registry.example/bio/bwa:0.7', '--container=bundle',
      '--input=none', '--input=in.txt',
      '--mail-type=END', '--open-mode=append', '--exclusive', '--constraint=haswell', '--time=0',
    ],
  },
  pbs: {
    title: 'PBS Pro and OpenPBS', prefix: '#PBS', flavor: 'posix',
    options: letters(pbsLetters.pbs),
    reads: 'A directive may be indented, and parsing stops at the first command (a `:` line ' +
      'is not a command). A backslash continues a line. For `-l`, the first value of a resource ' +
      'takes precedence; for other options, the last. A comment after the options is an error.',
    patterns: '`$PBS_JOBID`, `$PBS_JOBNAME`, `$PBS_ARRAY_INDEX`, `^array_index^`',
    launcher: aprun,
    examples: [
      '-l select=2:ncpus=4:mem=8gb:ngpus=1', '-l select=1:ncpus=4+1:ncpus=8',
      '-l select=1:ncpus=4 -l place=pack', '-l select=1:ncpus=4 -l place=excl', '-J 1-9:2%5',
      '-P physics', ...bothPbs,
    ],
  },
  torque: {
    title: 'Torque', prefix: '#PBS', flavor: 'torque', options: letters(pbsLetters.torque),
    reads: 'Parsed as for PBS Pro, except that the last `-l` value of a resource takes ' +
      'precedence and arguments that are not part of an option are ignored. A script is treated ' +
      'as a Torque script if it uses Torque-only syntax, or with `--dialect torque`.',
    patterns: '`$PBS_JOBID`, `$PBS_JOBNAME`, `$PBS_ARRAYID`',
    launcher: aprun,
    examples: [
      '-l procs=8', '-l nodes=1:ppn=4:gpus=1', '-l nodes=1:ppn=4,naccesspolicy=singlejob',
      '-t 0-9%2', '-d /scratch/count', '-w /scratch/count', '-F "first second"', ...bothPbs,
    ],
  },
  lsf: {
    title: 'LSF', prefix: '#BSUB', flavor: 'lsf', options: dashed(lsfOptions.keys()),
    reads: '`#BSUB` or `# BSUB` may appear on any line of the script. A word that starts ' +
      'with `#` begins a comment, and a backslash continues a line. The first occurrence of an ' +
      'option takes precedence, but multiple `-R` options are merged. A script without `#!` is ' +
      'run by `/bin/sh`. `-M` is in KB, and `-W` is in minutes or hours:minutes.',
    patterns: '`%J`, `%I`',
    launcher: '`jsrun` converts resource sets to tasks: `-n` sets of `-a` tasks each, or `-p` ' +
      'tasks. Without a count, it starts as many as `-c` and `-r` allow. `-g`, `-o`, `-k`, ' +
      '`-t`, `-h`, `-E` and `-D` are supported. It sets `PMIX_RANK`.',
    examples: [
      '-J count', '-J "count[1-9]%2"', '-W 2:00', '-n 4', '-n 8 -R "span[ptile=4]"',
      '-n 4 -R "span[hosts=1]"', '-nnodes 2', '-n 2 -R "affinity[core(4)]"',
      '-R "rusage[mem=4000]"', '-n 4 -R "rusage[mem=4GB/task]"',
      '-R "rusage[matlab=1]"', '-R "select[mem>4000]"',
      '-R "1*{span[hosts=1]}+8*{span[ptile=4]}"', '-R "order[ut]"', '-R "same[model]"',
      '-R "cu[type=switch]"', '-R "select[type==X86_64]"',
      '-R "rusage[mem=4000] || rusage[mem=8000]"', '-M 4000000', '-gpu "num=2"',
      '-n 4 -gpu "num=1/task"',
      '-q long',
      '-P physics', '-w "done(prepare)"', '-b 16:00', '-t 20:00', '-sp 100',
      '-o out.%J', '-oo out.%J', '-e err.%J', '-eo err.%J', '-cwd /scratch/count',
      '-env "all, STEP=2"', '-a openmpi', '-a other',
    ],
  },
  grid_engine: {
    title: 'Grid Engine', prefix: '#$', flavor: 'grid_engine',
    options: dashed(Object.keys(gridEngineArgCounts)),
    reads: 'Parsed as in Grid Engine 8.1.9: a directive starts in the first column of any ' +
      'line and ends at the next `#`. An argument that is not part of an option is an error. ' +
      'From the first quote, the rest of the line is a single argument. The last occurrence of ' +
      'an option takes precedence. Memory is per slot, and the largest of several memory limits ' +
      'applies. An unknown resource with an integer value is treated as a license. Outside an ' +
      'array, `SGE_TASK_ID` is `undefined`.',
    patterns: '`$JOB_NAME`, `$JOB_ID`, `$TASK_ID`, `$USER`, `$HOSTNAME`',
    examples: [
      '-N count', '-l h_rt=2:00:00', '-l h_rt=2:00:00,s_rt=1:55:00', '-pe smp 4', '-t 1-9:2',
      '-t 1-9 -tc 2', '-l h_vmem=4G', '-pe smp 4 -l mem_free=1G', '-l gpu=1', '-l matlab=2',
      '-l exclusive=true', '-q long.q', '-q "*@node1"', '-P physics', '-hold_jid prepare',
      '-hold_jid_ad prepare', '-a 12011600', '-dl 12011600', '-p 100', '-r n',
      '-o out.txt', '-e err.txt', '-i /dev/null', '-j y', '-S /bin/bash', '-v STEP=2,LANG',
      '-wd /scratch/count', '-b y',
      '-sync y', '-now n', '-now y', '-soft -l h_vmem=4G', '-l h_cpu=1:00:00', '-l arch=lx-amd64',
    ],
  },
}
