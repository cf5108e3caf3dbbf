// Defines what is exchanged about a native job: one that its owner's command has submitted to the
// home's scheduler. None of it is sent to another site.

import { jobNumberMax } from '../../../base/decimal-id.ts'
import { integer, list, oneOf, optional, record, text, type Shaped } from '../../../base/shape.ts'
import { checkedShape } from '../data/lookups.ts'
import { jobNoteBytesMax } from '../job.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const ranges = text({ bytesMax: 1024 * 1024, pattern: /^[0-9,-]*$/ })
export const nativeDetailBytesMax = 500
const detail = text({ bytesMax: nativeDetailBytesMax })

/** The state of some tasks in the scheduler. */
export const nativeRowShape = record({
  /** '' selects all tasks that no earlier row has. */
  tasks: ranges,
  /**
   * `ready`: waits only for resources. `new`: the scheduler has not said why it waits. `blocked`:
   * waits for a dependency, a time or the array's limit. `gone`: neither the queue nor the
   * accounting lists it.
   */
  state: oneOf(
    'ready',
    'new',
    'blocked',
    'held',
    'running',
    'suspended',
    'exited',
    'walltime',
    'memory',
    'cancelled',
    'lost',
    'gone',
  ),
  detail: optional(detail),
  /** The scheduler's own ID of an array task that has started. */
  task_id: optional(count),
  exit_code: optional(integer({ min: 0, max: 255 })),
  started_ms: optional(count),
  ended_ms: optional(count),
  expected_ms: optional(count),
  cpu_ms: optional(count),
  memory_kib: optional(count),
  /** 1: a proxy node forwarded the finished task, so another job has its usage. */
  forwarded: optional(integer({ min: 1, max: 1 })),
})
export type NativeRow = Shaped<typeof nativeRowShape>

export function isPendingRow({ state }: NativeRow): boolean {
  return state === 'ready' || state === 'new' || state === 'blocked' || state === 'held'
}

export function isEndedRow(row: NativeRow): boolean {
  return !isPendingRow(row) && row.state !== 'running' && row.state !== 'suspended'
}

const partition = text({ bytesMax: 80, pattern: /^[\w.-]+$/ })

export const nativeRegistrationShape = record({
  /** The signed job, without inputs. */
  job: text({ bytesMax: jobNoteBytesMax }),
  id: integer({ min: 1, max: jobNumberMax }),
  /** Why the job cannot run at another site, if that is known at submission. */
  stays: optional(detail),
  /** 1: the script was written for another scheduler. */
  translated: optional(integer({ min: 1, max: 1 })),
  /** [NATIVE-11] All indices of an array that the scheduler numbers by position instead. */
  task_indices: optional(ranges),
  /** The first of the numbers that were reserved for its tasks. */
  first_task_number: optional(integer({ min: 1, max: jobNumberMax })),
  /** [FORWARD-2] The placeholder is a proxy in `partition`. */
  proxy: optional(record({ partition, has_home: integer({ min: 0, max: 1 }) })),
})
export type NativeRegistration = Shaped<typeof nativeRegistrationShape>

const defaultedLimits = list(oneOf('walltime', 'memory'), { max: 2 })
export type DefaultedLimits = Shaped<typeof defaultedLimits>

/** [NATIVE-8] Limits of the output that the daemon reads at a time, and stores. */
export const readBytesMax = 256 * 1024
export const outputBytesMax = 32 * 1024
export const outputTasksMax = 64

/** The end of each stream, in base64. A notice may precede it. */
const taskOutputShape = record({
  task: count,
  stdout: text({ bytesMax: 2 * outputBytesMax }),
  stderr: text({ bytesMax: 2 * outputBytesMax }),
})
export type TaskOutput = Shaped<typeof taskOutputShape>

/** What the owner's agent reports. The fields are independent of each other. */
export const nativeUpdateShape = record({
  /** [NATIVE-13] These tasks are held in the scheduler, and their copies may start. */
  leave: optional(
    record({
      tasks: ranges,
      /** That of the job before the hold. */
      fence: count,
    }),
  ),
  /** [NATIVE-12] Asks for copies of up to `tasks_max` pending tasks. It is ignored with `leave`. */
  copy: optional(
    record({
      /** The signed job with its inputs, and its signed constraints. Absent if the job keeps its inputs. */
      job: optional(text({ bytesMax: jobNoteBytesMax })),
      alter: optional(text({ bytesMax: 65_536 })),
      /** [NATIVE-6] The limits that the script does not set. */
      defaulted: optional(defaultedLimits),
      tasks_max: optional(count),
      /** When Slurm expects to start a forwarded job. */
      expected_ms: optional(count),
    }),
  ),
  /**
   * Cancels the copies. `stale`: the files have changed. `unheld`: the tasks are not held, or will be
   * released; this raises the fence.
   */
  withdraw: optional(oneOf('stale', 'unheld')),
  /** Restricts `unheld` to these tasks. */
  unheld: optional(ranges),
  /** Why the job gets no copies for the time being. */
  waits: optional(detail),
  /** For a forwarded job, this also cancels it and discards its results [FORWARD-5]. */
  stays: optional(detail),
  /** [FORWARD-6] The script of a forwarded job gets its owner's signal through a session. */
  signalled: optional(integer({ min: 1, max: 1 })),
  /** Excludes the other fields. */
  checked: optional(checkedShape),
  /** [NATIVE-3] The outcome of a control command. `error` is the scheduler's message. */
  executed: optional(record({ n: count, error: optional(detail) })),
  /** [NATIVE-2] What the owner sees of a job that is hidden from the daemon. */
  rows: optional(list(nativeRowShape, { max: 100_000 })),
  /** [NATIVE-8] The response to a request for output, in base64. */
  read: optional(record({ n: count, bytes: text({ bytesMax: 2 * readBytesMax }) })),
  outputs: optional(list(taskOutputShape, { max: outputTasksMax })),
})
export type NativeUpdate = Shaped<typeof nativeUpdateShape>

/** [NATIVE-11] The begin time of a job whose dependency the owner's agent applies. */
export const awaitingEpochMs = 4_000_000_000_000

/**
 * [NATIVE-4] The time in which a scheduler considers an eligible task. Longer than the scheduling
 * interval of Grid Engine, which is 15 s by default.
 */
export const newMsMax = 20_000

/** [NATIVE-12] Returns whether the home is expected to start a job before its transfer would end. */
export function arrivesLate(
  { expectedEpochMs = 0 }: { readonly expectedEpochMs?: number | undefined },
  transferSeconds: number | undefined,
  nowEpochMs: number,
): boolean {
  const leftMs = expectedEpochMs - nowEpochMs
  return leftMs > 0 && leftMs <= (transferSeconds ?? 0) * 1_000
}
