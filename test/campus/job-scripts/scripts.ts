// The job scripts that must work at every site, and the expected outcome of each. Their files are
// in test/fixtures/job-scripts/.

import type { Flavour, SiteId } from '../campus.ts'

export interface JobScript {
  readonly name: string
  /** Its folder among the fixtures; `name` by default. */
  readonly folder?: string
  /** Where it is submitted through gridnode, unless that site is the host. */
  readonly home: SiteId
  /** `slurm` by default. */
  readonly flavour?: Flavour
  /** The user's commands before the submission, in the folder. */
  readonly prepare?: string
  /** Submits the job. `$WAIT` is the option that waits for its end, or empty. */
  readonly submit?: string
  /** Replaces `submit` under the plain scheduler, for dialects that only Slurm reads here. */
  readonly plain?: string
  /** A file that the job must write under the plain scheduler, so that the reference is valid. */
  readonly writes: string
  /** Files that quote the scheduler's own messages; only their presence is compared. */
  readonly volatile?: readonly string[]
  /** The warning that the submission must print, for the hosts where the files would differ. */
  readonly warned?: Readonly<Partial<Record<SiteId | 'everywhere', RegExp>>>
}

export const jobScripts: readonly JobScript[] = [
  { name: 'modules', home: 'slurm', writes: 'counts.txt' },
  { name: 'login-shell', home: 'sge', writes: 'counts.txt' },
  {
    name: 'inherited-module',
    home: 'sge',
    writes: 'counts.txt',
    submit: 'module load seqtool/1.0; sbatch $WAIT job.sh',
  },
  {
    name: 'missing-module',
    home: 'slurm',
    writes: 'solution.txt',
    warned: { everywhere: /no known site can run.*lacks the module licensed-solver\/9/ },
  },
  {
    name: 'venv',
    home: 'sge',
    writes: 'model.json',
    prepare: 'mkdir logs; python3 -m venv --without-pip .venv; mv vendor/* .venv/lib/*/site-*/',
  },
  { name: 'srun-python', home: 'sge', writes: 'parts/2.txt' },
  { name: 'srun-steps', home: 'sge', writes: 'run-310.log' },
  {
    name: 'mpi-one-node',
    folder: 'mpi',
    home: 'embedded',
    writes: 'rank-2.dat',
    submit: 'sbatch $WAIT one-node.sh',
  },
  {
    name: 'mpi-two-nodes',
    folder: 'mpi',
    home: 'sge',
    writes: 'rank-3.dat',
    prepare: 'mpicc -o sum sum.c',
    submit: 'sbatch $WAIT two-nodes.sh',
    warned: { embedded: /needs 2 nodes/ },
  },
  {
    name: 'make',
    home: 'embedded',
    writes: 'model',
    prepare: `touch -d '2 hours ago' *; make; touch -d '1 hour ago' model model.o
      sed -i s/2/3/ constants.h`,
  },
  {
    name: 'newest-checkpoint',
    home: 'slurm',
    writes: 'checkpoints/final.ckpt',
    prepare: `mkdir checkpoints; cd checkpoints; age=3; for epoch in 10 30 20; do
      echo $epoch >$epoch.ckpt; touch -d "$((age--)) hours ago" $epoch.ckpt; done`,
  },
  { name: 'scratch-workdir', home: 'embedded', writes: 'sorted.txt' },
  { name: 'scratch-results', home: 'slurm', writes: 'slurm-ID.out' },
  { name: 'node-local', home: 'sge', writes: 'index.gz' },
  { name: 'array', home: 'embedded', writes: 'results/heart/revcomp.txt', prepare: 'mkdir logs' },
  { name: 'helper', home: 'slurm', writes: 'kept.tsv' },
  {
    name: 'helper-outside',
    home: 'embedded',
    writes: 'run/annotated.txt',
    submit: 'cd run; sbatch $WAIT job.sh',
  },
  {
    name: 'parent-directory',
    home: 'slurm',
    writes: 'results/table.txt',
    submit: 'cd run; sbatch $WAIT job.sh',
  },
  {
    name: 'home-software',
    home: 'sge',
    writes: 'environment.txt',
    prepare: `mkdir -p ~/miniconda3/{conda-meta,envs/analysis/conda-meta,etc/profile.d}
      cat conda.sh >~/miniconda3/etc/profile.d/conda.sh`,
  },
  { name: 'requeue', home: 'sge', writes: 'model.txt', volatile: ['train.err'] },
  { name: 'resubmit', home: 'embedded', writes: 'segments.txt', warned: { everywhere: /sbatch/ } },
  { name: 'time-left', home: 'embedded', writes: 'pilot.txt' },
  {
    name: 'variables',
    home: 'slurm',
    writes: 'settings.txt',
    submit: 'LEARNING_RATE=0.003 sbatch $WAIT --export=ALL,BATCH=64 job.sh cifar',
  },
  {
    name: 'tokenizer',
    folder: 'variables',
    home: 'slurm',
    writes: 'settings.txt',
    submit: 'TOKENIZER=small MAX_TOKENS=128 sbatch $WAIT tokenizer.sh',
  },
  { name: 'pipeline', home: 'embedded', writes: 'merged.txt', submit: './submit.sh' },
  { name: 'zsh', home: 'sge', writes: 'counts.txt' },
  {
    name: 'pbs',
    home: 'sge',
    flavour: 'posix',
    writes: 'counts.txt',
    submit: 'qsub $WAIT job.sh',
    plain: 'PBS_O_WORKDIR=$PWD sbatch -W job.sh',
  },
  {
    name: 'lsf',
    home: 'embedded',
    flavour: 'lsf',
    writes: 'revcomp.txt',
    submit: 'bsub $WAIT <job.sh',
    plain: 'sbatch -W job.sh',
  },
  {
    name: 'grid-engine-threads',
    folder: 'grid-engine',
    home: 'sge',
    flavour: 'grid_engine',
    writes: 'counts.txt',
    submit: 'qsub $WAIT threads.sh',
  },
  {
    name: 'grid-engine-array',
    folder: 'grid-engine',
    home: 'slurm',
    flavour: 'grid_engine',
    writes: 'point.6.txt',
    submit: 'FACTOR=7 qsub $WAIT array.sh',
  },
]
