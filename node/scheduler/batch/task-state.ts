// Determines the state of a task on a command-line scheduler from three sources: the scheduler's
// row, the records that the job script writes to the task directory, and accounting, for tasks that
// the scheduler no longer reports.
//
// Invariant: a task is finished only if a source reports that. A task that no source reports keeps
// its last state. It is considered lost only if accounting has no record of it either, and either
// its walltime has expired, or it never started and the scheduler has not reported it for some
// time.

import { join } from 'node:path'
import { spansNodes, type LiveMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { clock } from '../../system/clock.ts'
import type { EndedHow, EndedTask, Submission, TaskStatus } from '../driver.ts'
import {
  readEnd,
  readRecord,
  readStart,
  refreshRecords,
  reportedStart,
  type EndRecord,
} from '../processes/task-records.ts'
import type { BatchPhase, BatchRow } from './dialect.ts'
import { rowAfterGate, statusBeforeGate, type Gate } from './gate/status.ts'
import { claimedElsewhereCode, noDirectoryCode } from './job-script.ts'
import { finalMetrics, runningMetrics, type MetricSources } from './metrics/combine.ts'
import { firstSampleMs, parseSample } from './metrics/sampler.ts'
import { rowAfterWait } from './rentals/task-row.ts'

export interface BatchTask {
  readonly taskIndex: number
  /** Position in the submission, which determines the array index. */
  readonly position: number
  /** Path of the task's records, without the extension. */
  readonly base: string
  /** Start of the rental, for which the task's job waits. Undefined for other tasks. */
  readonly rentalStartEpochMs?: number | undefined
  readonly gate?: Gate
  readonly isInterruptible?: boolean
  readonly isMultiNode?: boolean
  status: TaskStatus
  /** The nodes of its job, once a row has named them. */
  node?: string | undefined
  /** The job's row at the last poll that found it active. */
  runningRow?: BatchRow
  /**
   * The driver has requested cancellation. A pending array task may then disappear from the
   * scheduler's output.
   */
  cancelled: boolean
  /** Reason why the scheduler will never start the task, which the driver therefore cancels. */
  stuck: string | undefined
  /** Time since which the scheduler has responded without reporting the task or its outcome. */
  missingSinceEpochMs: number | undefined
  /** Last time that accounting responded without the task's outcome; 0 if never. */
  unknownEpochMs: number
  /** Last time that accounting failed to respond; 0 if never. */
  accountingFailedEpochMs: number
  /** Position of the job that runs or will run the task; see job-of-task.ts. */
  jobPosition: number
  /** CPU time that the job had used before this task. Undefined if this is its first task. */
  cpuMsBefore: number | undefined
  /** The cores that the scheduler has allocated to that job. */
  jobCores?: number
  /** For a finished task of a shared job: its run time, with the job's startup and cleanup. */
  occupied?: readonly [fromMs: number, untilMs: number]
  /** Only the job at this position may start the task. */
  isHeld: boolean
  /** Progress of the job at this position. */
  readonly ownJob: {
    /** Position of the job's current or last task. */
    latest: number
    /** Number of lines read from its `.next` file. */
    read: number
    isOver: boolean
  }
}

/**
 * Time allowed for a record to become visible on a shared file system, and for the scheduler to
 * declare a node failed.
 */
const lostGraceMs = 120_000
/** Maximum time to wait for an unresponsive accounting service. */
const accountingOutageMsMax = 3_600_000

export function batchTasks(submission: Submission): BatchTask[] {
  return submission.tasks.map(({ taskIndex, directory }, position) => ({
    taskIndex,
    position,
    base: join(directory, '.gridnode', submission.tag),
    rentalStartEpochMs: submission.startsEpochMs,
    ...(submission.gateSeconds !== undefined && { gate: {} }),
    isInterruptible: submission.noticeSeconds !== undefined,
    isMultiNode: spansNodes(submission.resources.chunks),
    status: { kind: 'queued' },
    cancelled: false,
    stuck: undefined,
    missingSinceEpochMs: undefined,
    unknownEpochMs: 0,
    accountingFailedEpochMs: 0,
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

/** Converts the row of a job to that of its task. They differ only for rentals and copies. */
export function rowOfTask(task: BatchTask, row: BatchRow): BatchRow {
  if (task.gate) return rowAfterGate(row, task.gate)
  const startsEpochMs = task.rentalStartEpochMs
  if (startsEpochMs === undefined) return row
  const hasStarted = task.status.kind === 'running' || startOf(task) !== undefined
  return rowAfterWait(row, { startsEpochMs, hasStarted, nowEpochMs: clock.now() })
}

/** Updates `task.status` from the scheduler's row and the records. */
export function updateStatus(
  task: BatchTask,
  jobRow: BatchRow | undefined,
  walltimeSeconds: number,
): void {
  if (task.status.kind === 'ended') return
  const row = jobRow && rowOfTask(task, jobRow)
  const gated = statusBeforeGate(task, row, clock.now())
  if (gated) {
    task.missingSinceEpochMs = undefined
    task.status = gated
    return
  }
  if (task.status.kind === 'queued' && task.status.isAtGate) task.status = { kind: 'queued' }
  if (row && isAlive(row.phase)) {
    task.missingSinceEpochMs = undefined
    task.runningRow = row
    task.status =
      row.phase === 'running' || row.phase === 'suspended'
        ? running(task, row.startEpochMs, row.phase === 'suspended')
        : waiting(task, row)
    return
  }
  const ended = isJobKnown(task) && row && endedByRow(task, row)
  task.status = attributeCancellation(task, ended || statusWithoutRow(task, walltimeSeconds))
}

/**
 * Reports `cancelled` only after the driver's own `cancel`. The owner did not request any other
 * cancellation in the scheduler, so that is reported as `stopped`.
 */
function attributeCancellation({ cancelled }: BatchTask, status: TaskStatus): TaskStatus {
  if (status.kind !== 'ended' || status.how !== 'cancelled' || cancelled) return status
  const detail = status.words === undefined ? '' : ` (${status.words})`
  const words = `cancelled directly in the scheduler by a user at the site${detail}`
  return { ...status, how: 'stopped', words }
}

/**
 * Checks that `jobPosition` matches the start record, which identifies the job even before the
 * driver has read its `.next` file. On a mismatch, corrects the task and returns false, so that the
 * row is ignored.
 */
function isJobKnown(task: BatchTask): boolean {
  const start = readStart(task.base)
  if (start.kind !== 'claimed' || start.jobPosition === task.jobPosition) return true
  task.jobPosition = start.jobPosition
  return false
}

/** Updates a task that the query no longer returns from its accounting row. */
export function updateFromAccounting(task: BatchTask, row: BatchRow): void {
  if (task.status.kind === 'ended' || isAlive(row.phase) || !isJobKnown(task)) return
  task.node = row.node ?? task.node
  const own = rowOfTask(task, row)
  const ended = statusBeforeGate(task, own, clock.now()) ?? endedByRow(task, own)
  if (ended) task.status = attributeCancellation(task, ended)
}

/** The job of a task that has started can be held too, after an eviction or a restart. */
function isUnstarted(task: BatchTask): boolean {
  if (task.status.kind === 'queued' && task.status.held) return true
  refreshRecords(task.base)
  return startOf(task) === undefined || readRecord(`${task.base}.again`) !== undefined
}

function waiting(
  task: BatchTask,
  { phase, startEpochMs, reason, isDelayed }: BatchRow,
): TaskStatus {
  return {
    kind: 'queued',
    ...(phase === 'held' && isUnstarted(task) ? { held: true } : {}),
    ...(startEpochMs > 0 ? { startsEpochMs: startEpochMs } : {}),
    ...(reason === '' ? {} : { words: reason }),
    ...(isDelayed && { isDelayed }),
  }
}

function running(task: BatchTask, startEpochMs: number, suspended: boolean): TaskStatus {
  // Reuse the value from the first poll, because the start time of a running task must not change.
  const startedEpochMs =
    task.status.kind === 'running'
      ? task.status.startedEpochMs
      : (startIn(task, startEpochMs) ?? clock.now())
  return { kind: 'running', startedEpochMs, ...(suspended ? { suspended } : {}) }
}

/** Returns the task's start time. The job's start time applies only to its first task. */
function startIn(task: BatchTask, rowStartEpochMs: number): number | undefined {
  const own = task.cpuMsBefore === undefined ? rowStartEpochMs : 0
  return own || startOf(task)
}

/** Returns the time at which a job script started the task, or undefined if none did. */
function startOf(task: BatchTask): number | undefined {
  const start = readStart(task.base)
  return start.kind === 'claimed' || start.kind === 'torn' ? start.epochMs : undefined
}

/**
 * Marks a task as finished according to its end record, regardless of the rows, because its job has
 * started another task.
 */
export function endByRecord(task: BatchTask, record: EndRecord): void {
  if (task.status.kind === 'ended') return
  task.status = attributeCancellation(task, endedByRecord(task, record, task.cancelled))
}

const scriptStartTimeoutMs = 10_000
const scriptStartPollMs = 50

/**
 * Waits until the scripts of newly started jobs are running, because an earlier signal would
 * terminate them. Times out if their start records do not appear.
 */
export async function awaitScriptsStarted(
  tasks: readonly BatchTask[],
  signal: AbortSignal,
): Promise<void> {
  const untilMs = clock.monotonicMs() + scriptStartTimeoutMs
  while (tasks.some((task) => startOf(task) === undefined) && clock.monotonicMs() < untilMs) {
    await clock.sleep(scriptStartPollMs, signal)
  }
}

/** Returns whether the task finished without ever starting. */
export function neverRan({ status }: BatchTask): boolean {
  return (
    status.kind === 'ended' &&
    status.exitCode === -1 &&
    status.startedEpochMs === status.endedEpochMs
  )
}

/**
 * Returns a task's outcome according to its row, excluding the time for which its job was suspended
 * in favor of others. Returns undefined if the row contains no outcome; the records or accounting
 * then provide it.
 */
function endedByRow(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const ended = isPreempted(task, row) ? endOfPreempted(task, row) : endOf(task, row)
  const isAlone = task.cpuMsBefore === undefined && task.ownJob.latest === task.position
  if (!ended || !isAlone || !row.suspendedMs) return ended
  const startedEpochMs = Math.min(ended.endedEpochMs, ended.startedEpochMs + row.suspendedMs)
  return { ...ended, startedEpochMs }
}

/** A job that exits during the grace time is reported like any other, apart from the flag. */
function isPreempted(task: BatchTask, { preempted, phase }: BatchRow): boolean {
  const isLimit = phase === 'walltime' || phase === 'memory'
  return task.isInterruptible === true && preempted === true && !task.cancelled && !isLimit
}

/** [SPARE-5] Even exit code 0 is no completion: the task may have saved its state and exited. */
function endOfPreempted(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const ended = endOf(task, { ...row, phase: 'cancelled' })
  if (ended?.how !== 'exited' && ended?.how !== 'cancelled') return ended
  return { ...ended, how: 'stopped', words: 'preempted by a job of the site' }
}

function endOf(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const record = readEnd(task.base)
  const { how, exitCode } = verdict(row, task)
  if (how === undefined) return undefined
  // The script observed the exit itself, so its record takes precedence.
  if (record && (how === 'exited' || how === 'cancelled')) {
    const ended = endedByRecord(task, record, how === 'cancelled', row)
    return { ...ended, ...timesOf(task, row, ended) }
  }
  if (record && record.how !== 'cancelled' && (row.yieldsToRecord || endedUnnoticed(row, record))) {
    const ended = endedByRecord(task, record, false)
    return { ...ended, ...timesOf(task, row, ended) }
  }
  if (exitCode === undefined) return undefined
  if (how === 'exited' && exitCode === claimedElsewhereCode) return claimedBefore(task, row)
  const claimedEpochMs = startOf(task)
  const now = clock.now()
  const endedEpochMs = row.endEpochMs || now
  const detail = row.reason === '' ? {} : { words: row.reason }
  if (claimedEpochMs === undefined && how === 'exited' && exitCode === noDirectoryCode) {
    const message =
      'cannot access the task directory; the administrator must check that ' +
      'staging.jobs is mounted there and accessible to the job account'
    return {
      ...neverStarted(task, endedEpochMs, {}),
      how: 'lost',
      words: message,
      isSetupFailure: true,
    }
  }
  if (claimedEpochMs === undefined && (how === 'cancelled' || (how === 'lost' && task.cancelled))) {
    const ended = neverStarted(task, endedEpochMs, detail)
    if (task.cancelled || !row.startFailed) return ended
    return { words: 'the site terminated the task before it started', ...ended, how: 'lost' }
  }
  const started = startIn(task, row.startEpochMs) ?? endedEpochMs
  const startedEpochMs = Math.min(started, endedEpochMs)
  const reportedCode =
    record && record.exitCode > 128 && how !== 'lost' ? record.exitCode : exitCode
  const ended: EndedTask = {
    kind: 'ended',
    how,
    exitCode: reportedCode,
    startedEpochMs,
    endedEpochMs,
    ...(how === 'exited' ? {} : detail),
  }
  return withMetrics(task, ended, { row, record })
}

/** Returns whether the scheduler gave up on a job that had finished by itself during an outage. */
function endedUnnoticed(row: BatchRow, record: EndRecord): boolean {
  const isOverdue = row.phase === 'walltime' || row.phase === 'lost'
  // The scheduler itself may have sent the signal that terminated a task.
  const isOwnEnd = record.how === 'walltime' || record.exitCode <= 128
  return (
    row.outageFromEpochMs !== undefined && isOverdue && isOwnEnd && record.epochMs < row.endEpochMs
  )
}

/**
 * Handles a job that found its task already claimed. If another job claimed it, that job's records
 * apply. If the same job did, the scheduler has restarted it, which happens only after the first
 * run has finished or was abandoned.
 */
function claimedBefore(task: BatchTask, row: BatchRow): EndedTask | undefined {
  const start = readStart(task.base)
  if (start.kind !== 'claimed' || start.job !== row.jobId) return undefined
  return abandonedRun(start.epochMs, row.startEpochMs || row.endEpochMs)
}

function abandonedRun(startedEpochMs: number, secondEpochMs: number): EndedTask {
  const words = 'the scheduler restarted the task and abandoned its first run'
  const endedEpochMs = Math.max(startedEpochMs, secondEpochMs)
  return { kind: 'ended', how: 'lost', exitCode: -1, startedEpochMs, endedEpochMs, words }
}

/** Tolerance between the times that the script records and those of its job. */
const timeToleranceMs = 10_000

/**
 * Returns the start and end times to charge. The record is exact, but a task could forge it to
 * reduce its charge, so its times must be within a tolerance of those that the scheduler reports,
 * or within an outage of the scheduler.
 */
function timesOf(
  task: BatchTask,
  row: BatchRow,
  { startedEpochMs, endedEpochMs }: EndedTask,
): Pick<EndedTask, 'startedEpochMs' | 'endedEpochMs'> {
  const isFirst = task.cpuMsBefore === undefined && row.startEpochMs > 0
  return {
    startedEpochMs: isFirst
      ? Math.min(startedEpochMs, row.startEpochMs + timeToleranceMs)
      : startedEpochMs,
    endedEpochMs: Math.max(
      endedEpochMs,
      (row.outageFromEpochMs ?? row.endEpochMs) - timeToleranceMs,
    ),
  }
}

/** Returns the usage of a running task from the last poll and the last sample. */
export function liveMetricsOf(task: BatchTask): LiveMetrics | undefined {
  if (task.status.kind !== 'running') return undefined
  const elapsedMs = Math.max(0, Math.round(clock.now() - task.status.startedEpochMs))
  return runningMetrics(sourcesOf(task, task.runningRow, elapsedMs))
}

function withMetrics(
  task: BatchTask,
  ended: EndedTask,
  { row, record }: { readonly row: BatchRow | undefined; readonly record: EndRecord | undefined },
): EndedTask {
  const sources = sourcesOf(task, row, ended.endedEpochMs - ended.startedEpochMs)
  return { ...ended, ...finalMetrics({ ...sources, record }, ended.how === 'memory') }
}

function sourcesOf(task: BatchTask, row: BatchRow | undefined, elapsedMs: number): MetricSources {
  const isFirst = task.cpuMsBefore === undefined && task.jobPosition === task.position
  const sampled = elapsedMs < firstSampleMs ? undefined : readRecord(`${task.base}.usage`)
  return {
    row: isFirst && task.ownJob.latest === task.position ? row : undefined,
    sample: sampled && parseSample(sampled.text),
    cpuMsBefore: isFirst ? 0 : task.cpuMsBefore,
    isMultiNode: task.isMultiNode === true,
    elapsedMs,
  }
}

/**
 * Converts an end record to an outcome. A cancellation signal may kill the command before the
 * script receives it. The record then shows no cancellation, but the scheduler or the driver knows
 * of it.
 */
function endedByRecord(
  task: BatchTask,
  record: EndRecord,
  cancelled: boolean,
  row?: BatchRow,
): EndedTask {
  const { exitCode, durationMs, epochMs } = record
  const killed = exitCode === 143 || exitCode === 137
  const how = cancelled && killed && record.how === 'exited' ? 'cancelled' : record.how
  const startedEpochMs = reportedStart(epochMs - durationMs, task.rentalStartEpochMs)
  const endedEpochMs = Math.max(startedEpochMs, epochMs)
  const ended: EndedTask = { kind: 'ended', how, exitCode, startedEpochMs, endedEpochMs }
  return withMetrics(task, ended, { row, record })
}

function statusWithoutRow(task: BatchTask, walltimeSeconds: number): TaskStatus {
  const record = readEnd(task.base)
  if (record) return endedByRecord(task, record, task.cancelled)
  const [start, second] = [readStart(task.base), readRecord(`${task.base}.twice`)]
  if (start.kind === 'claimed' && second) return abandonedRun(start.epochMs, second.epochMs)
  const now = clock.now()
  task.missingSinceEpochMs ??= now
  const startedEpochMs = startOf(task)
  // A stuck task is not running, even if it was started earlier.
  const waited = startedEpochMs === undefined || task.stuck !== undefined
  if (task.cancelled && waited) return neverStarted(task, now, {})
  // The record's timestamp is a file time, which the task can change.
  const begunEpochMs = Math.min(startedEpochMs ?? 0, task.missingSinceEpochMs)
  const expiredEpochMs = Math.max(task.missingSinceEpochMs, begunEpochMs + walltimeSeconds * 1_000)
  // After an outage, accounting may still receive records of the intervening period.
  const overEpochMs = Math.max(expiredEpochMs, task.accountingFailedEpochMs) + lostGraceMs
  if (task.unknownEpochMs < overEpochMs && now < expiredEpochMs + accountingOutageMsMax) {
    return startedEpochMs === undefined ? task.status : running(task, startedEpochMs, false)
  }
  const lost = { kind: 'ended', how: 'lost', exitCode: -1, endedEpochMs: now } as const
  return { ...lost, startedEpochMs: startedEpochMs ?? now }
}

/**
 * Returns the outcome of a task that never started. A stuck task is reported as lost, although the
 * driver cancelled it.
 */
function neverStarted(task: BatchTask, endedEpochMs: number, detail: object): EndedTask {
  const at = { exitCode: -1, startedEpochMs: endedEpochMs, endedEpochMs } as const
  if (task.stuck === undefined) return { kind: 'ended', how: 'cancelled', ...at, ...detail }
  return { kind: 'ended', how: 'lost', ...at, words: task.stuck }
}

/**
 * Maps a row's phase to an outcome. Termination by the site is reported as lost unless the driver
 * requested it.
 */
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
