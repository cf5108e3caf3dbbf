// Defines how a scheduler's commands observe and control the jobs that users have submitted under
// their own accounts. The daemon only observes them. The owner's agent does both.

import { formatRanges, rangesOf, type Ranges } from '../../../protocol/base/ranges.ts'
import type { HostVerb } from '../../../protocol/machine/model/control-records.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Read } from '../../../protocol/scripts/options/job-options.ts'
import type { BatchRow, BatchShell } from '../batch/dialect.ts'
import { unreadable } from '../batch/shell.ts'

export type NativeShell = Pick<BatchShell, 'run' | 'output'>

export interface Positioned {
  /** The indices of all tasks of an array that the scheduler numbers by position instead. */
  readonly taskIndices?: string | undefined
}

/** IDs are reused, so a row counts only if it also has the job's user. */
export interface NativeName extends Positioned {
  readonly id: number
  readonly user: string
}

export interface ListedJob extends NativeName {
  /** The tasks that the scheduler should have. */
  readonly tasks: Ranges
}

export type ListedRow = NativeName & {
  readonly row: NativeRow
  /** Slurm's list of the task's nodes. */
  readonly nodes?: string
}

export interface NativeTarget extends Positioned {
  readonly id: number
  /** The numbers of array tasks; undefined for a job that is not an array. */
  readonly tasks: Ranges | undefined
}

export type NativeCommand = NativeTarget & { readonly verb: HostVerb; readonly signal: string }

/** A job whose tasks have run at other sites, and whose results are in place. */
export interface SettledJob extends NativeTarget, NativeName {
  /** The tasks of the entire job that have not succeeded. */
  readonly unsuccessful: Ranges
}

export interface Parent extends Omit<SettledJob, 'tasks'> {
  /** Its placeholders have been removed. */
  readonly isRemoved?: boolean
}

export interface Resolved {
  /** For the owner: the dependents that do not simply continue. */
  readonly notices: readonly string[]
  /** The IDs of the parents on which a new job could still wait. */
  readonly listed: readonly number[]
}

/** The methods return the scheduler's error. */
export interface ArrayPauses {
  /** Unless this fails, no task that is pending afterward can start. */
  begin(shell: NativeShell, id: number, signal: AbortSignal): Promise<string | undefined>
  /** Deletes the tasks that have run elsewhere, and lets the others start. */
  end(shell: NativeShell, away: NativeTarget, signal: AbortSignal): Promise<string | undefined>
}

/** [NATIVE-15] What the scheduler's record requests for some of a job's tasks. */
export interface TaskRequest {
  /** Also if they are held. */
  readonly isPending: boolean
  /** Undefined if there is no limit. */
  readonly walltimeSeconds?: number | undefined
  /** On all nodes. */
  readonly cores: number
  /** On all nodes, on each node, and for each core. The largest applies. */
  readonly memoryMib: { readonly job?: number; readonly node?: number; readonly core?: number }
  readonly whyMemoryUnknown?: string
}

export interface SubmittedJob extends NativeName {
  readonly env: Readonly<Record<string, string | undefined>>
  /** The arguments of the submission command, and the script. */
  readonly text: string
}

export interface RequestReader {
  /** The dialect of the scheduler's own scripts. */
  readonly dialect: Dialect
  /** Returns nothing if the job is not in the queue. */
  read(shell: NativeShell, job: SubmittedJob, signal: AbortSignal): Promise<TaskRequest[]>
}

/** How a cluster prepares each job. Programs are given by their paths. */
export interface JobStart {
  /** The programs that can set a job's variables. */
  readonly exporting: readonly string[]
  /** The programs that can only prepare its nodes. */
  readonly preparing: readonly string[]
  /** The cluster has, or may have, a mechanism whose effect no text shows. */
  readonly hasPlugins: boolean
  /** [FACT-2] Changes with the programs and the list of plugins. */
  readonly digest?: string
  /** Each job has its own instance of these. */
  readonly privateDirectories: readonly string[]
}

/** Each method throws a SchedulerFailure if its outcome is unknown. */
export interface NativeDialect {
  /** Fixes the locale and the time format of the commands. */
  readonly environment: Readonly<Record<string, string>>
  /** Returns the rows of these jobs in the queue. May include other jobs. */
  list(shell: NativeShell, jobs: readonly ListedJob[], signal: AbortSignal): Promise<ListedRow[]>
  /** Returns their final rows, newest first, if the scheduler records them. */
  history(
    shell: NativeShell,
    jobs: readonly NativeName[],
    signal: AbortSignal,
  ): Promise<ListedRow[]>
  /** Returns the scheduler's message if it refuses. A finished task is not an error. */
  control(
    shell: NativeShell,
    command: NativeCommand,
    signal: AbortSignal,
  ): Promise<string | undefined>
  /**
   * Returns what the owner can change of the job's pending tasks, as opaque values. They do not
   * depend on holds or on the progress of other tasks.
   */
  settings?(shell: NativeShell, job: NativeName, signal: AbortSignal): Promise<string[]>
  /** Absent if all of the scheduler's native jobs are translated. */
  readonly requests?: RequestReader
  /** Returns whether users cannot see the jobs or the usage of others. */
  hidesJobs?(shell: NativeShell, signal: AbortSignal): Promise<boolean>
  /** Absent if a user cannot find out. */
  jobStart?(shell: NativeShell, signal: AbortSignal): Promise<JobStart>
  /** [NATIVE-16] Replaces the holds of an array's tasks. */
  readonly pauses?: ArrayPauses
  /** [NATIVE-10] Applies the outcomes of one user's jobs to their dependents. It can be repeated. */
  resolveDependents?(
    shell: NativeShell,
    parents: readonly Parent[],
    signal: AbortSignal,
  ): Promise<Resolved>
  /** [NATIVE-10] Returns a dependent job to which the outcome could not be applied. */
  unsafeDependent?(
    shell: NativeShell,
    job: NativeName,
    signal: AbortSignal,
  ): Promise<{ readonly id: string; readonly why: string } | undefined>
  /** [NATIVE-7] Releases the user's jobs that wait only for the start of a job that has left. */
  noteStarts?(
    shell: NativeShell,
    user: string,
    minutesSinceStart: (id: number) => Promise<number | undefined>,
    signal: AbortSignal,
  ): Promise<void>
  /**
   * [NATIVE-4] Makes held tasks ineligible, so that a release by hand does not run them a second
   * time, or reverses that. Returns the scheduler's error.
   */
  defer?(
    shell: NativeShell,
    target: NativeTarget,
    isDeferred: boolean,
    signal: AbortSignal,
  ): Promise<string | undefined>
  /** Sets how many tasks of an array may run at a time. Without it, such arrays do not leave. */
  throttle?(shell: NativeShell, id: number, tasks: number, signal: AbortSignal): Promise<void>
  /**
   * [NATIVE-7] Removes the job's placeholders so that the jobs that depend on it continue as if it
   * had run here.
   */
  settle(shell: NativeShell, job: SettledJob, signal: AbortSignal): Promise<void>
}

export async function cancelPlaceholders(
  this: NativeDialect,
  shell: NativeShell,
  job: SettledJob,
  signal: AbortSignal,
): Promise<void> {
  const error = await this.control(shell, { ...job, verb: 'cancel', signal: '' }, signal)
  if (error !== undefined) throw new Error(error)
}

export function secondsOf(time: Read): number | undefined {
  return time.ok ? time.value.walltimeSeconds : undefined
}

/** Converts a row whose tag is its user, and whose positions count from task `first`. */
export function listedRow(
  row: BatchRow,
  first: 0 | 1,
  pending?: 'ready' | 'new' | 'blocked',
): ListedRow {
  const tasks = formatRanges(rangesOf(row.positions?.map((position) => position + first) ?? []))
  return { id: Number(row.jobId), user: row.tag, row: nativeRowOf(row, tasks, pending) }
}

type Progress = Pick<
  BatchRow,
  'phase' | 'startEpochMs' | 'endEpochMs' | 'exitCode' | 'reason' | 'cpuMs' | 'memoryBytesPeak'
>

/**
 * Converts a row of a driver's parser.
 *
 * @param pending the state of the row if it is queued
 */
export function nativeRowOf(
  { phase, startEpochMs, endEpochMs, exitCode, reason, cpuMs, memoryBytesPeak }: Progress,
  tasks: string,
  pending: 'ready' | 'new' | 'blocked' = 'new',
): NativeRow {
  if (!/^[\d,-]*$/.test(tasks)) throw unreadable('the scheduler', tasks)
  const detail = reason === '' ? {} : { detail: reason.slice(0, 120).toWellFormed() }
  if (phase === 'queued') return { tasks, state: pending, ...detail }
  if (phase === 'stuck') return { tasks, state: 'blocked', detail: 'in an error state', ...detail }
  if (phase === 'held') return { tasks, state: phase }
  const started = isCount(startEpochMs) && { started_ms: startEpochMs }
  if (phase === 'running' || phase === 'suspended') return { tasks, state: phase, ...started }
  return {
    tasks,
    state: phase,
    ...detail,
    ...started,
    ...(isCount(endEpochMs) && { ended_ms: endEpochMs }),
    ...(exitCode !== undefined && { exit_code: Math.min(255, Math.ceil(Math.abs(exitCode))) }),
    ...(isCount(cpuMs) && { cpu_ms: cpuMs }),
    ...(isCount(memoryBytesPeak) && { memory_kib: Math.ceil(memoryBytesPeak / 1024) }),
  }
}

function isCount(value: number | undefined): value is number {
  return Number.isSafeInteger(value) && value! > 0
}
