// Tests that steps of srun and mpirun run in the job's directory at a foreign site with Slurm, on
// two nodes and with the tools of RHEL 8.
// group: campus-jobs

import { assert, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { jobsCampus } from './groups.ts'
import type { SharedCampus } from './shared.ts'

const t = suite('campus: job steps at a host')
const together = overlapping(t, 3)
let campus: SharedCampus
let login: string
t.before(async (ctx) => {
  campus = await jobsCampus()
  login = campus.newUser(ctx)
})

/** Runs a script at the Slurm site, and returns a reader of its files' sorted lines. */
async function runJob(
  name: string,
  files: Readonly<Record<string, string>>,
  compat: 'slurm' | 'posix' = 'slurm',
): Promise<(file: string) => string[]> {
  const user = campus.site('embedded').user(login)
  for (const [path, text] of Object.entries(files)) user.write(`${name}/${path}`, text)
  const command =
    compat === 'slurm' ? 'sbatch -W -o log job.sh' : 'qsub -W block=true -j oe -o log job.sh'
  const host = campus.site('slurm')
  const { code, err } = await user.attempt(command, { cwd: name, compat, host })
  const read = (file: string): string[] =>
    user.read(`${name}/${file}`).trim().split('\n').toSorted()
  assert.equal(code, 0, `${err}${user.exists(`${name}/log`) ? read('log').join('\n') : ''}`)
  return read
}

const asRank = 'echo "$(hostname) $PWD $(cat input)"'

together(
  "[VAR-5] steps started with various srun options see the job's directory, files and job id",
  async () => {
    const read = await runJob('srun', {
      input: 'data\n',
      'sub/input': 'below\n',
      'tool.sh': `#!/bin/sh\n${asRank}\n`,
      programs: '# ranks\n0 cat input\n1 cat sub/input\n',
      'job.sh': `#!/bin/bash -e
#SBATCH -t 2 -N 2 -n 2 --array=7
srun tool.sh >plain
srun -N 1 -n1 --exclusive -D sub --time 1 ../tool.sh >chdir
srun -lN1 -ln 1 --export=NONE -- /bin/cat "$PWD/input" >bare
PATH=/usr/bin:/bin srun -o "$PWD/rank%t" cat input
srun --multi-prog programs >multi
SLURM_JOB_NAME=alleles srun -N1 -n1 -uo %x.out cat input
test -s alleles.out
srun -N1 -n1 -o %x-%A_%2a-%j-%u-%t%% cat input
test -s job.sh-$SLURM_ARRAY_JOB_ID"_07-$SLURM_JOB_ID-${login}-0%"
greet() { echo "$SLURM_JOB_ID $SLURM_ARRAY_TASK_ID"; }; export -f greet
[ "$(srun -N1 -n1 bash -c greet)" = "$SLURM_JOB_ID 7" ]
srun -N1 -n1 srun --overlap -N1 -n1 cat input >nested
[ "$(TMPDIR=$PWD/sub srun -N1 -n1 printenv TMPDIR)" = "$PWD/sub" ]
srun -N1 -n1 sh -c 'exit 9' 2>/dev/null || echo $? >code
`,
    })
    assert.equal(read('plain'), [`n1 /home/${login}/srun data`, `n2 /home/${login}/srun data`])
    assert.match(read('chdir')[0]!, new RegExp(`^n[12] /home/${login}/srun/sub below$`))
    assert.equal(['bare', 'rank0', 'rank1', 'multi', 'nested', 'code', 'log'].map(read), [
      ['0: data'],
      ['data'],
      ['data'],
      ['below', 'data'],
      ['data'],
      ['9'],
      [''],
    ])
  },
)

together(
  '[VAR-5] mpirun spans two nodes, and the ranks on a node share a user namespace',
  async () => {
    const read = await runJob('mpi', {
      input: 'data\n',
      'job.sh': `#!/bin/bash -e
#SBATCH -t 2 -N 2 --ntasks-per-node=2
mpirun sh -c '${asRank}' >ranks
srun sh -c 'echo $(hostname) $(readlink /proc/self/ns/user); : >up$SLURM_PROCID
  until [ $(ls up? | wc -l) = 4 ]; do sleep 0.1; done' | sort -u | wc -l >namespaces
`,
    })
    assert.equal(
      read('ranks'),
      ['n1', 'n1', 'n2', 'n2'].map((node) => `${node} /home/${login}/mpi data`),
    )
    assert.equal(read('namespaces'), ['2'])
  },
)

together("[VAR-5] a PBS script's mpirun and srun use the allocation", async () => {
  const read = await runJob(
    'pbs',
    {
      input: 'data\n',
      'job.sh': `#!/bin/bash -e
#PBS -l select=2:ncpus=1:mem=256mb -l walltime=00:02:00
cd "$PBS_O_WORKDIR"
mpirun sh -c '${asRank}' >mpirun
srun sh -c '${asRank}' >srun
`,
    },
    'posix',
  )
  const both = [`n1 /home/${login}/pbs data`, `n2 /home/${login}/pbs data`]
  assert.equal([read('mpirun'), read('srun')], [both, both])
})
