// Tests that a host at one center wins exactly the guest jobs that plain sbatch can run there, and
// completes them. test/outside/center-profiles.ts runs all profiles, and also compares the charges.

import { suite } from '../../harness.ts'
import { checkCenter } from './guest-runs.ts'
import { profiles } from './profiles.ts'

const t = suite('centers')
/** It has shared and whole nodes, GPUs, and limits at which a job stays pending. */
const profile = profiles.find(({ name }) => name === 'Berkeley Savio')!

t(profile.name, (ctx) => checkCenter(ctx, profile, 1))
