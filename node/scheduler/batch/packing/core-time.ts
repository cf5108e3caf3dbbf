// [UNIT-3] Attributes the core time that the scheduler has allocated to the tasks that used it.

import type { BatchRow } from '../dialect.ts'
import type { BatchTask } from '../task-state.ts'
import { tasksByJob, type Packing } from './rows.ts'

type Interval = readonly [fromMs: number, untilMs: number]

/** Longer gaps between the times of a job and of its task are outages or suspensions. */
const overheadMsMax = 10_000

/** Sets `coreMs` of the tasks that have finished, if the size of their job is known. */
export function noteCoreTime(
  { tasks, packing }: { readonly tasks: readonly BatchTask[]; readonly packing?: Packing },
  rowsByPosition: ReadonlyMap<number, BatchRow>,
): void {
  const groups = packing && tasksByJob(tasks, packing)
  if (packing) for (const task of tasks) noteOccupied(task, rowsByPosition.get(task.position))
  for (const task of tasks) {
    const { status, position } = task
    // The rows of a job on several nodes may describe only a part of it.
    if (task.isMultiNode || status.kind === 'queued') continue
    const row = rowsByPosition.get(task.jobPosition)
    if (row?.cores && row.phase !== 'queued' && row.phase !== 'held') task.jobCores = row.cores
    if (status.kind !== 'ended' || status.coreMs !== undefined || !task.jobCores) continue
    const sharing = (packing && groups?.[Math.floor(position / packing.tasksPerJob)]) ?? [task]
    const all = sharing.map(intervalOf)
    const coreMs = Math.round(task.jobCores * shareMs(intervalOf(task), all))
    task.status = { ...status, coreMs }
  }
}

/** The row of a task starts with its job, and that of the last task also ends with it (rows.ts). */
function noteOccupied(task: BatchTask, row: BatchRow | undefined): void {
  const { status } = task
  if (status.kind !== 'ended' || task.occupied || !row?.startEpochMs) return
  const { startedEpochMs, endedEpochMs } = status
  if (startedEpochMs === endedEpochMs) return
  const overhead = (ms: number): number => Math.min(overheadMsMax, Math.max(0, ms))
  task.occupied = [
    startedEpochMs - overhead(startedEpochMs - row.startEpochMs),
    endedEpochMs + overhead(row.endEpochMs - endedEpochMs),
  ]
}

function intervalOf({ status, occupied }: BatchTask): Interval {
  if (occupied) return occupied
  if (status.kind === 'queued') return [0, 0]
  return [status.startedEpochMs, status.kind === 'ended' ? status.endedEpochMs : Infinity]
}

/** Divides each moment of `own` equally among the intervals that contain it. `all` includes `own`. */
export function shareMs([fromMs, untilMs]: Interval, all: readonly Interval[]): number {
  const changes = all
    .flatMap(([from, until]) => [
      { atMs: from, by: 1 },
      { atMs: until, by: -1 },
    ])
    .toSorted((a, b) => (a.atMs === b.atMs ? 0 : a.atMs - b.atMs))
  let [sum, running, sinceMs] = [0, 0, fromMs]
  for (const { atMs, by } of changes) {
    const nowMs = Math.min(untilMs, Math.max(fromMs, atMs))
    if (nowMs > sinceMs) sum += (nowMs - sinceMs) / running
    sinceMs = nowMs
    running += by
  }
  return sum
}
