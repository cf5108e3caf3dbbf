// Lists the ordinary jobs. Their scripts and inputs are in test/fixtures/ordinary-jobs/.

import type { OwnProgram } from './software.ts'

export interface OrdinaryJob {
  /** The folders that are copied into its directory, in this order. Default: that of its name. */
  readonly folders?: readonly string[]
  /** The programs that it uses from the user's own directories. */
  readonly own?: readonly OwnProgram[]
  /** It needs something of north's system, so it cannot run under plain Slurm at south. */
  readonly needsNorth?: true
  /** `result` does not apply at south, which has other versions and defaults. */
  readonly differsAtSouth?: true
  /** After its end, the script runs once more under plain Slurm, and continues from its restart file. */
  readonly continuesAtHome?: true
  /** It is submitted alone to a home with two free cores, so that it runs at both centers at once. */
  readonly isSplit?: true
  /** Commands that the user runs in its directory before the submission. */
  readonly prepare?: string
  /** Default: `sbatch job.sh`. */
  readonly submit?: string
  /** A file and its content under plain Slurm, which shows that the job works. */
  readonly result: readonly [path: string, content: RegExp]
  /** The content of that file at a center with one node. */
  readonly resultOnOneNode?: RegExp
  /** Files that differ between two plain runs, such as by times. They only have to exist. */
  readonly volatile?: readonly string[]
  /** Files that several jobs append to. Their lines may be in any order. */
  readonly unordered?: readonly string[]
}

const twoSegments = 'first=$(sbatch --parsable job.sh); sbatch -d afterok:$first job.sh'
const buildModel = 'cc -O2 -o model model.c'
const buildSum = 'MPICH_CC=cc ~/opt/mpich/bin/mpicc -o sum sum.c'
const setUpR = (root: string): string =>
  `library=$(${root}/bin/R --no-echo -e 'cat(path.expand(Sys.getenv("R_LIBS_USER")))')
  mkdir -p $library; flock ~/R cp -rn ${root}/packages/. $library; echo CUTOFF=0.01 >~/.Renviron`
const sweep = {
  result: ['table.csv', /^rate,x\n(2\.\d,0\.\d+\n){3}$/],
  unordered: ['table.csv'],
  prepare: buildModel,
} as const
const restarted = { submit: twoSegments, result: ['energy.txt', /^100 -\d/] } as const
const gromacs = {
  result: ['md.log', /Restarting from checkpoint/],
  volatile: ['md.tpr', 'md.log', 'md.cpt', 'md_prev.cpt', 'mdout.mdp', 'mdrun.log', 'prepare.log'],
} as const
const testInR = ['result.json', /"significant":\[false\]/] as const

export const ordinaryJobs = {
  steps: { result: ['task1.txt', /^task 1 of 2\n$/] },
  mpi: {
    own: ['mpich'],
    prepare: buildSum,
    result: ['sum.txt', /^4 ranks on 2 nodes: 500500\n$/],
    resultOnOneNode: /^4 ranks on 1 nodes: 500500\n$/,
  },
  'mpi-default': {
    differsAtSouth: true,
    folders: ['mpi', 'mpi-default'],
    own: ['mpich'],
    prepare: buildSum,
    result: ['sum.txt', /^2 ranks on 1 nodes: 500500\n$/],
  },
  'array-merge': {
    folders: ['genome', 'array-merge'],
    own: ['bwa'],
    prepare: '~/opt/bwa/bin/bwa index ref.fa',
    submit: 'array=$(sbatch --parsable align.sh); sbatch -d afterok:$array merge.sh',
    result: ['positions.tsv', /^(s\dr\d\tchr1\t\d+\n){9}$/],
  },
  'sweep-shell': {
    ...sweep,
    folders: ['model', 'sweep-shell'],
    submit: 'for rate in 2.1 2.2 2.3; do sbatch job.sh $rate; done',
  },
  'sweep-fopen': { ...sweep, folders: ['model', 'sweep-fopen'] },
  'sweep-python': {
    isSplit: true,
    submit: 'for step in $(seq 24); do sbatch job.sh $step; done',
    result: ['table.csv', /^(\d+,0\.\d+\n){24}$/],
    unordered: ['table.csv'],
  },
  'unsorted-glob': {
    isSplit: true,
    prepare: 'mkdir data; for n in 7 2 11 4 9 1 12 6 3 10 5 8; do seq $n >data/s$n.csv; done',
    result: ['totals/s4.csv', /^10\n$/],
  },
  'last-summary': { result: ['summary.txt', /^1\n4\n9\n$/] },
  'work-list': { result: ['results/lung.txt', /^LUNG\n$/] },
  resubmit: {
    folders: ['model', 'resubmit'],
    prepare: buildModel,
    result: ['segment2.csv', /^3\.2,/],
  },
  driver: { folders: ['model', 'driver'], prepare: buildModel, result: ['rate-2.9.csv', /^2\.9,/] },
  failure: { folders: ['genome', 'failure'], own: ['bwa'], result: ['status.txt', /^started\n$/] },
  'script-directory': {
    folders: ['model', 'script-directory'],
    prepare: buildModel,
    result: ['result.csv', /^2\.7,/],
  },
  umask: {
    prepare: `mkdir raw; seq 4 >raw/lung; seq 9 >raw/unused
    echo '{"samples": [{"name": "lung", "table": "raw/lung"}]}' >settings.json; chmod -R go= .`,
    submit: 'umask 077; sbatch job.sh',
    result: ['totals.txt', /^lung 10\n$/],
  },
  venv: {
    prepare: `python3 -m venv --without-pip .venv
    echo 'from statistics import mean' >$(echo .venv/lib/python*/site-packages)/labtools.py
    .venv/bin/python -m compileall -q .venv/lib`,
    result: ['mean.txt', /^3\n$/],
  },
  conda: { own: ['conda'], result: ['primes.txt', /envs\/analysis 2 168\n$/] },
  'own-lammps': { ...restarted, folders: ['lammps', 'own-lammps'], own: ['lammps'] },
  'own-r': {
    folders: ['r', 'own-r'],
    own: ['r'],
    prepare: setUpR('~/opt/r'),
    result: testInR,
  },
  gromacs: { ...gromacs, submit: twoSegments },
  'gromacs-restart': { ...gromacs, folders: ['gromacs'], continuesAtHome: true },
  lammps: restarted,
  'lammps-restart': { folders: ['lammps'], continuesAtHome: true, result: restarted.result },
  espresso: {
    result: ['energy.txt', /total energy += +-2\.\d+ Ry/],
    volatile: ['H.UPF', 'hydrogen.log', 'scf.log'],
  },
  blast: {
    folders: ['genome', 'blast'],
    result: ['hits.tsv', /^gene\tchr1\t100/],
  },
  'bwa-samtools': {
    folders: ['genome', 'bwa-samtools'],
    result: ['sample1.stats', /^3 \+ 0 mapped/m],
  },
  r: {
    prepare: `module load R/4.2.2-foss-2022a; ${setUpR('$(dirname $(which R))/..')}`,
    result: testInR,
  },
  'default-module': { differsAtSouth: true, result: ['doses.json', /"dose":1\.5\}/] },
  collection: {
    folders: ['genome', 'collection'],
    prepare: 'module load BWA/0.7.17-GCCcore-11.3.0; module save bio',
    result: ['ref.fa.ann', /chr1/],
  },
  preloaded: {
    folders: ['genome', 'preloaded'],
    submit: 'module load BWA/0.7.17-GCCcore-11.3.0; sbatch job.sh',
    result: ['sample1.sam', /VN:0\.7\.1/],
  },
  'login-shell': { result: ['modules.txt', /1\) jq\/1\./] },
  'conda-site': {
    folders: ['conda', 'conda-site'],
    result: ['primes.txt', /envs\/course 2 168\n$/],
  },
  'conda-user': {
    folders: ['conda', 'conda-user'],
    own: ['environment'],
    result: ['primes.txt', /\.conda\/envs\/mine 2 168\n$/],
  },
  licensed: { result: ['squares.txt', /^49\n$/] },
  'licensed-needed': { result: ['squares.txt', /^4\n9\n$/] },
  'node-scratch': { needsNorth: true, result: ['sorted.txt', /^1\n2\n3\n$/] },
  bc: { needsNorth: true, result: ['input2.txt', /= 305\.0\n$/] },
  'system-library': {
    needsNorth: true,
    prepare: 'cc -o spectrum spectrum.c -l:libfftw3.so.3',
    result: ['spectrum.txt', /^30\.000\n/],
  },
  locale: { differsAtSouth: true, result: ['count1.txt', /control/] },
  'time-zone': { differsAtSouth: true, result: ['seconds.txt', /^1591030800\n/] },
} as const satisfies Readonly<Record<string, OrdinaryJob>>

export type JobName = keyof typeof ordinaryJobs

export const allJobs = Object.keys(ordinaryJobs) as JobName[]

export function jobNamed(name: JobName): OrdinaryJob {
  return ordinaryJobs[name]
}
