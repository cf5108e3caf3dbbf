// Tests --nodes, the values of --sites, the default outputs, and the size of the help.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { processesOf } from '../../../node/host/foreign-scripts/processes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { returnsChangedFiles } from '../../../protocol/rules/jobs/output-names.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { run } from '../fixture-node.ts'

const t = suite('job options')

async function draft(ctx: Context, directives: string, options = ''): Promise<JobDocument> {
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'job.sh'), `#!/bin/sh\n${directives}\ntrue\n`)
  const ran = await run(ctx, `submit --dry-run ${options} job.sh`.split(/ +/), { cwd })
  assert.equal(ran.code, 0, ran.err)
  return JSON.parse(ran.out) as JobDocument
}

t('--nodes requests the same layout and processes as the equivalent #SBATCH line', async (ctx) => {
  const layout = (job: JobDocument) => [
    job.chunks,
    job.cores,
    job.memory_mib,
    job.gpus,
    processesOf(job),
  ]
  for (const [directives, options, slurm] of [
    ['', '--nodes 2 --cores 4 --memory 2G', '-N2 --ntasks-per-node=4 --mem=2G'],
    ['#GRID --nodes 3 --ntasks-per-node 2 --gpus 1', '', '-N3 -n6 --gpus-per-node=1'],
    ['#GRID --nodes 2 --ntasks-per-node 2', '--cores 8', '-N2 -n4 -c4'],
    ['#GRID --cores 1', '--ntasks-per-node 4', '-n4'],
    ['#SBATCH -N2 -n4 -c3 --mem=3G', '--nodes 4', '-N4 -n8 -c3 --mem=3G'],
    ['#SBATCH -N2 -n4 -c3 --mem=3G', '--nodes 1', '-n2 -c3 --mem=3G'],
    ['#SBATCH -N2 -n4 --mem=3G', '--nodes 2 --cores 1 --memory 1G', '-N2 -n2 --mem=1G'],
    ['#SBATCH -N2 -n4', '--gpus 2', '-N2 -n4 --gpus-per-node=2'],
  ] as const) {
    assert.equal(
      layout(await draft(ctx, directives, options)),
      layout(await draft(ctx, `#SBATCH ${slurm}`)),
      slurm,
    )
  }
  const pbs = await draft(ctx, '#PBS -l select=2:ncpus=4', '--nodes 3 --ntasks-per-node 2')
  assert.equal([pbs.cores, pbs.slots], [12, [{ nodes: 3, processes: 2 }]])
})

t('--cores adapts the variables in which a Slurm script finds its cores', async (ctx) => {
  const { environment } = await draft(ctx, '#SBATCH -c 64', '--cores 4')
  assert.equal(environment.find(({ name }) => name === 'SLURM_CPUS_PER_TASK')?.value, '4')
  assert.equal(processesOf(await draft(ctx, '#SBATCH -n4 -c8', '--cores 8')), {
    count: 4,
    coresEach: 2,
  })
  assert.equal(processesOf(await draft(ctx, '#SBATCH -n8 -c2', '--cores 6')), {
    count: 3,
    coresEach: 2,
  })
})

t('rejects an impossible layout', async (ctx) => {
  for (const [options, error] of [
    ['--nodes 0', 'expected a number from 1'],
    ['--cores 2 --ntasks-per-node 4', 'needs at least 4 cores per node'],
    ['--nodes 60000 --cores 2', 'at most 65536 cores'],
    ['--nodes 2 --image a.sif', 'several nodes'],
  ] as const) {
    assert.match((await run(ctx, `submit --dry-run ${options} -- true`.split(' '))).err, error)
  }
})

t('a value of --sites overrides an earlier one of either kind', async (ctx) => {
  for (const [directives, options, expected] of [
    ['#GRID --sites remote', '', ['remote', []]],
    ['#GRID --sites b.example', '--sites home', ['home', []]],
    ['#GRID --sites home', '--sites b.example', ['anywhere', ['b.example']]],
    ['#GRID --place remote', '--sites home,b', ['remote', ['home', 'b']]],
  ] as const) {
    const { place, sites } = await draft(ctx, directives, options)
    assert.equal([place, sites], expected)
  }
})

t('every script returns its new files unless it selects outputs', async (ctx) => {
  for (const directives of ['', '#GRID --cores 1'])
    assert.ok(returnsChangedFiles(await draft(ctx, directives)))
  assert.equal((await draft(ctx, '#GRID --out a')).outputs, ['a', '.gridnode-roots'])
})

t('the short help of the commands with job options fits 60 lines of 80 columns', async (ctx) => {
  for (const command of ['submit', 'resubmit', 'quote', 'rent', 'job alter']) {
    const lines = (await run(ctx, [...command.split(' '), '--help'])).out.trimEnd().split('\n')
    assert.ok(lines.length > 20 && lines.length <= 60, `${command}: ${lines.length} lines`)
    assert.equal(
      lines.filter((line) => line.length > 80),
      [],
    )
  }
})
