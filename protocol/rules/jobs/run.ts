// Defines task reports, and interprets how a task ended: either it finished, or the site stopped it
// and it must run again. Also computes the usage that a host may claim.

import { sha256Hex } from '../../base/crypto.ts'
import { encode } from '../../base/encoding.ts'
import type { Hash } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  record,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { mulDivDown } from '../../base/units.ts'
import { uploadReportShape } from './data/upload-report.ts'
import { nodeShape } from './failures.ts'
import { extraMetricsShape } from './metrics/task-metrics.ts'
import type { TaskReason } from './task-reason.ts'
import { overflowText } from './unreturned-text.ts'
import { unreturnedShape } from './unreturned.ts'

/** [STAGE-12] The exit code of a task that did not start, because an input was missing. */
export const inputsMissingCode = 125

/** [COPY-2] A copy releases its cores if it has no right to run after this time. */
export const gateSeconds = 60

/** [RUN-9] [DATA-6] Why a host returns a task without starting it. */
export const refusalCodes = [
  'tooLarge',
  /**
   * The scheduler rejects this very request. That says nothing about larger ones, because a site may
   * also have minimums.
   */
  'rejected',
  'full',
  'queueUnknown',
  'refused',
  /** A source that every task of the job needs cannot be fetched. */
  'source',
  /** A source of this task alone cannot be fetched. */
  'source_task',
  /** A source of another task of the tranche cannot be fetched. */
  'source_other',
] as const

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

const reportFields = {
  task: count,
  state: oneOf('queued', 'running', 'collecting', 'ended'),
  /**
   * How the task ended; '' until then. `refused`: it never started; `stopped`: the host stopped it;
   * `requeued`: its owner requeued it.
   */
  how: oneOf(
    '',
    'exited',
    'walltime',
    'memory',
    'cancelled',
    'lost',
    'refused',
    'stopped',
    'requeued',
  ),
  exit_code: integer({ min: -1, max: 255 }),
  detail: text({ bytesMax: 512 }),
  started_ms: count,
  ended_ms: count,
  core_s: count,
  gib_s: count,
  /** CPU time and peak memory. Informational only; neither is charged. */
  cpu_ms: optional(count),
  memory_kib: optional(count),
  /** Tree hash of the results (outputs, stdout, stderr); '' if there are none. */
  tree: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
  tree_bytes: count,
  /** Set if a queued task is held or a running task is suspended; absent once it has ended. */
  halt: optional(oneOf('held', 'suspended')),
  /** Declared outputs that the task did not produce. */
  missing: list(text({ bytesMax: limits.pathBytes }), { max: 256 }),
}

export const peerBytesMax = 128

export const taskReportShape = record(reportFields)

/** A report as the home receives it. The meter of a claim commits only to `taskReportShape`. */
export const sentReportShape = openRecord({
  ...reportFields,
  /** [RUN-9] [DATA-6] Why a task ended as `refused`. Absent for any other cause. */
  refusal: optional(oneOf(...refusalCodes)),
  unreturned: optional(unreturnedShape),
  upload: optional(uploadReportShape),
  /** [RUN-17] When the scheduler expects to start a queued task. */
  expected_ms: optional(count),
  /** [COPY-2] 1: the queued task of a sibling has its cores, and waits for the right to run. */
  at_gate: optional(integer({ min: 0, max: 1 })),
  metrics: optional(extraMetricsShape),
  /** [FAIL-9] The node of the task, if the host can exclude it from later submissions. */
  node: optional(nodeShape),
  /** [FAIL-10] 1: the task was lost or refused, because its command could not be started. */
  setup_failed: optional(integer({ min: 0, max: 1 })),
  /** [HOST-6] Why the run does not count: `recorder`, `space`, `network` or `file`. Any other value also voids it. */
  spoiled: optional(text({ bytesMax: 32 })),
  /** [OUTSIDE-3] The outside peer before which the task was stopped, if it is spoiled by `network`, or else the first that it has reached. */
  peer: optional(text({ bytesMax: peerBytesMax, pattern: /^[ -~]+$/ })),
})

export type TaskReport = Shaped<typeof sentReportShape>

/** [RUN-14] Checks whether the site ended a task before it finished. */
export function isInterrupted(how: TaskReport['how'] | undefined): boolean {
  return how === 'stopped' || how === 'lost'
}

/** Checks whether the task runs again after this end, so that its tree is a checkpoint. */
export function endsWithCheckpoint(how: TaskReport['how'] | undefined): boolean {
  return how === 'requeued' || isInterrupted(how)
}

/** [RUN-12] Checks whether a task has saved files for its next run. */
export function hasCheckpoint({ how, tree, unreturned }: TaskReport): boolean {
  return endsWithCheckpoint(how) && tree !== '' && !unreturned?.overflow
}

export const unstartedTask: Omit<TaskReport, 'task'> = {
  state: 'queued',
  how: '',
  exit_code: -1,
  detail: '',
  started_ms: 0,
  ended_ms: 0,
  core_s: 0,
  gib_s: 0,
  tree: '',
  tree_bytes: 0,
  missing: [],
}

export type Verdict =
  | { readonly kind: 'done' }
  | { readonly kind: 'failed'; readonly reason: TaskReason; readonly detail: string }
  | { readonly kind: 'cancelled' }
  /** The task was interrupted and must be placed again. */
  | { readonly kind: 'again'; readonly detail: string }

/** [RUN-2] [RUN-3] [RUN-6] [RUN-8] Determines a task's outcome from a report in state `ended`. */
export function verdictOf(report: TaskReport): Verdict {
  const overflow = report.unreturned?.overflow
  // [RUN-13] Another run would produce the same results.
  if (overflow && (report.how === 'requeued' || (report.how === 'exited' && !report.exit_code))) {
    return { kind: 'failed', reason: 'results_too_large', detail: overflowText(overflow) }
  }
  switch (report.how) {
    case 'lost':
      return { kind: 'again', detail: report.detail || 'the site lost the task' }
    case 'refused':
      return { kind: 'again', detail: report.detail || 'the site could not start the task' }
    case 'stopped':
      return { kind: 'again', detail: report.detail || 'the site stopped the task' }
    case 'requeued':
      return { kind: 'again', detail: 'requeued by its owner' }
    case 'cancelled':
      return { kind: 'cancelled' }
    case 'walltime':
      return { kind: 'failed', reason: 'walltime', detail: 'killed: walltime limit exceeded' }
    case 'memory':
      return {
        kind: 'failed',
        reason: 'memory',
        detail: 'killed: memory limit exceeded',
      }
    default:
      if (report.tree === '' && report.exit_code === inputsMissingCode) {
        return { kind: 'again', detail: 'input files were removed at the site before the start' }
      }
      if (report.tree === '') return { kind: 'again', detail: 'the site returned no output' }
      if (report.exit_code !== 0) {
        return { kind: 'failed', reason: 'exit_code', detail: `exit code ${report.exit_code}` }
      }
      if (report.missing.length > 0) {
        const list = report.missing.slice(0, 5).join(', ')
        const detail = `missing output files: ${list}`
        return { kind: 'failed', reason: 'missing_output', detail }
      }
      return { kind: 'done' }
  }
}

/** [RENT-13] Like `verdictOf`, but a rented machine is expected to reach its walltime. */
export function rentalVerdictOf(report: TaskReport): Verdict {
  if (report.how !== 'walltime') return verdictOf(report)
  const overflow = report.unreturned?.overflow
  return overflow
    ? { kind: 'failed', reason: 'results_too_large', detail: overflowText(overflow) }
    : { kind: 'done' }
}

/** Returns the core-seconds and GiB-seconds that a task occupied, rounded down. */
export function meteredUsage(options: {
  readonly startedMs: number
  readonly endedMs: number
  readonly cores: number
  readonly memoryMib: number
}): { core_s: number; gib_s: number } {
  const elapsedMs = Math.max(0, options.endedMs - options.startedMs)
  const core_s = Math.floor((elapsedMs * options.cores) / 1000)
  // A year on a machine with terabytes of memory exceeds the safe integer range.
  const gib_s = Number(mulDivDown(BigInt(elapsedMs), BigInt(options.memoryMib), 1000n * 1024n))
  return { core_s, gib_s }
}

/** Computes the `meter` hash of a `usage` statement. The salt prevents guessing the reports. */
export function meterCommitment(salt: string, reports: readonly TaskReport[]): Hash {
  return sha256Hex('gridnode/v1/meter\n', encode([salt, unshape(reports)]))
}

export interface UsageTotal {
  readonly tasks: number
  readonly core_s: number
  readonly gib_s: number
}

/** Usage metrics that are not charged. A field is absent if it is zero or unknown. */
export interface UsageDetails {
  /** CPU time, and the core-seconds of the tasks for which CPU time was measured. */
  readonly cpu_ms?: number
  readonly measured_s?: number
  readonly gpu_s?: number
  /** Total wait time, from job submission to the start of each task. */
  readonly waited_s?: number
  /** Core-seconds of failed tasks. */
  readonly failed_s?: number
  /** Core-seconds of the runs whose results were discarded. Only the home knows them. */
  readonly discarded_s?: number
}

const details = ['cpu_ms', 'measured_s', 'gpu_s', 'waited_s', 'failed_s', 'discarded_s'] as const

export function addDetails(known: UsageDetails, more: UsageDetails): UsageDetails {
  return Object.fromEntries(
    details.flatMap((name) => {
      const sum = (known[name] ?? 0) + (more[name] ?? 0)
      return sum > 0 ? [[name, sum]] : []
    }),
  )
}

/** [RUN-4] Sums the usage that a host may claim: tasks that ran, except lost or refused ones. */
export function chargeable(reports: Iterable<TaskReport>): UsageTotal {
  let [tasks, core_s, gib_s] = [0, 0, 0]
  for (const report of reports) {
    const ran =
      report.state === 'ended' &&
      report.started_ms > 0 &&
      report.how !== 'lost' &&
      report.how !== 'refused'
    if (!ran) continue
    tasks += 1
    core_s += report.core_s
    gib_s += report.gib_s
  }
  return { tasks, core_s, gib_s }
}

/** The size of each task, as specified in the contract. */
export interface TaskSize {
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
}

/**
 * [RUN-7] Sums the usage that may be claimed while tasks run. Finished tasks count as reported, and
 * running tasks by their elapsed time, up to the walltime. `atMs` is the host's timestamp.
 */
export function usageSoFar(
  reports: Iterable<TaskReport>,
  { atMs, ...size }: TaskSize & { readonly atMs: number },
): UsageTotal {
  let sum = noUsage
  for (const report of reports) {
    if (report.state === 'ended') {
      sum = addUsage(sum, chargeable([report]))
      continue
    }
    const started =
      report.started_ms > 0 && (report.state === 'running' || report.state === 'collecting')
    if (!started) continue
    const seenMs = report.ended_ms > 0 ? Math.min(report.ended_ms, atMs) : atMs
    const endedMs = Math.min(seenMs, report.started_ms + size.walltimeSeconds * 1000)
    sum = addUsage(sum, {
      tasks: 1,
      ...meteredUsage({
        ...size,
        startedMs: report.started_ms,
        endedMs,
      }),
    })
  }
  return sum
}

export const noUsage: UsageTotal = { tasks: 0, core_s: 0, gib_s: 0 }

/** Adds usage. Sums saturate at the largest safe integer, whatever a host reports. */
export function addUsage(left: UsageTotal, right: UsageTotal): UsageTotal {
  const sum = (field: keyof UsageTotal): number =>
    Math.min(Number.MAX_SAFE_INTEGER, left[field] + right[field])
  return { tasks: sum('tasks'), core_s: sum('core_s'), gib_s: sum('gib_s') }
}

/** Returns the maximum of each field. */
export function maxUsage(left: UsageTotal, right: UsageTotal): UsageTotal {
  const max = (field: keyof UsageTotal): number => Math.max(left[field], right[field])
  return { tasks: max('tasks'), core_s: max('core_s'), gib_s: max('gib_s') }
}

/** The interval in which a job's tasks ran, by the clocks of their hosts. */
export interface RunTimes {
  readonly startedEpochMs: number
  readonly endedEpochMs: number
  /** Cores per task. */
  readonly cores: number
}

/** Merges two intervals. Returns undefined if both are undefined. */
export function joinTimes(
  left: RunTimes | undefined,
  right: RunTimes | undefined,
): RunTimes | undefined {
  if (!left || !right) return left ?? right
  return {
    startedEpochMs: Math.min(left.startedEpochMs, right.startedEpochMs),
    endedEpochMs: Math.max(left.endedEpochMs, right.endedEpochMs),
    cores: Math.max(left.cores, right.cores),
  }
}

/** Returns the minimum of each field. */
export function minUsage(left: UsageTotal, right: UsageTotal): UsageTotal {
  const min = (field: keyof UsageTotal): number => Math.min(left[field], right[field])
  return { tasks: min('tasks'), core_s: min('core_s'), gib_s: min('gib_s') }
}

/** Checks that no field of `left` exceeds that of `right`. */
export function isWithin(left: UsageTotal, right: UsageTotal): boolean {
  return left.tasks <= right.tasks && left.core_s <= right.core_s && left.gib_s <= right.gib_s
}
