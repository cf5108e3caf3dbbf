// Encodes a home's request for the metrics of running tasks, and the host's response [METRIC-3].

import { decode, encode } from '../../../base/encoding.ts'
import { limits } from '../../../base/limits.ts'
import {
  integer,
  list,
  openRecord,
  optional,
  shaped,
  trancheId,
  union,
  type Shape,
  type Shaped,
} from '../../../base/shape.ts'
import {
  extraMetricsShape,
  kibOf,
  kibShape,
  metricsOf,
  reportedMetrics,
  type LiveMetrics,
} from './task-metrics.ts'

export const metricsTasksMax = 256
/** A host's limit for each home. Each task may cost a read on a shared file system. */
export const metricsTasksPerMinute = 120 * metricsTasksMax

const prefix = 'gridnode/metrics\n'
const bytesMax = 1_024 * metricsTasksMax
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

const taskShape = openRecord({
  tranche: trancheId(),
  task: integer({ min: 0, max: limits.taskNumberMax }),
})
export const metricsRequestShape = openRecord({ tasks: list(taskShape, { max: metricsTasksMax }) })

const sampleShape = openRecord({
  /** Absent if the task has not been measured. */
  elapsed_ms: optional(count),
  cpu_ms: optional(count),
  memory_kib: optional(kibShape),
  memory_now_kib: optional(kibShape),
  metrics: optional(extraMetricsShape),
})
export const metricsResponseShape = union('kind', {
  metrics: openRecord({ tasks: list(sampleShape, { max: metricsTasksMax }) }),
  busy: openRecord({}),
  refused: openRecord({}),
})

export type RequestedTask = Shaped<typeof taskShape>

/** A list has one entry for each requested task, in the same order. */
export type MetricsResponse = readonly (LiveMetrics | undefined)[] | 'busy' | 'refused'

export function isMetricsRequest(text: string): boolean {
  return text.startsWith(prefix)
}

export function encodeMetricsRequest(tasks: readonly RequestedTask[]): string {
  return prefix + encode({ tasks: tasks.map(({ tranche, task }) => ({ tranche, task })) })
}

export function decodeMetricsRequest(text: string): readonly RequestedTask[] | undefined {
  return parse(metricsRequestShape, text.slice(prefix.length))?.tasks
}

export function encodeMetricsResponse(response: MetricsResponse): string {
  if (typeof response === 'string') return encode({ kind: response })
  const tasks = response.map((live) => ({
    ...(live && { elapsed_ms: live.elapsedMs, ...reportedMetrics(live) }),
    ...(live?.memoryBytes !== undefined && { memory_now_kib: kibOf(live.memoryBytes) }),
  }))
  return encode({ kind: 'metrics', tasks })
}

export function decodeMetricsResponse(text: string): MetricsResponse | undefined {
  const response = parse(metricsResponseShape, text)
  if (response?.kind !== 'metrics') return response?.kind
  return response.tasks.map(({ elapsed_ms, memory_now_kib: now, ...reported }) => {
    if (elapsed_ms === undefined) return undefined
    const current = now !== undefined && { memoryBytes: now * 1_024 }
    return { elapsedMs: elapsed_ms, ...metricsOf(reported), ...current }
  })
}

function parse<T>(shape: Shape<T>, text: string): T | undefined {
  const value = decode(text, { bytesMax })
  const parsed = value.ok ? shaped(shape, value.value) : value
  return parsed.ok ? parsed.value : undefined
}
