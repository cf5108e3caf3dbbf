// Tests that a host at each center of test/e2e/centers/profiles.ts wins exactly the guest jobs that
// plain sbatch can run there, completes them, and bills the core time that Slurm records.
// time limit: 5400 s

import { checkCenter } from '../e2e/centers/guest-runs.ts'
import { profiles } from '../e2e/centers/profiles.ts'
import { assert, suite } from '../harness.ts'

const t = suite('profiles of centers')
const billingErrorMax = 0.05
/** sacct counts whole seconds, and includes the start and end of a job script. */
const sleepSeconds = 60

for (const profile of profiles) {
  t(profile.name, async (ctx) => {
    const { billed, used } = await checkCenter(ctx, profile, sleepSeconds)
    assert.ok(Math.abs(billed - used) <= billingErrorMax * used, `billed ${billed} of ${used}`)
  })
}
