// Decides the state of a task at a command-line scheduler, from three sources: the scheduler's row,
// the records that the job script left in the task's directory, and the accounting, for tasks that
// the scheduler no longer shows.
//
// Invariant: a task counts as ended only if a source says so. A task that no source mentions keeps
// its last state. It counts as lost only when the accounting does not know it either, and one of
// two things is true: it can no longer run by its own walltime, or it never started and the
// scheduler has not shown it for a while.

import { join } from 'node:path'
import { clock } from '../../system/clock.ts'
import type { EndedHow, EndedTask, Submission, TaskStatus } from '../driver.ts'
import { readEnd, readRecord, readStart, type EndRecord } from '../processes/task-records.ts'
import type { BatchPhase, BatchRow } from './dialect.ts'
import { claimedElsewhereCode, noDirectoryCode } from './job-script.ts'

export interface BatchTask {
  readonly taskIndex: number
  /** Its place in the submission, from which its array index comes. */
  readonly position: number
  /** The path of its records without their extensions. */
  readonly base: string
  status: TaskStatus
  /**
   * We have asked the scheduler to end it. A task that still waited in an array may then vanish
   * from the output.
   */
  cancelled: boolean
  /** Why the scheduler will never start it. It is cancelled for that reason. */
  stuck: string | undefined
  /** Since when the scheduler answers and does not show the task, or not how it ended. */
  missingSinceEpochMs: number | undefined
  /** When the accounting last answered without knowing how it ended; 0: never. */
  unknownEpochMs: number
  /** When the accounting last gave no answer; 0: never. */
  unheardEpochMs: number
  /** The position whose job runs it, or is to run it; see job-of-task.ts. */
  jobPosition: number
  /** What that job had used before this task; undefined when this is its first. */
  cpuMsBefore: number | undefined
  /** Only the job of this position may start it. */
  isHeld: boolean
  /** What the job of this position has begun. */
  readonly ownJob: {
    /** The position of the task that it runs, or ran last. */
    latest: number
    /** How many lines of its `.next` file have been read. */
    read: number
    isOver: boolean
  }
}

/**
 * How long a record may take to become visible on a shared file system, and a failed node to be
 * given up.
 */
const patienceMs = 120_000
/** After this time, an accounting that does not answer is no longer waited for. */
const unheardMsMax = 3_600_000

export function batchTasks(submission: Submission): BatchTask[] {
  return submission.tasks.map(({ taskIndex, directory }, position) => ({
    taskIndex,
    position,
    base: join(directory, '.gridnode', submission.tag),
    status: { kind: 'queued' },
    cancelled: false,
    stuck: undefined,
    missingSinceEpochMs: undefined,
    unknownEpochMs: 0,
    unheardEpochMs: 0,
    jobPosition: position,
    cpuMsBefore: undefined,
    isHeld: false,
    ownJob: { latest: position, read: 0, isOver: false },
  }))
}

export function isAlive(phase: BatchPhase): boolean {
  return (
    phase === 'queued' ||
    phase === 'held' ||
    phase === 'stuck' ||
    phase === 'running' ||
    phase === 'suspended'
  )
}

/** Updates `task.status` from the scheduler's row and the records. */
export function updateStatus(
  task: BatchTask,
  row: BatchRow | undefined,
  walltimeSeconds: number,
): void {
  if (task.status.kind === 'ended') return
  if (row && isAlive(row.phase)) {
    task.missingSinceEpochMs = undefined
    task.status =
      row.phase === 'running' || row.phase === 'suspended'
        ? running(task, row.startEpochMs, row.phase === 'suspended')
        : waiting(row)
    return
  }
  const ended = isJobKnown(task) && row && endedByRow(task, row)
  task.status = byWhom(task, ended || unmentioned(task, walltimeSeconds))
}

/**
 * Only our own `cancel` counts as cancelled. Any other end in the scheduler was not asked for by
 * the owner.
 */
function byWhom({ cancelled }: BatchTask, status: TaskStatus): TaskStatus {
  if (status.kind !== 'ended' || status.how !== 'cancelled' || cancelled) return status
  const said = status.words === undefined ? '' : ` (${status.words})`
  const words = `somebody at the site ended it in the scheduler${said}`
  return { ...status, how: 'stopped', words }
}

/**
 * Whether we know the job that runs the task. The start record names it, even if the driver has not
 * read that job's list yet. If it is another one, the task is corrected, and the row does not
 * count.
 */
function isJobKnown(task: BatchTask): boolean {
  const start = readStart(task.base)
  if (start.kind !== 'claimed' || start.jobPosition === task.jobPosition) return true
  task.jobPosition = start.jobPosition
  return false
}

/** Updates a task that the query no longer shows, from the accounting. */
export function updateFromAccounting(task: BatchTask, row: BatchRow): void {
  if (task.status.kind === 'ended' || isAlive(row.phase) || !isJobKnown(task)) return
  const ended = endedByRow(task, row)
  if (ended) task.status = byWhom(task, ended)
}

function waiting({ phase, startEpochMs, reason }: BatchRow): TaskStatus {
  return {
    kind: 'queued',
    ...(phase === 'held' ? { held: true } : {}),
    ...(startEpochMs > 0 ? { startsEpochMs: startEpochMs } : {}),
    ...(reason === '' ? {} : { words: reason }),
  }
}

function running(task: BatchTask, startEpochMs: number, suspended: boolean): TaskStatus {
  // Kept from the first poll: the start must not move while a task runs.
  const startedEpochMs =
    task.status.kind === 'running'
      ? task.status.startedEpochMs
      : (startIn(task, startEpochMs) ?? clock.now())
  return { kind: 'running', startedEpochMs, ...(suspended ? { suspended } : {}) }
}

/**
 * When the task started. The job may have run other tasks before, so the start of the job counts
 * only for its first.
 */
function startIn(task: BatchTask, rowStartEpochMs: number): number | undefined {
  const own = task.cpuMsBefore === undefined ? rowStartEpochMs : 0
  return own || startOf(task)
}

/** When a job script started the task; undefined when none did. */
function startOf(task: BatchTask): number | undefined {
  const start = readStart(task.base)
  return start.kind === 'claimed' || start.kind === 'torn' ? start.epochMs : undefined
}

/**
 * Its job has begun another task. So this one has ended as the record says, whatever the rows show.
 */
export function endByRecord(task: BatchTask, record: EndRecord): void {
  if (task.status.kind === 'ended') return
  task.status = byWhom(task, endedByRecord(task, record, task.cancelled))
}

const beginningMsMax = 10_000
const beginningLookMs = 50

/**
 * Waits for the scripts of jobs that the scheduler has just started: a signal before that would end
 * them. Gives up after a while if their records cannot be seen.
 */
export async function haveBegun(tasks: readonly BatchTask[], signal: AbortSignal): Promise<void> {
  const untilMs = clock.monotonicMs() + beginningMsMax
  while (tasks.some((task) => startOf(task) === undefined) && clock.monotonicMs() < untilMs) {
    await clock.sleep(beginningLookMs, signal)
  }
}

/** Whether it ended without having been started. */
export function neverRan({ status }: BatchTask): boolean {
  return (
    status.kind === 'ended' &&
    status.exitCode === -1 &&
    status.startedEpochMs === status.endedEpochMs
  )
}

/**
 * The end of a task by its row, without the time for which its job was suspended for others.
 * Undefined when the row does not show how it ended. Then the records or the accounting will.
 */
function endedByRow(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const ended = endOf(task, row)
  const isAlone = task.cpuMsBefore === undefined && task.ownJob.latest === task.position
  if (!ended || !isAlone || !row.suspendedMs) return ended
  const startedEpochMs = Math.min(ended.endedEpochMs, ended.startedEpochMs + row.suspendedMs)
  return { ...ended, startedEpochMs }
}

function endOf(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const record = readEnd(task.base)
  const { how, exitCode } = verdict(row, task)
  if (how === undefined) return undefined
  // The script has seen the end itself, so its record counts.
  if (record && (how === 'exited' || how === 'cancelled')) {
    const ended = endedByRecord(task, record, how === 'cancelled')
    return { ...ended, ...timesOf(task, row, ended), ...measured(task, row, record) }
  }
  if (exitCode === undefined) return undefined
  if (how === 'exited' && exitCode === claimedElsewhereCode) return claimedBefore(task, row)
  const began = startOf(task)
  const now = clock.now()
  const endedEpochMs = row.endEpochMs || now
  const words = row.reason === '' ? {} : { words: row.reason }
  if (began === undefined && how === 'exited' && exitCode === noDirectoryCode) {
    const why =
      'the task could not enter its directory on the compute node; the administrator ' +
      'must check that staging.jobs is mounted there and open to the job account'
    return { ...neverStarted(task, endedEpochMs, {}), how: 'lost', words: why }
  }
  if (began === undefined && (how === 'cancelled' || (how === 'lost' && task.cancelled))) {
    const ended = neverStarted(task, endedEpochMs, words)
    if (task.cancelled || !row.startFailed) return ended
    return { words: 'the site ended it before it could start', ...ended, how: 'lost' }
  }
  const started = startIn(task, row.startEpochMs) ?? endedEpochMs
  const startedEpochMs = Math.min(started, endedEpochMs)
  const kept = record && record.exitCode > 128 && how !== 'lost' ? record.exitCode : exitCode
  return {
    kind: 'ended',
    how,
    exitCode: kept,
    startedEpochMs,
    endedEpochMs,
    ...measured(task, row, record),
    ...(how === 'exited' ? {} : words),
  }
}

/**
 * For a job whose task had been started before. If another job started it, the records of that job
 * count. If it did so itself, the scheduler has started it a second time, which it does when the
 * first run is over or given up.
 */
function claimedBefore(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const start = readStart(task.base)
  if (start.kind !== 'claimed' || start.job !== row.jobId) return undefined
  return givenUp(start.epochMs, row.startEpochMs || row.endEpochMs)
}

function givenUp(startedEpochMs: number, secondEpochMs: number): EndedTask {
  const words = 'the scheduler started it a second time, so its first run was given up'
  const endedEpochMs = Math.max(startedEpochMs, secondEpochMs)
  return { kind: 'ended', how: 'lost', exitCode: -1, startedEpochMs, endedEpochMs, words }
}

/** By how much the script's times may lie outside those of its job. */
const aroundMsMax = 10_000

/**
 * The task can write its record itself, and would be charged for less than it took. So the record,
 * which is exact, counts only within the times that the scheduler shows.
 */
function timesOf(
  task: BatchTask,
  row: BatchRow,
  { startedEpochMs, endedEpochMs }: EndedTask,
): Pick<EndedTask, 'startedEpochMs' | 'endedEpochMs'> {
  const isFirst = task.cpuMsBefore === undefined && row.startEpochMs > 0
  return {
    startedEpochMs: isFirst
      ? Math.min(startedEpochMs, row.startEpochMs + aroundMsMax)
      : startedEpochMs,
    endedEpochMs: Math.max(endedEpochMs, row.endEpochMs - aroundMsMax),
  }
}

/**
 * The scheduler's accounting includes processes that have left the script, but it may be a minute
 * late or count whole seconds. The script is exact to the hundredth. Of several tasks in one job
 * the scheduler has only the sum.
 */
function measured(
  task: BatchTask,
  row: BatchRow,
  record: EndRecord | undefined,
): Partial<EndedTask> {
  if (task.cpuMsBefore !== undefined) return {}
  const known = [row.cpuMs, record?.cpuMs].filter((one) => one !== undefined)
  const memoryBytesPeak = row.memoryBytesPeak ?? record?.memoryBytesPeak
  return {
    ...(known.length === 0 ? {} : { cpuMs: Math.max(...known) }),
    ...(memoryBytesPeak === undefined ? {} : { memoryBytesPeak }),
  }
}

/**
 * The command may have died of a cancel's signal before the script received it. Then the record
 * shows no cancel, but the scheduler or we know of one.
 */
function endedByRecord(task: BatchTask, record: EndRecord, cancelled: boolean): EndedTask {
  const { exitCode, durationMs, epochMs, memoryBytesPeak } = record
  const cpuMs = Math.max(0, record.cpuMs - (task.cpuMsBefore ?? 0))
  const killed = exitCode === 143 || exitCode === 137
  const how = cancelled && killed && record.how === 'exited' ? 'cancelled' : record.how
  return {
    kind: 'ended',
    how,
    exitCode,
    cpuMs,
    startedEpochMs: epochMs - durationMs,
    endedEpochMs: epochMs,
    ...(memoryBytesPeak === undefined ? {} : { memoryBytesPeak }),
  }
}

function unmentioned(task: BatchTask, walltimeSeconds: number): TaskStatus {
  const record = readEnd(task.base)
  if (record) return endedByRecord(task, record, task.cancelled)
  const [start, second] = [readStart(task.base), readRecord(`${task.base}.twice`)]
  if (start.kind === 'claimed' && second) return givenUp(start.epochMs, second.epochMs)
  const now = clock.now()
  task.missingSinceEpochMs ??= now
  const startedEpochMs = startOf(task)
  // A stuck task does not run, even if it had been started before.
  const waited = startedEpochMs === undefined || task.stuck !== undefined
  if (task.cancelled && waited) return neverStarted(task, now, {})
  // The date of the record is that of a file, which the task can change.
  const begunEpochMs = Math.min(startedEpochMs ?? 0, task.missingSinceEpochMs)
  const goneEpochMs = Math.max(task.missingSinceEpochMs, begunEpochMs + walltimeSeconds * 1_000)
  // An accounting that is back may still learn what happened in the meantime.
  const overEpochMs = Math.max(goneEpochMs, task.unheardEpochMs) + patienceMs
  if (task.unknownEpochMs < overEpochMs && now < goneEpochMs + unheardMsMax) {
    return startedEpochMs === undefined ? task.status : running(task, startedEpochMs, false)
  }
  const lost = { kind: 'ended', how: 'lost', exitCode: -1, endedEpochMs: now } as const
  return { ...lost, startedEpochMs: startedEpochMs ?? now }
}

/** A stuck task was cancelled by us, so that it could not start after all. */
function neverStarted(task: BatchTask, endedEpochMs: number, words: object): EndedTask {
  const at = { exitCode: -1, startedEpochMs: endedEpochMs, endedEpochMs } as const
  if (task.stuck === undefined) return { kind: 'ended', how: 'cancelled', ...at, ...words }
  return { kind: 'ended', how: 'lost', ...at, words: task.stuck }
}

/** An end by the site's operators counts as lost, unless we had asked for it. */
function verdict(
  { phase, exitCode }: BatchRow,
  { cancelled, stuck }: BatchTask,
): { readonly how: EndedHow | undefined; readonly exitCode: number | undefined } {
  switch (phase) {
    case 'exited':
      return { how: 'exited', exitCode }
    case 'walltime':
      return { how: 'walltime', exitCode: 143 }
    case 'memory':
      return { how: 'memory', exitCode: 137 }
    case 'cancelled':
      return { how: 'cancelled', exitCode: 143 }
    case 'lost':
      return cancelled && stuck === undefined
        ? { how: 'cancelled', exitCode: 143 }
        : { how: 'lost', exitCode: -1 }
    default:
      return { how: undefined, exitCode }
  }
}
