// Tests that overflow understands the output of the selected Slurm, whichever release that is.

import { suite } from '../../harness.ts'
import { assertMeanings } from '../../node/overflow/slurm-records.ts'
import { slurmMissing } from '../slurm-cluster.ts'
import { captureRecords } from './capture-records.ts'

const t = suite('the output of a real Slurm')

t('[FORWARD-2] [ADMIT-7] jobs, nodes and partitions', async (ctx) => {
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}`)
  assertMeanings(await captureRecords(ctx.tmp()))
})
