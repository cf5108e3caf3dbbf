// Sites change their protocol number during a run, with open work and under faults. The run checks
// all laws, the ledgers and an audit.

import { assert, suite } from '../harness.ts'
import { profileOf } from './profile.ts'
import { runAudited } from './run.ts'

const t = suite('simulated upgrades')

for (const kind of ['crashes', 'lossy', 'copies']) {
  t(`[PROTOCOL-4] no job, result or credit is lost while sites upgrade: ${kind}`, async () => {
    for (const seed of [1, 2]) {
      const { world } = await runAudited({ ...profileOf(seed, { kind, sites: 3 }), upgrades: true })
      assert.equal(new Set(world.machines.map(({ protocol }) => protocol)), new Set([3]))
    }
  })
}
