// The tranches that a host receives for an array of short tasks.

import { rangesSize } from '../../../../protocol/base/ranges.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { capacity, federation, dispatch, hostTranches, runAll, submitJob } from '../pair.ts'

const t = suite('tranches for arrays of short tasks')

/** Returns the sizes of the tranches after the first tasks have finished. */
function trancheSizes(scheduler: string, inputBytes = 0): number[] {
  const [world, home, host] = federation(2, [{}, { scheduler }])
  const cores = { coresTotal: 16, coresFree: 16 }
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity(cores) })
  const inputs = { inputs: inputBytes === 0 ? '' : 'ab'.repeat(32), inputs_bytes: inputBytes }
  const tiny = { cores: 1, memory_mib: 1, walltime_seconds: 10, ...inputs }
  submitJob(world, home!, jobWith({ ...tiny, place: 'remote', tasks: '1-2000', array: 1 }))
  runAll(world, host!, 5)
  return hostTranches(host!).map(({ tasks }) => rangesSize(tasks))
}

t(
  '[CONTRACT-7] tasks placed after the first ones finish are split into tranches, so that some start soon',
  () => {
    assert.equal(trancheSizes('embedded'), [24, 12, 64, 100, 89])
    assert.equal(trancheSizes('slurm', 10_000_000), [24, 12, 64, 100, 89])
  },
)

t('[CONTRACT-7] a cluster gets tasks with small inputs in few tranches', () => {
  assert.equal(trancheSizes('slurm'), [24, 265])
})
