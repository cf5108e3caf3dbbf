// Applies the backfill rule to the embedded executor's queue. Pure.

import { startable } from './backfill.ts'
import { bookingsOf } from './bookings.ts'
import type { Task, TaskQueue, Tranche } from './queue.ts'

/** Returns the pending tasks to start now, in order. */
export function nextStarts(taskQueue: TaskQueue, nowEpochMs: number, graceSeconds: number): Task[] {
  if (taskQueue.coresFree <= 0 || taskQueue.waiting.size === 0) return []
  const queue: Tranche[] = []
  let isPreempting: boolean | undefined
  for (const tranche of taskQueue.waiting) {
    if (tranche.submission.noticeSeconds !== undefined) {
      // An interruptible task would take the resources that a preemption is freeing.
      isPreempting ??= [...taskQueue.running].some((task) => task.killEpochMs !== undefined)
      if (isPreempting) continue
    }
    if (queue.push(tranche) === 100) break
  }
  const needOf = ({
    submission: { resources, gateSeconds = 0 },
  }: Tranche): {
    cores: number
    memoryBytes: number
    walltimeMs: number
  } => ({
    cores: resources.coresPerTask,
    memoryBytes: resources.memoryBytesPerTask,
    walltimeMs: (resources.walltimeSeconds + gateSeconds + graceSeconds) * 1_000,
  })
  const counts = startable({
    free: { cores: taskQueue.coresFree, memoryBytes: taskQueue.memoryBytesFree },
    queue: queue.map((tranche) => ({ ...needOf(tranche), count: tranche.queued.size })),
    running: () =>
      [...taskQueue.running].map((task) => {
        const need = needOf(task.tranche)
        const started = task.status.kind === 'running' ? task.status.startedEpochMs : nowEpochMs
        const endsEpochMs = Math.min(started + need.walltimeMs, task.killEpochMs ?? Infinity)
        return { ...need, endsEpochMs }
      }),
    bookings: bookingsOf(taskQueue, nowEpochMs, graceSeconds),
    nowEpochMs,
  })
  return queue.flatMap((tranche, i) => take(tranche.queued, counts[i] ?? 0))
}

function take(tasks: Iterable<Task>, count: number): Task[] {
  const taken: Task[] = []
  for (const task of tasks) {
    if (taken.length === count) break
    taken.push(task)
  }
  return taken
}
