// Tests which sites can run a task within the deadlines that its owner has set.

import {
  capacityInTime,
  latestStart,
  tasksInTime,
  timesOf,
} from '../../../../protocol/rules/market/deadlines.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('job deadlines in auctions')

const hour = 3_600_000
const now = 1_750_000_000_000
const times = (deadline_ms: number, start_by_ms = 0) =>
  timesOf({ deadline_ms, start_by_ms, walltime_seconds: 3_600 })!
const room = { slots: 2, queueSlots: 3, queueSeconds: 1_800, speedPermille: 1_000 }

t("[AWARD-6] a task's duration is its walltime scaled by the speed of the site", () => {
  assert.equal(latestStart(times(now + 3 * hour), 1_000), now + 2 * hour - 15_000)
  assert.equal(latestStart(times(now + 3 * hour), 2_000), now + 2.5 * hour - 15_000)
  assert.equal(latestStart(times(0, now + hour), 500), now + hour)
  assert.equal(latestStart(times(now + 3 * hour, now + hour), 1_000), now + hour)
  assert.equal(timesOf({ deadline_ms: 0, walltime_seconds: 60 }), undefined)
})

t(
  "[AWARD-6] a bid's free slots and queue slots are each dropped if their start time would miss the deadline",
  () => {
    const at = (ms: number) => capacityInTime(times(now + ms), room, now)
    assert.equal(at(2 * hour), { slots: 2, queueSlots: 3 })
    assert.equal(at(1.4 * hour), { slots: 2, queueSlots: 0 })
    assert.equal(at(hour), { slots: 0, queueSlots: 0 })
    assert.equal(capacityInTime(times(0, now + 600_000), room, now), { slots: 2, queueSlots: 0 })
  },
)

t('a site gets as many tasks as its slots can start consecutively before the deadline', () => {
  const at = (ms: number) => tasksInTime(times(now + ms), room, now)
  assert.equal(at(0.5 * hour), 0)
  assert.equal(at(1.1 * hour), 2)
  assert.equal(at(1.6 * hour), 2 + 3)
  assert.equal(at(3.1 * hour), 2 * 3 + 3 * 2)
})
