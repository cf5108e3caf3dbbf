// Defines the measured resource usage of a task, and converts it to and from the fields of a report.
//
// Invariants: metrics are never charged. An absent value is unknown, not zero [METRIC-1].

import { integer, list, openRecord, optional, text, type Shaped } from '../../../base/shape.ts'
import { divUp } from '../../../base/units.ts'

export const measuredResources = ['cpu', 'memory', 'gpu'] as const
export type MeasuredResource = (typeof measuredResources)[number]

export interface TaskMetrics {
  readonly cpuMs?: number
  readonly memoryBytesPeak?: number
  /** Utilization from 0 to 100, averaged over time and over the task's GPUs. */
  readonly gpuPercent?: number
  /** The peak on the fullest GPU. */
  readonly gpuMemoryBytesPeak?: number
  /** The size of that GPU. */
  readonly gpuMemoryBytesTotal?: number
  /**
   * [METRIC-2] Resources whose values cover only part of the task. A driver sets this for every
   * multi-node task, even if it is empty.
   */
  readonly partial?: readonly MeasuredResource[]
}

export interface LiveMetrics extends TaskMetrics {
  /** The task's run time when it was measured. */
  readonly elapsedMs: number
  readonly memoryBytes?: number
}

/** Keeps a size in bytes a safe integer. */
const kibMax = 2 ** 43 - 1
export const kibShape = integer({ min: 0, max: kibMax })

/** The metrics that the meter of a claim does not contain. */
export const extraMetricsShape = openRecord({
  gpu_percent: optional(integer({ min: 0, max: 100 })),
  gpu_memory_kib: optional(kibShape),
  gpu_memory_total_kib: optional(kibShape),
  /** `cpu`, `memory` or `gpu`. Other names are ignored. */
  partial: optional(list(text({ bytesMax: 16 }), { max: 8 })),
})

export interface ReportedMetrics {
  readonly cpu_ms?: number
  readonly memory_kib?: number
  readonly metrics?: Shaped<typeof extraMetricsShape>
}

/** Omits invalid values, because a task can forge them and the home would reject the report. */
export function reportedMetrics(measured: TaskMetrics): ReportedMetrics {
  const { cpuMs, memoryBytesPeak, gpuPercent, gpuMemoryBytesPeak, gpuMemoryBytesTotal } = measured
  const metrics = {
    ...(isCount(gpuPercent) && gpuPercent <= 100 && { gpu_percent: gpuPercent }),
    ...(isCount(gpuMemoryBytesPeak) && { gpu_memory_kib: kibOf(gpuMemoryBytesPeak) }),
    ...(isCount(gpuMemoryBytesTotal) && { gpu_memory_total_kib: kibOf(gpuMemoryBytesTotal) }),
    ...(measured.partial && { partial: knownResources(measured.partial) }),
  }
  return {
    ...(isCount(cpuMs) && { cpu_ms: cpuMs }),
    ...(isCount(memoryBytesPeak) && { memory_kib: kibOf(memoryBytesPeak) }),
    ...(Object.keys(metrics).length > 0 && { metrics }),
  }
}

export function metricsOf(report: ReportedMetrics, isMultiNode = false): TaskMetrics {
  const { cpu_ms, memory_kib, metrics = {} } = isMultiNode ? asMultiNode(report) : report
  const { gpu_percent, gpu_memory_kib, gpu_memory_total_kib: total } = metrics
  const values = { cpu: cpu_ms, memory: memory_kib, gpu: gpu_percent ?? gpu_memory_kib }
  const partial = knownResources(metrics.partial ?? []).filter((one) => values[one] !== undefined)
  return {
    ...(cpu_ms !== undefined && { cpuMs: cpu_ms }),
    ...(memory_kib !== undefined && { memoryBytesPeak: Math.min(memory_kib, kibMax) * 1_024 }),
    ...(gpu_percent !== undefined && { gpuPercent: gpu_percent }),
    ...(gpu_memory_kib !== undefined && { gpuMemoryBytesPeak: gpu_memory_kib * 1_024 }),
    ...(total !== undefined && { gpuMemoryBytesTotal: total * 1_024 }),
    ...(partial.length > 0 && { partial }),
  }
}

/** [METRIC-2] A host that does not state what is partial may have measured only the first node. */
export function asMultiNode<Report extends ReportedMetrics>(report: Report): Report {
  return { ...report, metrics: { partial: measuredResources, ...report.metrics } }
}

export function spansNodes(chunks: readonly { readonly nodes: number }[] = []): boolean {
  return chunks.reduce((sum, { nodes }) => sum + nodes, 0) > 1
}

export function knownResources(names: readonly string[]): MeasuredResource[] {
  return measuredResources.filter((resource) => names.includes(resource))
}

/** Rounds up. */
export function kibOf(bytes: number): number {
  return divUp(Math.min(bytes, kibMax * 1_024), 1_024)
}

function isCount(value: number | undefined): value is number {
  return Number.isSafeInteger(value) && value! >= 0
}
