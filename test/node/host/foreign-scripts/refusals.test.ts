// Tests that the record shows each request that a stand-in command does not serve, and no other.

import { scriptFiles } from '../../../../node/host/environment/script-setup.ts'
import { taskEnvironmentOf } from '../../../../node/host/environment/task-environment.ts'
import { dialectPreface } from '../../../../node/host/foreign-scripts/variables.ts'
import type { Dialect, JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { refusedDirectory } from '../../../../protocol/rules/jobs/refused-commands.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { run } from '../recorded-task.ts'

const t = suite('requests that a host refuses')

/** Runs a script that ignores all failures, at a host without a scheduler. Returns the refused commands. */
async function refused(ctx: Context, dialect: Dialect, lines: string, names: string[] = []) {
  const script = `#!/bin/sh\n${lines}\nexit 0\n`
  const sizes = { array: 0, cores: 2, memory_mib: 64, walltime_seconds: 60 }
  const job = { dialect, script, name: 'j', user: 'ada', environment: [], ...sizes }
  const document = job as unknown as JobDocument
  const ids = { job: '3f2a91c0b7d4', tasks: [[0, 0]] as const, task: 0, home: 'a', site: 'b' }
  const host = { login: new Map<string, string>(), isHome: false, isSandboxed: false }
  const own = scriptFiles(script, {
    ...taskEnvironmentOf(document, host),
    ...(names.length > 0 && { submitCommands: { kind: 'refused', names } }),
  }).set('start', dialectPreface({ document, ...ids })!)
  const files = Object.fromEntries(own.entries().map(([name, text]) => [`.gridnode/${name}`, text]))
  const { entries } = await run(ctx, '.gridnode/start', { files })
  return (await entries())
    .filter(({ kind, path }) => kind === 'missing' && path.startsWith(refusedDirectory))
    .map(({ path }) => path.slice(refusedDirectory.length + 1))
    .join(' ')
}

t('[VAR-2] a submission, or a query that is not about the job itself, is recorded', async (ctx) => {
  const queries = 'squeue --me; scontrol show job; sacct -j 1; scancel 1'
  assert.equal(
    await refused(ctx, 'slurm', `sbatch a; qsub a; ${queries}`, ['qsub']),
    'sbatch qsub squeue scontrol sacct scancel',
  )
  assert.equal(await refused(ctx, 'lsf', 'bjobs'), 'bjobs')
  assert.equal(await refused(ctx, 'pbs', 'qstat -f -F json $PBS_JOBID'), 'qstat')
})

t('[VAR-2] probes, and queries about the job itself, are not refused', async (ctx) => {
  const probes = `command -v sbatch; srun --version; scontrol show hostnames
    squeue -h -j $SLURM_JOB_ID -o %L; scontrol show job $SLURM_JOB_ID
    seff $SLURM_JOB_ID; sstat -j $SLURM_JOB_ID.batch; sacct --jobs=$SLURM_JOB_ID`
  assert.equal(await refused(ctx, 'slurm', probes), '')
  assert.equal(await refused(ctx, 'lsf', 'bjobs $LSB_JOBID'), '')
  assert.equal(await refused(ctx, 'pbs', 'qstat -f $PBS_JOBID'), '')
})

t(
  '[VAR-2] a launcher records an option that it ignores, unless that has no effect',
  async (ctx) => {
    for (const options of [
      '--label',
      '-ul',
      '-lu',
      '-t 1',
      '--export=A,B',
      '--task-prolog=a',
      '-N2',
    ])
      assert.equal(await refused(ctx, 'slurm', `srun ${options} true`), 'srun', options)
    const placed =
      '-n1 -N1 -c2 -uK --cpu-bind=q --exact --mem=1G --export=ALL --input none --mpi=none'
    assert.equal(await refused(ctx, 'slurm', `srun ${placed} true`), '')
    for (const options of ['-t 5', '-n 2 -N 1'])
      assert.equal(await refused(ctx, 'pbs', `aprun ${options} true`), 'aprun', options)
    assert.equal(await refused(ctx, 'pbs', 'aprun -n 1 -cc depth -j1 true'), '')
    for (const options of ['-n 1 -e prepended', '-n 2 -r 1'])
      assert.equal(await refused(ctx, 'lsf', `jsrun ${options} true`), 'jsrun', options)
    assert.equal(await refused(ctx, 'lsf', 'jsrun -n 1 -b packed:1 -d packed true'), '')
  },
)
