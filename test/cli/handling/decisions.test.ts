// Compares how each way to submit handles each kind of job, at each kind of site, with decisions.txt.
// After an intended change, GRIDNODE_TEST_RECORD=1 writes that file again.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../../harness.ts'
import { forwarded, jobs, queued, records, sites, submitted } from './decision-cases.ts'

const t = suite('the handling of jobs')

t('the decisions are the recorded ones', async (ctx) => {
  const lines: string[] = []
  for (const [name, job] of Object.entries(jobs)) {
    lines.push(name)
    for (const command of ['sbatch', 'submit'] as const)
      for (const [site, policy] of Object.entries(sites))
        lines.push(`  ${command} at ${site}: ${await submitted(ctx, command, policy, job)}`)
    for (const dialect of ['slurm', 'pbs', 'grid_engine'] as const)
      lines.push(`  queue of ${dialect}: ${await queued(ctx, dialect, job)}`)
    lines.push(`  overflow: ${await forwarded(ctx, job)}`)
  }
  for (const [name, record] of Object.entries(records))
    lines.push(`overflow of ${name}: ${await forwarded(ctx, record)}`)
  const path = join(import.meta.dirname, 'decisions.txt')
  if (process.env['GRIDNODE_TEST_RECORD']) writeFileSync(path, `${lines.join('\n')}\n`)
  assert.equal(lines, readFileSync(path, 'utf8').trimEnd().split('\n'))
})
