// Defines the report of a task, and decides what its end means for the job: it ended by itself, or
// the site ended it and it has to run elsewhere. Also computes the usage that a host may claim.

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
import type { TaskReason } from './task-reason.ts'
import { overflowText } from './unreturned-text.ts'
import { unreturnedShape } from './unreturned.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

const reportFields = {
  task: count,
  state: oneOf('queued', 'running', 'collecting', 'ended'),
  /**
   * How the task ended; '' before that. refused: it never started; stopped: by the host itself;
   * requeued: its owner has it placed again.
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
  /** Processor time, and the largest memory at one time. For the owner only; nothing is charged. */
  cpu_ms: optional(count),
  memory_kib: optional(count),
  /** The tree of the results (outputs, stdout, stderr); '' when there is none. */
  tree: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
  tree_bytes: count,
  /** A waiting task that is held, or a running one that is suspended; absent after its end. */
  halt: optional(oneOf('held', 'suspended')),
  /** Promised outputs that the task has not left. */
  missing: list(text({ bytesMax: limits.pathBytes }), { max: 256 }),
}

export const taskReportShape = record(reportFields)

/**
 * A report as the home receives it. The meter of a claim has only the fields of `taskReportShape`,
 * because released verifiers reject others.
 */
export const sentReportShape = openRecord({
  ...reportFields,
  unreturned: optional(unreturnedShape),
})

export type TaskReport = Shaped<typeof sentReportShape>

/** [RUN-12] Whether a requeued task has left its directory for its next run. */
export function hasCheckpoint({ how, tree, unreturned }: TaskReport): boolean {
  return how === 'requeued' && tree !== '' && !unreturned?.overflow
}

/** The reason of a `void` when no task was refused. Released sites match this exact text. */
export const nothingRan = 'nothing was run'

/** A refusal is `CODE: scheduler message`. Released sites match these codes and the colon. */
const refusalWords = {
  tooLarge: 'never',
  full: 'later',
  queueUnknown: 'site',
  refused: 'site',
} as const

/**
 * [RUN-9] What a scheduler's refusal means. never: the tasks are too large for it; later: a limit
 * of the moment; site: it is set up wrongly. Undefined: no scheduler has refused.
 */
export function refusalMeaning(detail: string): 'never' | 'later' | 'site' | undefined {
  const word = detail.split(':', 1)[0]!
  return Object.hasOwn(refusalWords, word)
    ? refusalWords[word as keyof typeof refusalWords]
    : undefined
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
  /** The site has ended it, not the user: it is placed again. */
  | { readonly kind: 'again'; readonly detail: string }

/**
 * [RUN-2] [RUN-3] [RUN-6] [RUN-8] What the end of a task means; only for a report in state `ended`.
 */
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
      return { kind: 'again', detail: report.detail || 'the site could not start it' }
    case 'stopped':
      return { kind: 'again', detail: report.detail || 'the site stopped it' }
    case 'requeued':
      return { kind: 'again', detail: 'its owner had it placed again' }
    case 'cancelled':
      return { kind: 'cancelled' }
    case 'walltime':
      return { kind: 'failed', reason: 'walltime', detail: 'killed at its walltime' }
    case 'memory':
      return {
        kind: 'failed',
        reason: 'memory',
        detail: 'killed for using more memory than it asked for',
      }
    default:
      if (report.tree === '') return { kind: 'again', detail: 'nothing came of its output' }
      if (report.exit_code !== 0) {
        return { kind: 'failed', reason: 'exit_code', detail: `exit code ${report.exit_code}` }
      }
      if (report.missing.length > 0) {
        const list = report.missing.slice(0, 5).join(', ')
        const detail = `promised outputs are not there: ${list}`
        return { kind: 'failed', reason: 'missing_output', detail }
      }
      return { kind: 'done' }
  }
}

/** Core-seconds and GiB-seconds that a task occupied, rounded down. */
export function meteredUsage(options: {
  readonly startedMs: number
  readonly endedMs: number
  readonly cores: number
  readonly memoryMib: number
}): { core_s: number; gib_s: number } {
  const elapsedMs = Math.max(0, options.endedMs - options.startedMs)
  const core_s = Math.floor((elapsedMs * options.cores) / 1000)
  // A year on a machine with terabytes exceeds the integers that a number holds exactly.
  const gib_s = Number(mulDivDown(BigInt(elapsedMs), BigInt(options.memoryMib), 1000n * 1024n))
  return { core_s, gib_s }
}

/** The hash in a usage's `meter`. Without the tranche's salt nobody can guess the reports. */
export function meterCommitment(salt: string, reports: readonly TaskReport[]): Hash {
  return sha256Hex('gridnode/v1/meter\n', encode([salt, unshape(reports)]))
}

export interface UsageTotal {
  readonly tasks: number
  readonly core_s: number
  readonly gib_s: number
}

/** What nobody pays by. Absent: nothing of it, or an old record. */
export interface UsageDetails {
  /** Processor time, and the core-seconds of the tasks of which it is known. */
  readonly cpu_ms?: number
  readonly measured_s?: number
  readonly gpu_s?: number
  /** From the submission of the job to the start of each task. */
  readonly waited_s?: number
  /** Core-seconds of tasks that have failed. */
  readonly failed_s?: number
}

const details = ['cpu_ms', 'measured_s', 'gpu_s', 'waited_s', 'failed_s'] as const

export function addDetails(known: UsageDetails, more: UsageDetails): UsageDetails {
  return Object.fromEntries(
    details.flatMap((name) => {
      const sum = (known[name] ?? 0) + (more[name] ?? 0)
      return sum > 0 ? [[name, sum]] : []
    }),
  )
}

/** [RUN-4] What a host may claim: tasks that ran, each once, and none that it lost or refused. */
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

/** The size of each task, by the contract. */
export interface TaskSize {
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
}

/**
 * [RUN-7] What may be claimed while tasks run. Ended tasks count by their reports, running ones by
 * the time since their start, at most the walltime. `atMs` is the host's own date.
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

/** Adds usage. Sums stay safe integers, whatever a host reports. */
export function addUsage(left: UsageTotal, right: UsageTotal): UsageTotal {
  const sum = (field: keyof UsageTotal): number =>
    Math.min(Number.MAX_SAFE_INTEGER, left[field] + right[field])
  return { tasks: sum('tasks'), core_s: sum('core_s'), gib_s: sum('gib_s') }
}

/** The larger value of each field. */
export function mostUsage(left: UsageTotal, right: UsageTotal): UsageTotal {
  const most = (field: keyof UsageTotal): number => Math.max(left[field], right[field])
  return { tasks: most('tasks'), core_s: most('core_s'), gib_s: most('gib_s') }
}

/** Between which times tasks of a job ran, by the clocks of their hosts. */
export interface RunTimes {
  readonly startedEpochMs: number
  readonly endedEpochMs: number
  /** Of each task. */
  readonly cores: number
}

/** Undefined: nothing is known of either. */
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

/** The smaller value of each field. */
export function leastUsage(left: UsageTotal, right: UsageTotal): UsageTotal {
  const least = (field: keyof UsageTotal): number => Math.min(left[field], right[field])
  return { tasks: least('tasks'), core_s: least('core_s'), gib_s: least('gib_s') }
}

/** Whether no field of `left` exceeds that of `right`. */
export function isWithin(left: UsageTotal, right: UsageTotal): boolean {
  return left.tasks <= right.tasks && left.core_s <= right.core_s && left.gib_s <= right.gib_s
}
