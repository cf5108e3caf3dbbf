// Tests the resource limits that `gridnode submit` propagates.

import { assert, suite } from '../../harness.ts'
import { dataBench, writeFiles } from './data-bench.ts'

const t = suite('resource limits of submit')

t('[VAR-9] the job inherits only the ulimits that --propagate names', async (ctx) => {
  const at = await dataBench(ctx)
  writeFiles(at.cwd, { 'job.sh': '#!/bin/sh\n#SBATCH --propagate=STACK\ntrue\n' })
  await at.command('submit', '--in=job.sh', 'job.sh')
  const limits = at.received().document.process!.limits!
  assert.equal(
    limits.map(({ name }) => name),
    ['STACK'],
  )
})
