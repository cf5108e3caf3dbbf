// Tests which tasks may start: with examples for each rule, and with random queues, in which the
// first waiting task must never be delayed.

import {
  startable,
  type QueueEntry,
  type RunningTask,
} from '../../../../node/scheduler/embedded/backfill.ts'
import type { Span } from '../../../../node/scheduler/embedded/profile.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'

const t = suite('backfill in the embedded executor')

const entry = (cores: number, walltimeMs: number, count = 1): QueueEntry => ({
  cores,
  memoryBytes: cores,
  walltimeMs,
  count,
})
const busy = (cores: number, endsEpochMs: number): RunningTask => ({
  cores,
  memoryBytes: cores,
  endsEpochMs,
})

function starts(
  total: number,
  running: readonly RunningTask[],
  queue: readonly QueueEntry[],
): number[] {
  const used = running.reduce((sum, task) => sum + task.cores, 0)
  const free = { cores: total - used, memoryBytes: total - used }
  return startable({ free, running: () => running, queue, nowEpochMs: 0 })
}

t('starts the tasks that fit, in queue order', () => {
  assert.equal(starts(8, [], [entry(1, 10, 3), entry(2, 10, 2), entry(1, 10)]), [3, 2, 1])
  assert.equal(starts(4, [], [entry(1, 10, 9)]), [4])
})

t('backfills a short task ahead of a waiting one', () => {
  assert.equal(starts(8, [busy(6, 100)], [entry(8, 50), entry(2, 100)]), [0, 1])
})

t('does not backfill a long task onto cores that the first waiting task needs', () => {
  assert.equal(starts(8, [busy(6, 100)], [entry(8, 50), entry(2, 101)]), [0, 0])
})

t('backfills a long task onto cores that the first waiting task will not need', () => {
  assert.equal(starts(8, [busy(5, 100)], [entry(4, 50), entry(1, 9_999, 9)]), [0, 3])
  assert.equal(starts(8, [busy(5, 100)], [entry(6, 50), entry(1, 9_999, 9)]), [0, 2])
})

t('limits starts by memory as well as by cores', () => {
  const free = { cores: 8, memoryBytes: 10 }
  const queue = [{ cores: 1, memoryBytes: 4, walltimeMs: 1, count: 9 }]
  assert.equal(startable({ free, running: () => [], queue, nowEpochMs: 0 }), [2])
})

/** Returns the earliest start of the first entry if no other task starts. */
function promised(total: number, running: readonly RunningTask[], first: QueueEntry): number {
  let free = total - running.reduce((sum, task) => sum + task.cores, 0)
  if (free >= first.cores) return 0
  for (const task of running.toSorted((a, b) => a.endsEpochMs - b.endsEpochMs)) {
    free += task.cores
    if (free >= first.cores) return task.endsEpochMs
  }
  return Infinity
}

t('never delays the first waiting task, and never overcommits', async () => {
  const total = 8
  const cores = fc.integer({ min: 1, max: total })
  const time = fc.integer({ min: 1, max: 100 })
  const entries = fc.array(fc.tuple(cores, time, fc.integer({ min: 1, max: 3 })), {
    minLength: 1,
    maxLength: 6,
  })
  const holdings = fc.array(fc.tuple(cores, time), { maxLength: 6 })
  await always(
    fc.property(holdings, entries, (held, asked) => {
      const running: RunningTask[] = []
      let used = 0
      for (const [count, ends] of held) {
        if (used + count > total) continue
        used += count
        running.push(busy(count, ends))
      }
      const queue = asked.map(([count, walltimeMs, tasks]) => entry(count, walltimeMs, tasks))
      const counts = starts(total, running, queue)
      const begun = (from: number, to: number): RunningTask[] =>
        queue
          .slice(from, to)
          .flatMap((one, i) =>
            Array.from({ length: counts[from + i] ?? 0 }, () => busy(one.cores, one.walltimeMs)),
          )
      const all = [...running, ...begun(0, queue.length)]
      assert.ok(
        all.reduce((sum, task) => sum + task.cores, 0) <= total,
        'the cores are not overcommitted',
      )
      const waits = queue.findIndex((one, i) => (counts[i] ?? 0) < one.count)
      const first = queue[waits]
      if (!first) return
      const before = promised(total, [...running, ...begun(0, waits + 1)], first)
      assert.ok(promised(total, all, first) <= before, 'the first waiting task is not delayed')
    }),
  )
})

function booking(cores: number, startsEpochMs: number, endsEpochMs: number): Span {
  return { cores, memoryBytes: cores, startsEpochMs, endsEpochMs }
}

function startsAround(
  bookings: readonly Span[],
  running: readonly RunningTask[],
  queue: readonly QueueEntry[],
): number[] {
  const left = 8 - running.reduce((sum, task) => sum + task.cores, 0)
  const free = { cores: left, memoryBytes: left }
  return startable({ free, running: () => running, queue, bookings, nowEpochMs: 0 })
}

t('starts no task that would use the cores or memory of an advance reservation', () => {
  assert.equal(startsAround([booking(6, 100, 200)], [], [entry(1, 100, 9)]), [8])
  assert.equal(startsAround([booking(6, 100, 200)], [], [entry(1, 101, 9)]), [2])
  assert.equal(startsAround([booking(6, 100, 200)], [busy(2, 150)], [entry(1, 101)]), [0])
  const memory = { ...booking(1, 100, 200), memoryBytes: 7 }
  assert.equal(startsAround([memory], [], [entry(1, 101, 9)]), [1])
})

t(
  'backfills before a reservation without delaying the task that waits for the reservation to end',
  () => {
    const queue = [entry(8, 150), entry(2, 201), entry(2, 200), entry(6, 100)]
    assert.equal(startsAround([booking(6, 100, 200)], [], queue), [0, 0, 1, 1])
  },
)

t('never overcommits before, during or after reservations', async () => {
  const [cores, time] = [fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 50 })]
  const bookings = fc.array(fc.tuple(cores, time, time), { minLength: 1, maxLength: 2 })
  await always(
    fc.property(bookings, fc.array(fc.tuple(cores, time, cores)), (booked, asked) => {
      const spans = booked.map(([size, start, length]) => booking(size, start, start + length))
      const queue = asked.map(([size, walltimeMs, count]) => entry(size, walltimeMs, count))
      const counts = startsAround(spans, [], queue)
      const all = [
        ...spans,
        ...counts.map((count, i) => booking(count * queue[i]!.cores, 0, queue[i]!.walltimeMs)),
      ]
      for (const { startsEpochMs: at } of all) {
        const active = all.filter((one) => one.startsEpochMs <= at && at < one.endsEpochMs)
        assert.ok(active.reduce((sum, one) => sum + one.cores, 0) <= 8)
      }
    }),
  )
})
