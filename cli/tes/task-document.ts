// Parses the task document of GA4GH TES 1.1, and defines the logs that the server adds to it.
// Unknown and read-only fields are dropped, because some clients reject them in a response.

import * as v from 'valibot'
import {
  boolean,
  custom,
  expected,
  integer,
  list,
  mapOf,
  mapped,
  oneOf,
  openRecord,
  optional,
  shaped,
  text,
  type Shaped,
} from '../../protocol/base/shape.ts'
import { messageOf, usageFailure } from '../base/failure.ts'

export const tesStates = [
  'UNKNOWN',
  'QUEUED',
  'INITIALIZING',
  'RUNNING',
  'PAUSED',
  'COMPLETE',
  'EXECUTOR_ERROR',
  'SYSTEM_ERROR',
  'CANCELED',
  'PREEMPTED',
  'CANCELING',
] as const
export type TesState = (typeof tesStates)[number]

export const documentBytesMax = 16 * 1024 * 1024
const filesMax = 50_000
/** Names and tags of all tasks stay in memory. */
const tagsBytesMax = 8_192

const anyText = text({ bytesMax: documentBytesMax })
const shortText = text({ bytesMax: 1_024 })
/** The kernel limits one argument or variable to 128 KiB. */
const word = text({ bytesMax: 128 * 1024 - 1, pattern: /^[^\u0000]*$/ })

const gigabytes = custom(() =>
  v.custom<number>(
    (value) => typeof value === 'number' && value >= 0 && value <= 2 ** 22,
    expected('a number of gigabytes'),
  ),
)

const strings = mapped(
  mapOf(shortText, word, 'an object'),
  (entries): Readonly<Record<string, string>> => Object.fromEntries(entries),
)

const fileFields = {
  name: optional(anyText),
  description: optional(anyText),
  path: word,
  type: optional(oneOf('FILE', 'DIRECTORY')),
}

const inputShape = openRecord({
  ...fileFields,
  url: optional(word),
  content: optional(anyText),
  streamable: optional(boolean()),
})
const outputShape = openRecord({ ...fileFields, url: word, path_prefix: optional(word) })

const executorShape = openRecord({
  image: text({ bytesMax: 1_024, pattern: /^[^\u0000]+$/ }),
  command: list(word, { min: 1, max: filesMax }),
  workdir: optional(word),
  stdin: optional(word),
  stdout: optional(word),
  stderr: optional(word),
  env: optional(strings),
  ignore_error: optional(boolean()),
})

const taskShape = openRecord({
  name: optional(shortText),
  description: optional(anyText),
  inputs: optional(list(inputShape, { max: filesMax })),
  outputs: optional(list(outputShape, { max: filesMax })),
  resources: optional(
    openRecord({
      cpu_cores: optional(integer({ min: 0, max: 65_536 })),
      preemptible: optional(boolean()),
      ram_gb: optional(gigabytes),
      disk_gb: optional(gigabytes),
      zones: optional(list(shortText, { max: 64 })),
      backend_parameters: optional(strings),
      backend_parameters_strict: optional(boolean()),
    }),
  ),
  executors: list(executorShape, { min: 1, max: 256 }),
  volumes: optional(list(word, { max: 256 })),
  tags: optional(strings),
})

export type TesTask = Shaped<typeof taskShape>
export type TesInput = Shaped<typeof inputShape>
export type TesOutput = Shaped<typeof outputShape>
export type TesExecutor = Shaped<typeof executorShape>

export interface ExecutorLog {
  readonly exit_code: number
  readonly start_time?: string | undefined
  readonly end_time?: string | undefined
  readonly stdout?: string | undefined
  readonly stderr?: string | undefined
}

export interface OutputLog {
  readonly url: string
  readonly path: string
  readonly size_bytes: string
}

export interface TaskLog {
  readonly logs: readonly ExecutorLog[]
  readonly outputs: readonly OutputLog[]
  readonly system_logs: readonly string[]
  readonly metadata?: Readonly<Record<string, string>>
  readonly start_time?: string | undefined
  readonly end_time?: string | undefined
}

/** @throws a usage failure */
export function readTask(json: string): TesTask {
  const task = shaped(taskShape, parseJson(json))
  if (!task.ok) throw usageFailure(task.refusal.detail)
  if (Buffer.byteLength(JSON.stringify(task.value.tags ?? {})) > tagsBytesMax) {
    throw usageFailure(`tags: expected at most ${tagsBytesMax} bytes in total`)
  }
  return task.value
}

/** Formats a time as RFC 3339. Returns undefined for a missing or invalid one. */
export function timeText(epochMs: number | undefined): string | undefined {
  return epochMs && epochMs < Date.UTC(9999) ? new Date(epochMs).toISOString() : undefined
}

/** Clients send null for a field or tag that has no value. */
function parseJson(json: string): unknown {
  try {
    return JSON.parse(json.replace(/^\uFEFF/, ''), function (this: unknown, _, value: unknown) {
      return value === null && !Array.isArray(this) ? undefined : value
    })
  } catch (error) {
    throw usageFailure(`the request is not valid JSON: ${messageOf(error)}`)
  }
}
