// Tests which scripts stay in the home's scheduler because only it can apply their options.

import type { BatchJob } from '../../../../cli/compat/batch/submission.ts'
import { whyDiffersElsewhere } from '../../../../cli/compat/native/submit-commands.ts'
import { readDirectives } from '../../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("the schedulers' submission commands")

function whyStays(directive: string): string | undefined {
  const script = `#!/bin/sh\n${directive}\ntrue\n`
  const read = readDirectives(script)
  assert.ok(read.ok)
  const { dialect, options } = read.value
  const job = { dialect, options } as BatchJob
  return whyDiffersElsewhere({ job, directives: read.value }, script, '/work')
}

t('[NATIVE-4] a job that uses a reservation stays', () => {
  for (const directive of ['#SBATCH --reservation=class', '#SBATCH --reserv class', '#BSUB -U c']) {
    assert.equal(whyStays(directive), 'it uses a reservation at this site')
  }
  for (const directive of ['#SBATCH --reservation=', '#SBATCH --qos=high', '#BSUB -q long']) {
    assert.equal(whyStays(directive), undefined)
  }
})
