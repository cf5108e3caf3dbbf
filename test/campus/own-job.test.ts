// A task queries, requeues and cancels its own job at a foreign site, finds its checkpoint in its
// next run, and cannot submit jobs to the host's scheduler.
// group: campus-jobs

import { assert, eventually, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import type { UserRunOptions } from './campus.ts'
import { jobsCampus } from './groups.ts'
import type { SharedCampus } from './shared.ts'

const t = suite('campus: a task controls its own job')
const together = overlapping(t, 5)
let campus: SharedCampus
let login: string
t.before(async (ctx) => {
  campus = await jobsCampus()
  login = campus.newUser(ctx)
})

type Id = 'slurm' | 'sge' | 'embedded'

const gridEngineState = `exec 2>&1
timeout 30 qstat -f -explain aE -u '*'; timeout 30 qstat -j '*' | tail -n 20
tail -n 10 $SGE_ROOT/spool/qmaster/messages $SGE_ROOT/spool/execd/*/messages`

function project(name: string, host: Id, compat: UserRunOptions['compat'] = 'slurm') {
  const user = campus.site(host === 'embedded' ? 'sge' : 'embedded').user(login)
  const options = { cwd: name, compat: compat!, host: campus.site(host) }
  return {
    run: (script: string) =>
      user.run(script, options).catch(async (error: Error & { details?: string }) => {
        // The user's output does not show why a task stays queued.
        const state =
          host === 'sge' ? await options.host.user('root').attempt(gridEngineState) : undefined
        error.details = `${error.details}\n${state?.out ?? ''}${options.host.log().slice(-3_000)}`
        throw error
      }),
    attempt: (script: string) => user.attempt(script, options),
    write: (path: string, ...lines: string[]) =>
      user.write(`${name}/${path}`, `${lines.join('\n')}\n`),
    read: (path: string) => user.read(`${name}/${path}`),
  }
}

for (const host of ['slurm', 'sge', 'embedded'] as const) {
  together(
    `a script requeues itself twice and continues from its checkpoint: ${host}`,
    async () => {
      const work = project(`requeue-${host}`, host)
      work.write(
        'job.sh',
        '#!/bin/bash',
        '#SBATCH -t 5 -o out --requeue',
        'echo "run ${SLURM_RESTART_COUNT:-0}" | tee -a runs; touch "of-${SLURM_RESTART_COUNT:-0}"',
        'if [ "$(wc -l <runs)" -lt 3 ]; then scontrol requeue $SLURM_JOB_ID; sleep 600; fi',
        'squeue -h -j $SLURM_JOB_ID -o "%T %l %L" >state; scontrol show job $SLURM_JOB_ID >shown',
      )
      await work.run('sbatch -W job.sh')
      assert.equal([work.read('runs'), work.read('out')], ['run 0\nrun 1\nrun 2\n', 'run 2\n'])
      assert.equal(await work.run('ls of-*'), 'of-0\nof-1\nof-2\n')
      assert.match(work.read('state'), /^RUNNING 5:00 \d:\d\d\n$/)
      assert.match(work.read('shown'), /Restarts=2 [^]*TimeLimit=00:05:00/)
    },
  )
}

together(
  'a checkpoint file survives scontrol requeue by the user, and a subsequent scancel',
  async () => {
    const work = project('outside', 'slurm')
    work.write(
      'job.sh',
      '#!/bin/bash',
      '#SBATCH -t 10 -o out --open-mode=append',
      'echo x >>checkpoint; echo "run ${SLURM_RESTART_COUNT:-0}"; sleep 600',
    )
    const id = (await work.run('sbatch --parsable job.sh')).trim()
    const prints = (text: string) =>
      eventually(async () => (await work.attempt(`gridnode logs ${id}`)).out.includes(text))
    await prints('run 0')
    await work.run(`scontrol requeue ${id}`)
    await prints('run 1')
    await work.run(`scancel ${id}`)
    await eventually(async () =>
      (await work.run(`sacct -n -X -j ${id} -o state`)).includes('CANCEL'),
    )
    assert.equal(work.read('checkpoint'), 'x\nx\n')
    assert.match(work.read('out'), /^run 0\n[^]*run 1\n/)
  },
)

together('each task of an array has its own checkpoint', async () => {
  const work = project('array', 'embedded')
  work.write(
    'job.sh',
    '#!/bin/bash',
    '#SBATCH -t 5 -a 0-3',
    'n=$SLURM_ARRAY_TASK_ID; echo x >>$n',
    '[ "$(wc -l <$n)" -gt $((n % 2)) ] || scontrol requeue ${SLURM_ARRAY_JOB_ID}_$n',
  )
  await work.run('sbatch -W job.sh')
  assert.equal(
    await work.run('wc -l 0 1 2 3 | xargs; ls | grep -c gridnode- || :'),
    '1 0 2 1 1 2 2 3 6 total\n0\n',
  )
})

together(
  'Grid Engine, PBS and LSF scripts requeue themselves with exit 99, qrerun and brequeue',
  async () => {
    const scripts = [
      ['grid_engine', 'qsub -sync y -cwd job.sh', '#$ -S /bin/sh', 'exit 99'],
      ['posix', 'qsub -W block=true job.sh', '#PBS -j oe', 'qrerun $PBS_JOBID; sleep 600'],
      ['lsf', 'bsub -K <job.sh', '#BSUB -o out', 'brequeue $LSB_JOBID; sleep 600'],
    ] as const
    await Promise.all(
      scripts.map(async ([flavour, submit, directive, requeue]) => {
        const work = project(flavour, 'slurm', flavour)
        work.write(
          'job.sh',
          '#!/bin/sh',
          directive,
          'echo "run $GRIDNODE_RESTART_COUNT" >>runs',
          `[ "$(wc -l <runs)" -gt 1 ] || { ${requeue}; }`,
        )
        await work.run(submit)
        assert.equal(work.read('runs'), 'run \nrun 1\n', flavour)
      }),
    )
  },
)

together('gridnode submit returns the files of all runs of a requeued script', async () => {
  const work = project('submit', 'sge')
  work.write('data/in', '1')
  work.write(
    'job.sh',
    '#!/bin/bash',
    '#SBATCH -t 5 -o log',
    '[ -e first ] || { touch first; scontrol requeue $SLURM_JOB_ID; sleep 600; }; touch second',
  )
  await work.run('gridnode submit --sites sge.example --in data --fetch got job.sh')
  assert.equal(await work.run('ls got'), 'first\nlog\nsecond\n')
})

together(
  'a task can cancel its own job, but by default cannot submit jobs or control other jobs',
  async () => {
    const work = project('refused', 'slurm')
    work.write(
      'job.sh',
      '#!/bin/bash -l',
      '#SBATCH -t 1 -o out --no-requeue',
      'sbatch --wrap true; scancel 1; scontrol requeue $SLURM_JOB_ID; scancel $SLURM_JOB_ID',
      'sleep 600',
    )
    // A refusal would make the run of a checked job invalid.
    const { out, err } = await work.attempt(
      'GRIDNODE_BATCH_CHECK=off GRIDNODE_SHARE=. sbatch -W --parsable job.sh',
    )
    assert.match(out, /^\d+\n$/, err)
    const id = out.trim()
    const shown = await work.run(`ls -A; scontrol show job ${id}`)
    assert.match(shown, /^out$/m, `${err}${shown}`)
    assert.match(work.read('out'), /^sbatch: error: a gridnode job cannot submit jobs.*singleton/m)
    assert.match(work.read('out'), /^scancel: error: job 1 is not this job/m)
    assert.match(work.read('out'), /^scontrol: error: this job was submitted as not rerunnable/m)
    assert.match(await work.run(`sacct -n -X -j ${id} -o state`), /CANCEL/)
    const plain = await work.attempt(
      'gridnode submit --sites slurm.example --fetch got -- env sbatch --wrap true',
    )
    assert.equal(plain.code, 1)
    assert.match(work.read('got/stderr'), /cannot submit jobs/)
  },
)
