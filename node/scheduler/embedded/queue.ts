// Maintains the embedded executor's in-memory queue: pending, running and finished tasks, and free
// resources. Performs no I/O; the driver keeps it consistent with the records on disk.

import { isDeepStrictEqual } from 'node:util'
import type { Capacity } from '../capacity.ts'
import type { Observation, Submission, TaskStatus } from '../driver.ts'
import type { Handle } from '../processes/starter.ts'
import { rankOf } from '../rank.ts'

export interface Task {
  readonly tranche: Tranche
  readonly taskIndex: number
  readonly directory: string
  /** Path of the task's records, without the extension. */
  readonly base: string
  status: TaskStatus
  /** Process ID of the supervisor while the task runs. */
  pid: number | undefined
  /** Handle of the offer to supervisors, if the task was offered. */
  handle: Handle | undefined
  /** At the last sample. */
  memoryBytes?: number
  memoryBytesPeak: number | undefined
  /** The task was running when the daemon started, so its earlier samples are lost. */
  isRecovered?: boolean
  /** End of the notice period, once the task has been preempted [SPARE-3]. */
  killEpochMs?: number
}

export type Gate =
  | { readonly kind: 'reached'; readonly sinceEpochMs: number }
  | { readonly kind: 'open' | 'expired' }

export interface Tranche {
  readonly sequence: number
  readonly submission: Submission
  /** [GUEST-5] Lower ranks start first. */
  readonly rankMs: number
  /** Identical for consecutive tranches that differ only in their task directories. */
  readonly pool: string
  readonly tasks: ReadonlyMap<number, Task>
  /** Pending tasks, in start order. */
  readonly queued: Set<Task>
  /**
   * The caller has stored the results. The tranche is no longer reported, and is removed when its
   * last task finishes.
   */
  forgotten: boolean
  /** [COPY-2] Undefined for a copy that waits for cores behind a closed gate. */
  gate?: Gate | undefined
  unfinished: number
  /** Number of outstanding start requests that a supervisor may still execute. */
  startRequests: number
}

export interface TaskQueue {
  readonly coresTotal: number
  readonly memoryBytesTotal: number
  coresFree: number
  memoryBytesFree: number
  tasksQueued: number
  readonly tranches: Map<string, Tranche>
  readonly running: Set<Task>
  /** Tranches with queued tasks, in order of rank. */
  waiting: Set<Tranche>
  /** Rentals with tasks that wait for their start. They are not part of the queue. */
  readonly booked: Set<Tranche>
  /** Most recently added tranche. */
  last: Tranche | undefined
  /** The rank of the last local tranche. It does not fall if the clock is set back. */
  localRankMs: number
}

export function emptyQueue(coresTotal: number, memoryBytesTotal: number): TaskQueue {
  return {
    coresTotal,
    memoryBytesTotal,
    coresFree: coresTotal,
    memoryBytesFree: memoryBytesTotal,
    tasksQueued: 0,
    tranches: new Map(),
    running: new Set(),
    waiting: new Set(),
    booked: new Set(),
    last: undefined,
    localRankMs: 0,
  }
}

/** Adds a tranche whose tasks are neither queued nor running yet. */
export function addTranche(
  taskQueue: TaskQueue,
  entry: {
    readonly sequence: number
    readonly submission: Submission
    readonly forgotten: boolean
    readonly baseOf: (taskIndex: number) => string
  },
): Tranche {
  const { sequence, submission, forgotten } = entry
  const tasks = new Map<number, Task>()
  const unfinished = submission.tasks.length
  const { last } = taskQueue
  const pool = last && areAlike(last.submission, submission) ? last.pool : submission.tag
  if (!submission.guest) taskQueue.localRankMs = Math.max(taskQueue.localRankMs, rankOf(submission))
  const tranche: Tranche = {
    sequence,
    submission,
    rankMs: submission.guest ? rankOf(submission) : taskQueue.localRankMs,
    pool,
    tasks,
    queued: new Set(),
    forgotten,
    unfinished,
    startRequests: 0,
  }
  taskQueue.last = tranche
  for (const { taskIndex, directory } of submission.tasks) {
    tasks.set(taskIndex, {
      tranche,
      taskIndex,
      directory,
      base: entry.baseOf(taskIndex),
      status: { kind: 'queued' },
      pid: undefined,
      handle: undefined,
      memoryBytesPeak: undefined,
    })
  }
  taskQueue.tranches.set(submission.tag, tranche)
  return tranche
}

function areAlike(a: Submission, b: Submission): boolean {
  const parts = (one: Submission): unknown => [
    one.command,
    one.environment,
    one.resources,
    one.account,
    one.seenAt,
    one.readOnly,
    one.roots,
    one.inputTree,
    one.hasLargeInputs,
    one.image,
    one.asOwner,
    one.guest,
    one.mayConnect,
    one.startsEpochMs,
  ]
  return isDeepStrictEqual(parts(a), parts(b))
}

export function enqueue(taskQueue: TaskQueue, task: Task): void {
  task.status = { kind: 'queued' }
  task.pid = undefined
  leave(taskQueue, task)
  const { tranche } = task
  tranche.queued.add(task)
  if (tranche.submission.startsEpochMs !== undefined) return void taskQueue.booked.add(tranche)
  taskQueue.tasksQueued++
  if (taskQueue.waiting.has(tranche)) return
  const waiting = [...taskQueue.waiting, tranche]
  const last = waiting.at(-2)
  if (last && byPriority(last, tranche) > 0) waiting.sort(byPriority)
  taskQueue.waiting = new Set(waiting)
}

function byPriority(a: Tranche, b: Tranche): number {
  return a.rankMs - b.rankMs || a.sequence - b.sequence
}

/** `pid` is undefined until the starter has reported it. */
export function setRunning(
  taskQueue: TaskQueue,
  task: Task,
  pid: number | undefined,
  startedEpochMs: number,
): void {
  const { coresPerTask, memoryBytesPerTask } = task.tranche.submission.resources
  leave(taskQueue, task)
  task.status = { kind: 'running', startedEpochMs }
  task.pid = pid
  taskQueue.running.add(task)
  taskQueue.coresFree -= coresPerTask
  taskQueue.memoryBytesFree -= memoryBytesPerTask
}

export function setEnded(taskQueue: TaskQueue, task: Task, status: TaskStatus): void {
  leave(taskQueue, task)
  task.status = status
  task.pid = undefined
  task.tranche.unfinished--
}

/** Keeps a task in the queue until it is released. */
export function hold(taskQueue: TaskQueue, task: Task): void {
  if (task.status.kind !== 'queued' || task.status.held) return
  leave(taskQueue, task)
  if (task.tranche.gate?.kind === 'reached') task.tranche.gate = undefined
  task.status = { kind: 'queued', held: true }
}

export function release(taskQueue: TaskQueue, task: Task): void {
  if (task.status.kind === 'queued' && task.status.held) enqueue(taskQueue, task)
}

export function setSuspended(task: Task, isSuspended: boolean): void {
  if (task.status.kind !== 'running') return
  const { startedEpochMs } = task.status
  task.status = isSuspended
    ? { kind: 'running', startedEpochMs, suspended: true }
    : { kind: 'running', startedEpochMs }
}

/** Returns the held and suspended tasks, for persisting. */
export function heldAndSuspended({ tasks }: Tranche): {
  readonly held: readonly number[]
  readonly suspended: readonly number[]
} {
  const all = [...tasks.values()]
  return {
    held: all
      .filter(({ status }) => status.kind === 'queued' && status.held)
      .map(({ taskIndex }) => taskIndex),
    suspended: all
      .filter(({ status }) => status.kind === 'running' && status.suspended)
      .map(({ taskIndex }) => taskIndex),
  }
}

/** Removes a task from the queue or frees its slot. */
function leave(taskQueue: TaskQueue, task: Task): void {
  const { tranche } = task
  if (tranche.queued.delete(task)) {
    const isBooked = taskQueue.booked.has(tranche)
    if (!isBooked) taskQueue.tasksQueued--
    if (tranche.queued.size === 0) taskQueue[isBooked ? 'booked' : 'waiting'].delete(tranche)
  }
  if (taskQueue.running.delete(task)) {
    taskQueue.coresFree += tranche.submission.resources.coresPerTask
    taskQueue.memoryBytesFree += tranche.submission.resources.memoryBytesPerTask
  }
}

export function observations(taskQueue: TaskQueue): Observation[] {
  const seen: Observation[] = []
  for (const [tag, tranche] of taskQueue.tranches) {
    if (tranche.forgotten) continue
    const rental = tranche.submission.startsEpochMs !== undefined && { isRental: true as const }
    for (const { taskIndex, status } of tranche.tasks.values()) {
      seen.push({ tag, taskIndex, status, ...rental })
    }
  }
  return seen
}

export function capacityOf(
  taskQueue: TaskQueue,
  queue: string,
  walltimeSecondsMax: number,
): Capacity {
  const coresFree = Math.max(0, taskQueue.coresFree)
  return {
    coresTotal: taskQueue.coresTotal,
    coresFree,
    memoryBytesTotal: taskQueue.memoryBytesTotal,
    memoryBytesFree: Math.max(0, taskQueue.memoryBytesFree),
    tasksQueued: taskQueue.tasksQueued,
    tasksRunning: taskQueue.running.size,
    queues: [
      {
        name: queue,
        coresTotal: taskQueue.coresTotal,
        coresFree,
        walltimeSecondsMax,
        memoryBytesPerNodeMax: taskQueue.memoryBytesTotal,
        coresPerNodeMax: taskQueue.coresTotal,
      },
    ],
  }
}
