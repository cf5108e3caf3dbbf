// Summarizes the measured resource usage of a set of tasks.

import {
  measuredResources,
  type MeasuredResource,
  type TaskMetrics,
} from '../metrics/task-metrics.ts'
import {
  addToHistogram,
  distributionOf,
  type Distribution,
  type Histogram,
} from './distribution.ts'

/** `millicores` is CPU time divided by elapsed time. Memory is a task's peak. */
const measures = ['millicores', 'memoryBytes', 'gpuPercent', 'gpuMemoryBytes', 'elapsedMs'] as const

export type Measure = (typeof measures)[number]

/** A measure is absent if it is unknown for all tasks. */
export interface UsageSummary extends Readonly<Partial<Record<Measure, Distribution>>> {
  readonly tasks: number
  /** The memory of the largest GPU. */
  readonly gpuMemoryBytesTotal?: number
  /** The values of these kinds are lower bounds. */
  readonly partial?: readonly MeasuredResource[]
}

/** What the advice needs to know about the finished tasks of a job. */
export interface UsageProfile {
  /** All finished tasks that had started. */
  readonly finished: UsageSummary
  readonly elapsedMsTotal: number
  /** The tasks that succeeded in one run, and those of them with a measured CPU time and memory. */
  readonly complete: { readonly tasks: number; readonly cpu: number; readonly memory: number }
  readonly outOfMemory: number
  readonly timedOut: number
}

export interface UsageTally {
  add(metrics: TaskMetrics, elapsedMs: number): void
  summary(): UsageSummary
}

export function newUsageTally(): UsageTally {
  const histograms = measures.map((measure): [Measure, Histogram] => [measure, new Map()])
  const partial = new Set<MeasuredResource>()
  let [tasks, gpuMemoryBytesTotal] = [0, 0]
  return {
    add(metrics, elapsedMs) {
      const { cpuMs } = metrics
      const values = {
        millicores:
          cpuMs === undefined || elapsedMs === 0
            ? undefined
            : Math.round((cpuMs * 1_000) / elapsedMs),
        memoryBytes: metrics.memoryBytesPeak,
        gpuPercent: metrics.gpuPercent,
        gpuMemoryBytes: metrics.gpuMemoryBytesPeak,
        elapsedMs,
      }
      for (const [measure, histogram] of histograms) {
        const value = values[measure]
        if (value !== undefined) addToHistogram(histogram, storable(value))
      }
      tasks++
      gpuMemoryBytesTotal = storable(
        Math.max(gpuMemoryBytesTotal, metrics.gpuMemoryBytesTotal ?? 0),
      )
      for (const kind of metrics.partial ?? []) partial.add(kind)
    },
    summary() {
      const known: Partial<Record<Measure, Distribution>> = {}
      for (const [measure, histogram] of histograms) {
        const distribution = distributionOf(histogram)
        if (distribution) known[measure] = distribution
      }
      return {
        tasks,
        ...known,
        ...(gpuMemoryBytesTotal > 0 && { gpuMemoryBytesTotal }),
        ...(partial.size > 0 && { partial: measuredResources.filter((kind) => partial.has(kind)) }),
      }
    },
  }
}

/** A host can report any value, so products and sums saturate. */
export function storable(value: number): number {
  return Math.min(value, Number.MAX_SAFE_INTEGER)
}
