// Tests each host's share of the pending tasks, against assigning one task at a time to the slot
// that would finish it first.

import { lanesOf, sharesOf, type Lanes } from '../../../../protocol/rules/market/late-binding.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'

const t = suite('distribution of pending tasks among hosts')

/** Assigns each task to the slot that finishes it first, and returns when the last task ends. */
function lastEnd(waiting: number, hosts: readonly Lanes[]): number {
  const slots = hosts.flatMap(({ taskMs, freeMs }) => freeMs.map((free) => ({ taskMs, free })))
  let last = 0
  for (let task = 0; task < waiting; task++) {
    const best = slots.reduce((a, b) => (a.free + a.taskMs <= b.free + b.taskMs ? a : b))
    best.free += best.taskMs
    last = Math.max(last, best.free)
  }
  return last
}

const lanes = fc.record({
  taskMs: fc.integer({ min: 1, max: 50 }),
  freeMs: fc.array(fc.integer({ min: 0, max: 100 }), { minLength: 1, maxLength: 5 }),
})

t(
  "[AWARD-5] a host's share is the number of tasks it can finish within the optimal makespan",
  async () => {
    await always(
      fc.property(
        fc.integer({ min: 1, max: 40 }),
        fc.array(lanes, { minLength: 1, maxLength: 4 }),
        (waiting, hosts) => {
          const end = lastEnd(waiting, hosts)
          const by = (timeMs: number): number[] =>
            hosts.map(({ taskMs, freeMs }) =>
              freeMs.reduce(
                (sum, free) => sum + Math.max(0, Math.floor((timeMs - free) / taskMs)),
                0,
              ),
            )
          assert.equal(
            sharesOf(waiting, hosts),
            by(end).map((count) => Math.min(waiting, count)),
          )
          const before = by(end - 1).reduce((sum, count) => sum + count, 0)
          assert.ok(before < waiting, 'not all tasks could finish earlier')
        },
      ),
    )
  },
)

t('a slow host gets no task that a fast host would finish sooner', () => {
  const fast = { taskMs: 600, freeMs: Array<number>(64).fill(0) }
  const slow = { taskMs: 800, freeMs: Array<number>(36).fill(0) }
  assert.equal(sharesOf(44, [fast, slow]), [44, 0])
  assert.equal(sharesOf(80, [fast, slow]), [64, 36])
  assert.equal(sharesOf(1_500, [fast, slow]), [1_088, 432])
})

t(
  'no task is distributed if there are no hosts or no tasks, and huge time estimates do not overflow',
  () => {
    assert.equal(sharesOf(5, []), [])
    assert.equal(sharesOf(0, [{ taskMs: 1, freeMs: [0] }]), [0])
    const far = { taskMs: Number.MAX_SAFE_INTEGER, freeMs: [Number.MAX_SAFE_INTEGER] }
    assert.equal(sharesOf(100_000, [far, { taskMs: 1_000, freeMs: [0] }]), [0, 100_000])
  },
)

t(
  "the time at which a slot becomes free is estimated from the host's running and queued tasks",
  () => {
    const taskMs = 100
    assert.equal(lanesOf({ slots: 2, ranMs: [30], queued: 0, taskMs }).freeMs, [0, 70])
    assert.equal(lanesOf({ slots: 2, ranMs: [30], queued: 3, taskMs }).freeMs, [200, 170])
    assert.equal(lanesOf({ slots: 0, ranMs: [], queued: 1, taskMs }).freeMs, [100])
  },
)

t(
  'a host that runs more tasks than it bid is assumed to have more slots, unless the tasks are about to end',
  () => {
    const taskMs = 100
    const three = lanesOf({ slots: 1, ranMs: [10, 20, 30], queued: 0, taskMs })
    assert.equal(three.freeMs, [70, 80, 90])
    const ending = lanesOf({ slots: 2, ranMs: [101, 102, 5, 6], queued: 0, taskMs })
    assert.equal(ending.freeMs, [94, 95])
    const unreported = lanesOf({ slots: 2, ranMs: [91, 92, 5, 6], queued: 0, taskMs })
    assert.equal(unreported.freeMs, [94, 95], 'the next task is reported before the previous end')
    assert.equal(lanesOf({ slots: 1, ranMs: [250], queued: 0, taskMs }).freeMs, [150])
  },
)
