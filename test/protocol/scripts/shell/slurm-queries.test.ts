// Tests that the scan follows a script that asks Slurm for its own path.

import { assert, suite } from '../../../harness.ts'
import { scanIn, summary } from './scan-fixture.ts'

const t = suite("scanning a script's queries to Slurm")

for (const [query, isScript] of [
  ["scontrol show job $SLURM_JOB_ID | awk -F= '/Command=/{print $2}'", true],
  [String.raw`scontrol show jobid -dd "$SLURM_JOB_ID" | grep -oP 'Command=\K.*' | head -n 1`, true],
  ['squeue -h -j $SLURM_JOB_ID -o %o', true],
  ['squeue -hj $SLURM_JOB_ID --Format=Command:200 | xargs', true],
  ['squeue -h -j $SLURM_JOB_ID -o %O', false],
  ['scontrol show job $SLURM_JOB_ID | grep StdOut | cut -d= -f2', false],
] as const) {
  t(`[VAR-12] ${query}`, (ctx) => {
    const home = ctx.tmp()
    const script = `#!/bin/bash\ncat "$(dirname "$(${query})")/par.txt"\n`
    const slurmCommand = `${home}/scripts/job.sh`
    const scan = scanIn(home, { '../scripts/par.txt': '' }, script, { slurmCommand })
    assert.equal(summary(home, scan).includes('read ~/scripts/par.txt'), isScript)
  })
}
