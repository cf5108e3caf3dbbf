// Selects the interruptible tasks that the embedded executor preempts for the site's own pending
// tasks [SPARE-4].
//
// Invariants: pure. A task is preempted only if a local task then starts that could not start
// otherwise. Tasks that were already preempted count as finished, so a pending task never causes
// more preemptions than it needs.

import { isGateClosed } from './gates.ts'
import { nextStarts } from './next-starts.ts'
import type { Task, TaskQueue, Tranche } from './queue.ts'

/** Returns the tasks to preempt now, youngest first. */
export function tasksToPreempt(
  taskQueue: TaskQueue,
  nowEpochMs: number,
  graceSeconds: number,
): Task[] {
  const interruptible = [...taskQueue.running].filter(
    ({ tranche }) => tranche.submission.noticeSeconds !== undefined,
  )
  const candidates = interruptible.filter((task) => task.killEpochMs === undefined)
  if (candidates.length === 0) return []
  const leaving = interruptible.filter((task) => task.killEpochMs !== undefined)
  // Tranches that are ahead of a local one would get the freed resources first.
  const waiting = [...taskQueue.waiting]
  const ahead = waiting.slice(0, waiting.findLastIndex(mayPreempt) + 1)
  const firm = ahead.filter(({ submission }) => submission.noticeSeconds === undefined)
  const local = { ...taskQueue, waiting: new Set(firm) }
  const startsWithout = (tasks: readonly Task[]): Task[] =>
    nextStarts(without(local, tasks), nowEpochMs, graceSeconds)
  const needed = sizeOf(startsWithout(interruptible))
  const isEnough = (tasks: readonly Task[]): boolean => {
    const freed = sizeOf([...leaving, ...tasks])
    return (
      taskQueue.coresFree + freed.cores >= needed.cores &&
      taskQueue.memoryBytesFree + freed.memoryBytes >= needed.memoryBytes
    )
  }
  // The set is in start order, which breaks ties within a millisecond.
  let chosen: Task[] = []
  for (const task of candidates.toReversed().sort((a, b) => startOf(b) - startOf(a))) {
    if (isEnough(chosen)) break
    chosen.push(task)
  }
  // A large task may have made the younger ones unnecessary.
  for (const task of chosen.toReversed()) {
    const others = chosen.filter((one) => one !== task)
    if (isEnough(others)) chosen = others
  }
  const localStarts = (tasks: readonly Task[]): number =>
    startsWithout(tasks).filter(({ tranche }) => mayPreempt(tranche)).length
  const helps = localStarts([...leaving, ...chosen]) > localStarts(leaving)
  return helps ? chosen : []
}

/** A copy may never get the right to run. */
function mayPreempt(tranche: Tranche): boolean {
  const { guest, noticeSeconds } = tranche.submission
  return !guest && noticeSeconds === undefined && !isGateClosed(tranche)
}

function startOf({ status }: Task): number {
  return status.kind === 'running' ? status.startedEpochMs : Number.MAX_SAFE_INTEGER
}

/** Returns the queue as it would be after these running tasks have finished. */
function without(taskQueue: TaskQueue, tasks: readonly Task[]): TaskQueue {
  const { cores, memoryBytes } = sizeOf(tasks)
  const running = new Set(taskQueue.running)
  for (const task of tasks) running.delete(task)
  return {
    ...taskQueue,
    coresFree: taskQueue.coresFree + cores,
    memoryBytesFree: taskQueue.memoryBytesFree + memoryBytes,
    running,
  }
}

function sizeOf(tasks: readonly Task[]): { readonly cores: number; readonly memoryBytes: number } {
  let [cores, memoryBytes] = [0, 0]
  for (const { tranche } of tasks) {
    cores += tranche.submission.resources.coresPerTask
    memoryBytes += tranche.submission.resources.memoryBytesPerTask
  }
  return { cores, memoryBytes }
}
