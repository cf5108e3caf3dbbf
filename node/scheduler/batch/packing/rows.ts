// Derives a row for each task from the row of the job that it shares, and from the task's records.
// The rest of the engine then sees one job per task.
//
// Invariant: a task can forge its records, so one task of a running job always remains running, and
// the last one ends with the job.

import { clock } from '../../../system/clock.ts'
import { readEnd, readRecord, readStart, type EndRecord } from '../../processes/task-records.ts'
import type { BatchRow } from '../dialect.ts'
import { noDirectoryCode } from '../job-script.ts'
import { indexRows } from '../rows.ts'
import { isAlive, type BatchTask } from '../task-state.ts'

export interface Packing {
  readonly tasksPerJob: number
  /** By job position, as last reported. */
  jobRows: ReadonlyMap<number, BatchRow>
}

interface PackedTranche {
  readonly submission: { readonly tag: string }
  readonly tasks: readonly BatchTask[]
  readonly jobId: string | undefined
  readonly packing?: Packing
}

/** Time allowed for a record to become visible on a shared file system. */
const recordDelayMsMax = 120_000

/** Groups the tasks by the position of their job. */
export function tasksByJob(tasks: readonly BatchTask[], { tasksPerJob }: Packing): BatchTask[][] {
  return [...Map.groupBy(tasks, ({ position }) => Math.floor(position / tasksPerJob)).values()]
}

/** Replaces the rows of the tranche's job if its tasks share jobs. Omits finished tasks. */
export function unpackRows(rows: readonly BatchRow[], tranche: PackedTranche): readonly BatchRow[] {
  const { packing, jobId, submission } = tranche
  if (!packing || jobId === undefined) return rows
  const { tag } = submission
  const isOwn = (row: BatchRow): boolean => row.tag === tag && row.jobId === jobId
  const groups = tasksByJob(tranche.tasks, packing)
  packing.jobRows = indexRows(rows.filter(isOwn), jobId, groups.length)
  const blank = { tag, jobId, startEpochMs: 0, endEpochMs: 0, exitCode: undefined, reason: '' }
  const unpacked = groups.flatMap((tasks, at): BatchRow[] => {
    const open = tasks.filter(({ status }) => status.kind !== 'ended')
    const locked = open.filter(isLocked)
    const others = open.filter((task) => !locked.includes(task))
    const job = packing.jobRows.get(at)
    return [
      ...locked.map(({ position, cancelled }): BatchRow => ({
        ...blank,
        positions: [position],
        phase: cancelled ? 'cancelled' : 'held',
      })),
      ...(job ? rowsInJob(others, job) : []),
    ]
  })
  return [...rows.filter((row) => !isOwn(row)), ...unpacked]
}

/** Returns whether the driver has prevented the task from starting. */
export function isLocked({ base, cancelled, isHeld }: BatchTask): boolean {
  if (!cancelled && !isHeld) return false
  const { kind } = readStart(base)
  return kind === 'held' || (kind === 'cancelled' && cancelled)
}

function rowsInJob(tasks: readonly BatchTask[], job: BatchRow): BatchRow[] {
  const { phase } = job
  if (phase === 'queued' || phase === 'held' || phase === 'stuck') {
    return tasks.map(({ position }) => ({ ...job, positions: [position] }))
  }
  const records = tasks.map(({ base }) => readEnd(base))
  const isEnding = records.every((record) => record !== undefined)
  const lastEpochMs = Math.max(...records.map((record) => record?.epochMs ?? 0))
  return tasks.flatMap((task, at) => {
    const record = records[at]
    const row = isAlive(phase)
      ? whileRunning(task, isEnding ? undefined : record, job)
      : record
        ? afterJob(task, record, { job, isLast: isEnding && record.epochMs === lastEpochMs })
        : withoutRecord(task, job)
    return row ? { ...row, positions: [task.position] } : []
  })
}

function whileRunning(task: BatchTask, record: EndRecord | undefined, job: BatchRow): BatchRow {
  if (record && !isExplainedByJob(task, record)) return ownRow(task, record, job)
  return !record && readRecord(`${task.base}.paused`) ? { ...job, phase: 'suspended' } : job
}

function afterJob(
  task: BatchTask,
  record: EndRecord,
  { job, isLast }: { readonly job: BatchRow; readonly isLast: boolean },
): BatchRow {
  const isByJob = job.phase !== 'exited' && isExplainedByJob(task, record)
  const row = isByJob ? job : ownRow(task, record, job)
  return { ...row, endEpochMs: isLast ? job.endEpochMs : record.epochMs }
}

/** Only the outcome of the job shows whether the scheduler has terminated such a task, and why. */
function isExplainedByJob({ cancelled }: BatchTask, { how, exitCode }: EndRecord): boolean {
  return !cancelled && (how === 'cancelled' || (how === 'exited' && exitCode === 137))
}

function ownRow({ cancelled }: BatchTask, record: EndRecord, job: BatchRow): BatchRow {
  const { cpuMs: _, memoryBytesPeak: __, ...shared } = job
  const { exitCode, epochMs: endEpochMs } = record
  return { ...shared, phase: cancelled ? 'cancelled' : 'exited', exitCode, endEpochMs, reason: '' }
}

/** The exit code of the job is not that of the task. */
function withoutRecord({ base }: BatchTask, job: BatchRow): BatchRow | undefined {
  const start = readStart(base)
  if (start.kind === 'claimed' && start.job !== job.jobId) return undefined
  const hasStarted = start.kind !== 'absent'
  if (job.phase !== 'exited' || (!hasStarted && job.exitCode === noDirectoryCode)) return job
  if (clock.now() < job.endEpochMs + recordDelayMsMax) return undefined
  return hasStarted
    ? { ...job, exitCode: 137 }
    : { ...job, phase: 'lost', reason: 'the job that the task shared did not start it' }
}
