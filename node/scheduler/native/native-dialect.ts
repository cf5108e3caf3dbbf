// Defines how a scheduler's commands observe and control the jobs that users have submitted under
// their own accounts. The daemon only observes them. The owner's process does both.

import type { Ranges } from '../../../protocol/base/ranges.ts'
import type { HostVerb } from '../../../protocol/machine/model/control-records.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { BatchRow, BatchShell } from '../batch/dialect.ts'

export type NativeShell = Pick<BatchShell, 'run' | 'output'>

/** IDs are reused, so a row counts only if it also has the job's user. */
export interface NativeName {
  readonly id: number
  readonly user: string
}

export type ListedRow = NativeName & { readonly row: NativeRow }

export interface NativeTarget {
  readonly id: number
  /** The numbers of array tasks; undefined for a job that is not an array. */
  readonly tasks: Ranges | undefined
}

/** A job whose tasks have run at other sites, and whose results are in place. */
export interface SettledJob extends NativeTarget, NativeName {
  /** The tasks of the entire job that have not succeeded. */
  readonly unsuccessful: Ranges
}

/** Each method throws a SchedulerFailure if its outcome is unknown. */
export interface NativeDialect {
  /** Fixes the locale and the time format of the commands. */
  readonly environment: Readonly<Record<string, string>>
  /** Returns the rows of these jobs in the queue. May include other jobs. */
  list(shell: NativeShell, jobs: readonly NativeName[], signal: AbortSignal): Promise<ListedRow[]>
  /** Returns their final rows, newest first, if the scheduler records them. */
  history(
    shell: NativeShell,
    jobs: readonly NativeName[],
    signal: AbortSignal,
  ): Promise<ListedRow[]>
  /** Returns the scheduler's message if it refuses. A finished task is not an error. */
  control(
    shell: NativeShell,
    command: NativeTarget & { readonly verb: HostVerb; readonly signal: string },
    signal: AbortSignal,
  ): Promise<string | undefined>
  /** Sets how many tasks of an array may run at a time. Without it, such arrays do not leave. */
  throttle?(shell: NativeShell, id: number, tasks: number, signal: AbortSignal): Promise<void>
  /**
   * [NATIVE-7] Removes the job's placeholders so that the jobs that depend on it continue as if it
   * had run here. Absent if the scheduler cannot do that; its jobs then never leave.
   */
  settle?(shell: NativeShell, job: SettledJob, signal: AbortSignal): Promise<void>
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
  const detail = reason === '' ? {} : { detail: reason.slice(0, 120) }
  if (phase === 'queued') return { tasks, state: pending, ...detail }
  if (phase === 'stuck') return { tasks, state: 'blocked', detail: 'in an error state', ...detail }
  if (phase === 'held') return { tasks, state: phase }
  const started = startEpochMs > 0 && { started_ms: startEpochMs }
  if (phase === 'running' || phase === 'suspended') return { tasks, state: phase, ...started }
  return {
    tasks,
    state: phase,
    ...detail,
    ...started,
    ...(endEpochMs > 0 && { ended_ms: endEpochMs }),
    ...(exitCode !== undefined && { exit_code: exitCode }),
    ...(cpuMs ? { cpu_ms: cpuMs } : {}),
    ...(memoryBytesPeak ? { memory_kib: Math.ceil(memoryBytesPeak / 1024) } : {}),
  }
}
