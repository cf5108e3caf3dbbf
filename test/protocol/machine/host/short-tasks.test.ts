// The tranches that a host receives for an array of short tasks.

import { rangesSize } from '../../../../protocol/base/ranges.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { capacity, federation, dispatch, hostTranches, runAll, submitJob } from '../pair.ts'

const t = suite('tranches for arrays of short tasks')

t(
  '[CONTRACT-7] tasks placed after the first ones finish are split into tranches, so that some start soon',
  () => {
    const [world, home, host] = federation(2)
    const cores = { coresTotal: 16, coresFree: 16 }
    dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity(cores) })
    const tiny = { cores: 1, memory_mib: 1, walltime_seconds: 10, inputs: '', inputs_bytes: 0 }
    submitJob(world, home!, jobWith({ ...tiny, place: 'remote', tasks: '1-2000', array: 1 }))
    runAll(world, host!, 5)
    const sizes = hostTranches(host!).map(({ tasks }) => rangesSize(tasks))
    assert.equal(sizes, [24, 12, 64, 100, 89])
  },
)
