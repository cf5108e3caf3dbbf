// Tests that a job has one number in the batch commands, gridnode's own commands, its tasks and its
// output files, and that each array task has another.
// group: batch-sites

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, place, run, siteFor, type Place } from '../batch-place.ts'
import type { Federation } from '../federation.ts'
import { batchSites } from '../shared-sites.ts'
import { program } from '../site.ts'

const t = suite('job numbers in commands and tasks')
let federation: Federation
let folder = ''

t.before(async (ctx) => {
  if (spawnSync('bwrap', ['--version']).status !== 0) ctx.skip('needs bwrap')
  folder = ctx.tmp()
  federation = await batchSites(ctx)
})

/** Returns a directory from which jobs are submitted at the first site, and run at the second. */
function open(name: string, flavour: string): Place {
  const here = place(folder, name, { node: federation.sites[0]!.directory, flavour })
  const options = `${here.env['GRIDNODE_BATCH_OPTIONS']} --sites=b.example`
  return { ...here, env: { ...here.env, GRIDNODE_BATCH_OPTIONS: options } }
}

function gridnode(site: number, command: string, ...words: readonly string[]): string[] {
  return [program, command, '--dir', siteFor(folder, federation.sites[site]!.directory), ...words]
}

const text = ({ directory }: Place, name: string) => readFileSync(join(directory, name), 'utf8')

t('[VAR-1] each task of a Slurm array has its own number everywhere', () => {
  const here = open('array', 'slurm')
  const script =
    'echo $SLURM_JOB_ID $SLURM_ARRAY_JOB_ID $GRIDNODE_JOB_NUMBER $(squeue -h -j $SLURM_JOB_ID -o %A)'
  const words = ['--parsable', '-W', '-a', '3,7-8', '-o', '%A-%a-%j', '--wrap', script]
  const id = Number(run(here, ['sbatch', ...words]))
  assert.ok(id > 100_000_000 && id < 100_001_000, String(id))
  const tasks = [3, 7, 8].map((index, at) => [index, id + 1 + at] as const)
  for (const [index, own] of tasks) {
    assert.equal(text(here, `${id}-${index}-${own}`), `${own} ${id} ${id} ${own}\n`)
  }
  const sacct = (job: string | number) =>
    run(here, ['sacct', '-nPX', '-o', 'JobID,JobIDRaw', '-j', String(job)])
  const lines = tasks.map(([index, own]) => `${id}_${index}|${own}\n`)
  assert.equal([sacct(id), sacct(id + 2)], [lines.join(''), lines[1]])
  assert.match(
    run(here, ['scontrol', 'show', 'job', String(id + 2)]),
    `JobId=${id + 2} ArrayJobId=${id} ArrayTaskId=7 `,
  )
  assert.match(run(here, gridnode(0, 'status', '--all')), new RegExp(` ${id}$`, 'm'))
  assert.match(run(here, gridnode(0, 'status', String(id))), new RegExp(`^job ${id} `))
  assert.match(run(here, gridnode(0, 'logs', String(id + 3))), `${id + 3} ${id} `)
  const { job } = JSON.parse(run(here, gridnode(0, 'status', '--json', String(id)))) as JobDetail
  assert.equal(
    [sacct(decimalOf(job)), sacct(`${decimalOf(job)}000000007`)],
    [lines.join(''), lines[1]],
  )
})

t("[JOB-20] a task's number cancels only that task, and a number only a local job", () => {
  const here = open('cancel', 'slurm')
  const id = Number(run(here, ['sbatch', '--parsable', '-H', '-a', '1-4', '--wrap', 'true']))
  run(here, ['scancel', String(id + 1)])
  run(here, gridnode(0, 'cancel', String(id + 3)))
  assert.equal(run(here, ['squeue', '-h', '-o', '%i', '-j', String(id)]), `${id}_[2,4]\n`)
  assert.equal(attempt(here, ['scancel', `${id + 2}_2`]).code, 1)
  assert.equal(attempt(here, gridnode(1, 'cancel', String(id))).code, 1)
  const after = run(here, ['sbatch', '--parsable', '-d', `afterany:${id}`, '--wrap', 'true']).trim()
  assert.match(run(here, gridnode(0, 'status', after)), `for job ${id} to finish`)
  const { job } = JSON.parse(run(here, gridnode(0, 'status', '--json', after))) as { job: string }
  assert.match(run(here, gridnode(1, 'cancel', `${after}@a.example`)), `job ${job} cancelled`)
  run(here, ['scancel', String(id)])
})

for (const [flavour, command, variable] of [
  ['posix', 'qsub -W block=true -o out', 'PBS_JOBID'],
  ['grid_engine', 'qsub -sync y -cwd -o out', 'JOB_ID'],
  ['lsf', 'bsub -K -o out', 'LSB_JOBID'],
] as const) {
  t(`[VAR-1] ${flavour}: the task has the number that the submission printed`, () => {
    const here = open(flavour, flavour)
    const printed = run(here, command.split(' '), `#!/bin/sh\necho "id=$${variable}."\n`)
    const [id] = /\b1000\d{5}\b/.exec(printed) ?? []
    assert.match(text(here, 'out'), `id=${id}.`)
  })
}

t('a submission succeeds although its number cannot be printed', async () => {
  const commands = { slurm: 'sbatch', pbs: 'qsub', grid_engine: 'qsub', lsf: 'bsub' }
  for (const [flavour, name] of Object.entries(commands)) {
    const here = open(`unprinted-${flavour}`, flavour)
    const { code, err } = attempt(here, ['sh', '-c', `${name} >/dev/full`], '#!/bin/sh\ntrue\n')
    assert.equal(code, 0, err)
    assert.match(err, `${name}: warning: cannot write the output\n`)
  }
  // The next file of this group expects an empty queue.
  const here = open('unprinted', 'slurm')
  await eventually(() => run(here, ['squeue', '-h']) === '')
})
