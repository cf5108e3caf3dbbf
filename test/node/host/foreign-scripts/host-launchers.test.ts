// Tests the wrappers of launchers whose schedulers do not run here. The launcher is a program that
// prints its arguments; the test then starts the command outside of the view, as a scheduler does.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { dialectPreface } from '../../../../node/host/foreign-scripts/variables.ts'
import { viewArguments } from '../../../../node/scheduler/batch/view.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite("wrappers for the host's parallel launchers")
const seen = "/not/ada's work"

/** Runs one line in a task's view, and returns the lines that it prints. */
function printed(ctx: Context, jobVariable: string, line: string): string[] {
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status !== 0) ctx.skip('needs bwrap')
  const [cwd, bin] = [ctx.tmp(), ctx.tmp()]
  mkdirSync(join(cwd, '.gridnode'))
  mkdirSync(join(cwd, 'sub'))
  const write = (path: string, text: string): void => writeFileSync(path, text, { mode: 0o700 })
  write(join(bin, line.split(' ')[0]!), `#!/bin/sh\nprintf '%s\\n' "$${jobVariable}" "$@"\n`)
  write(join(cwd, 'sub/tool'), '#!/bin/sh\necho "$PWD $JOB_ID $*"\n')
  write(join(cwd, '.gridnode/script'), `#!/bin/sh\ncd sub && ${line}\n`)
  const document = {
    dialect: 'grid_engine',
    name: 'j',
    user: 'ada',
    environment: [],
    array: 0,
    cores: 2,
    script: '',
    seen_at: seen,
    chunks: [{ nodes: 2, cores: 1 }],
  } as unknown as JobDocument
  write(
    join(cwd, '.gridnode/start'),
    dialectPreface({
      document,
      job: '00000000000c',
      tasks: [[0, 0]],
      task: 0,
      home: 'a',
      site: 'b',
    })!,
  )
  const [program, ...args] = [...viewArguments(seen), './.gridnode/start']
  const env = { PATH: `${bin}:/usr/bin:/bin`, [jobVariable]: 'host', LSB_MCPU_HOSTS: 'n1 1 n2 1' }
  if (jobVariable === 'SLURM_JOB_ID') env.SLURM_JOB_NODELIST = 'n[1-2],gpu'
  return execFileSync(program, args, { cwd, env, encoding: 'utf8' }).trimEnd().split('\n')
}

const outside = ([program, ...args]: readonly string[]): string =>
  execFileSync(program!, args, { cwd: '/', env: { PATH: '/usr/bin:/bin' }, encoding: 'utf8' })

const launchers = [
  ['PBS_JOBID', 'pbsdsh -v -n 1 --', 'exec'],
  ['PBS_JOBID', 'pbs_tmrsh n2 -n', 'shell'],
  ['PBS_JOBID', 'aprun -n2 -cc depth -ss', 'exec'],
  ['LSB_JOBID', 'blaunch n2', 'shell'],
  ['LSB_JOBID', 'blaunch -n -z n2', 'shell'],
  ['LSB_JOBID', 'jsrun -n 2 --smpiargs=off -a1', 'exec'],
  ['SGE_JOB_SPOOL_DIR', 'qrsh -inherit -nostdin -V n2', 'shell'],
] as const

for (const [jobVariable, call, how] of launchers) {
  t(`[VAR-5] ${call} runs its command with the task's directory and variables`, (ctx) => {
    const [job, ...args] = printed(ctx, jobVariable, `${call} ./tool -n 1`)
    const options = call.split(' ').slice(1)
    assert.equal([job, args.slice(0, options.length)], ['host', options])
    const command = args.slice(options.length)
    const ran = outside(how === 'exec' ? command : ['sh', '-c', command.join(' ')])
    assert.equal(ran, `${seen}/sub 12 -n 1\n`)
  })
}

t(
  "[VAR-5] each component of a heterogeneous srun step sees the task's directory and variables",
  (ctx) => {
    const [, ...args] = printed(ctx, 'SLURM_JOB_ID', 'srun -n 1 tool a : --ntasks 2 tool b')
    const components = [args.slice(0, args.indexOf(':')), args.slice(args.indexOf(':') + 1)]
    assert.equal(
      components.map((words) => outside(words.slice(3))),
      [`${seen}/sub 12 a\n`, `${seen}/sub 12 b\n`],
    )
  },
)

t("[VAR-5] without Slurm, Open MPI starts its daemons in the task's mount namespace", (ctx) => {
  const [agent = ''] = printed(
    ctx,
    'LSB_JOBID',
    'blaunch -V >/dev/null; ' + 'echo "$OMPI_MCA_orte_launch_agent"',
  )
  const [step = '', directory = '', daemon] = agent.split(' ')
  assert.equal([daemon, outside([step, directory, 'pwd'])], ['orted', `${seen}\n`])
})

t("[VAR-5] srun --jobid translates the script's own job id, and no other", (ctx) => {
  const line = 'srun -V >/dev/null; SLURM_JOB_ID=12 srun --jobid 12 --jobid=12 --jobid=13 tool'
  assert.equal(printed(ctx, 'SLURM_JOB_ID', line).slice(1, 5), [
    '--jobid',
    'host',
    '--jobid=host',
    '--jobid=13',
  ])
})

t("[SUPPLY-3] srun's wrapper opens only the stubs that the name of an output matches", (ctx) => {
  const names =
    'logs/0.out logs/1.2.out logs/1-a.out logs/0xout logs/n2.log logs/notes.log old/0.out 3/a 3/%s.00'
  const stubs = `cd ..; mkdir logs old 3; ln -s ../logs sub/link
    for f in ${names}; do printf '1 644 1 0 %s\\0' $f; done >.gridnode/record-stubs`
  // Opening a file for writing would not change it, so the wrapper's shell reports it.
  const opened = (options: string) =>
    printed(
      ctx,
      'SLURM_JOB_ID',
      `srun -V >/dev/null; ${stubs}; touch ${names}; cd sub
      bash -px "$(command -v srun)" ${options} tool 2>&1 | sed -n "s,^+* '\\[' '!' -w .*work/\\([^']*\\).*,\\1,p"`,
    ).join(' ')
  for (const [options, expected] of [
    ['-o ../logs/%t.out', 'logs/0.out'],
    ['-o ./link//%01t.out -e link/%N.log', 'logs/0.out logs/n2.log'],
    ['-o logs/%t.out --chdir ..', 'logs/0.out'],
    ['-o "$PWD"/../%t/./a', '3/a'],
    ['-o ../3/%%s.%2t', '3/%s.00'],
    ['-o ../3/%%s.%t', ''],
    ['-o %t.out -i ../logs/%t.out -e none/%t.out', ''],
  ] as const)
    assert.equal(opened(options), expected, options)
})
