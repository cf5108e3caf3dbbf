// Tests how the largest combinations of resources for one task are derived from a scheduler's
// queues.

import type { QueueCapacity } from '../../../node/scheduler/capacity.ts'
import { largestNodes, largestTasks } from '../../../node/scheduler/largest.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('largest task sizes that queues allow')

const gib = 2 ** 30
const hour = 3_600

function queue(
  cores: number,
  memoryGib: number,
  hours: number,
  more: Partial<QueueCapacity> = {},
): QueueCapacity {
  return {
    name: 'q',
    coresTotal: 99,
    coresFree: 9,
    coresPerNodeMax: cores,
    memoryBytesPerNodeMax: memoryGib * gib,
    walltimeSecondsMax: hours * hour,
    ...more,
  }
}

function seen(queues: readonly QueueCapacity[], walltimeHoursMax = 1_000): unknown {
  return largestTasks(queues, walltimeHoursMax * hour).map((one) => [
    one.cores,
    one.memory_mib / 1_024,
    one.walltime_seconds / hour,
  ])
}

t('no per-queue size limits are listed if one queue has the maximum of every resource', () => {
  assert.equal(seen([queue(64, 128, 24)]), [])
  assert.equal(seen([queue(64, 128, 24), queue(8, 16, 24)]), [])
  assert.equal(seen([queue(64, 128, 24), queue(0, 0, 99)]), [], 'its nodes are all down')
  assert.equal(seen([queue(64, 128, 24), queue(8, 16, 48)], 12), [], 'the site allows 12 hours')
})

t('large nodes in one queue and long walltimes in another are listed separately', () => {
  const short = queue(64, 128, 1)
  const long = queue(4, 8, 168)
  assert.equal(seen([long, short]), [
    [64, 128, 1],
    [4, 8, 168],
  ])
  const nodes = largestNodes([
    { cores: 64, memoryBytes: 32 * gib },
    { cores: 8, memoryBytes: 128 * gib },
    { cores: 8, memoryBytes: 64 * gib },
    { cores: 64, memoryBytes: 32 * gib },
  ])
  assert.equal(seen([queue(64, 128, 24, { nodes })]), [
    [64, 32, 24],
    [8, 128, 24],
  ])
})

t(
  'beyond 16 node types, the smaller ones are merged into one with their maximum cores and memory',
  () => {
    const nodes = Array.from({ length: 40 }, (_, at) => ({
      cores: 100 - at,
      memoryBytes: (at + 1) * gib,
    }))
    const kept = largestNodes(nodes)
    assert.equal(
      [kept.length, kept[0], kept.at(-1)],
      [16, { cores: 100, memoryBytes: gib }, { cores: 85, memoryBytes: 40 * gib }],
    )
  },
)
