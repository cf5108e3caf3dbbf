// Combines a task's metrics from the scheduler's row, its end record and its last sample, and marks
// the values that cover only part of the task [METRIC-2]. Pure.
//
// Each source can only miss usage, so the largest value is used. A scheduler sees all nodes but may
// lag by minutes. The shell's `times` is exact but omits detached processes and job steps.

import {
  measuredResources,
  type LiveMetrics,
  type TaskMetrics,
} from '../../../../protocol/rules/jobs/metrics/task-metrics.ts'
import type { EndRecord } from '../../processes/task-records.ts'
import type { BatchRow } from '../dialect.ts'
import type { Sample } from './sampler.ts'

export interface MetricSources {
  /** Undefined if the job has run other tasks, because the scheduler reports only their sum. */
  readonly row: Pick<BatchRow, 'cpuMs' | 'memoryBytesPeak' | 'isScriptMemory'> | undefined
  readonly record?: Pick<EndRecord, 'cpuMs' | 'memoryBytesPeak' | 'hasGroupCpu'> | undefined
  readonly sample: Sample | undefined
  /** CPU time of the job's earlier tasks. Undefined if it is unknown. */
  readonly cpuMsBefore: number | undefined
  readonly isMultiNode: boolean
  readonly elapsedMs: number
}

/** After this time without a sample, the sampler has failed or the task was suspended. */
const staleMs = 120_000

export function finalMetrics(sources: MetricSources, isOutOfMemory: boolean): TaskMetrics {
  const { record, cpuMsBefore, row } = sources
  const metrics = combine(sources, record !== undefined && cpuMsBefore !== undefined)
  if (!isOutOfMemory || (row?.memoryBytesPeak ?? record?.memoryBytesPeak)) return metrics
  // The last sample precedes the allocation that exceeded the limit.
  const { memoryBytesPeak: _, ...others } = metrics
  return others
}

export function runningMetrics(sources: MetricSources): LiveMetrics | undefined {
  const { row, sample, isMultiNode } = sources
  const metrics = combine(sources, true)
  if (metrics.cpuMs === undefined && metrics.memoryBytesPeak === undefined) return undefined
  const isSampled = sample !== undefined && metrics.cpuMs !== row?.cpuMs
  return {
    ...metrics,
    elapsedMs: isSampled ? sample.elapsedMs : sources.elapsedMs,
    ...(sample && !isMultiNode && { memoryBytes: sample.memoryBytes }),
  }
}

/** @param coversRunTime whether the CPU time from the node covers the elapsed time to be shown */
function combine(sources: MetricSources, coversRunTime: boolean): TaskMetrics {
  const { row, record, sample, isMultiNode, elapsedMs } = sources
  const hasSteps = sample !== undefined && sample.steps !== 'none'
  const hasGroupCpu = record ? record.hasGroupCpu === true : sample?.groupCpuMs !== undefined
  const isStale = sample !== undefined && elapsedMs - sample.elapsedMs > staleMs
  const nodeCpuMs = cpuOnNode(sources, hasGroupCpu)
  const cpuMs = largest(row?.cpuMs, nodeCpuMs)
  const nodePeak = record?.memoryBytesPeak ?? sample?.memoryBytesPeak
  // A cgroup's peak includes the page cache, so the scheduler's value takes precedence over it.
  const rowPeak = row?.isScriptMemory && hasSteps ? undefined : row?.memoryBytesPeak
  const memoryBytesPeak = rowPeak ? largest(rowPeak, sample?.memoryBytesPeak) : nodePeak
  const isPeakSampled = (rowPeak ?? record?.memoryBytesPeak) === undefined
  const isPartial = {
    cpu: isMultiNode
      ? !coversOtherNodes(row?.cpuMs, nodeCpuMs)
      : cpuMs !== row?.cpuMs && (!coversRunTime || (hasSteps && !hasGroupCpu)),
    memory: isMultiNode
      ? !coversOtherNodes(rowPeak, nodePeak) || row?.isScriptMemory
      : isPeakSampled && (isStale || sample?.steps === 'hidden'),
    gpu:
      sample?.gpu.gpuPercent !== undefined &&
      (isMultiNode || isStale || sample.gpuMs < sample.elapsedMs / 2),
  }
  const partial = measuredResources.filter((resource) => isPartial[resource])
  return {
    ...(cpuMs !== undefined && { cpuMs }),
    ...(memoryBytesPeak !== undefined && { memoryBytesPeak }),
    ...sample?.gpu,
    ...((isMultiNode || partial.length > 0) && { partial }),
  }
}

/** A scheduler misses the processes that a launcher starts over SSH, and then matches the first node. */
function coversOtherNodes(ofScheduler: number | undefined, ofFirstNode = 0): boolean {
  return ofScheduler !== undefined && ofScheduler > 1.25 * ofFirstNode
}

function cpuOnNode(
  { record, sample, cpuMsBefore }: MetricSources,
  hasGroupCpu: boolean,
): number | undefined {
  const sampled = sample && sample.cpuMs + sample.stepCpuMs
  const ofJob = record?.cpuMs ?? sample?.groupCpuMs
  if (ofJob === undefined || cpuMsBefore === undefined) return sampled
  const ofSteps = hasGroupCpu ? 0 : (sample?.stepCpuMs ?? 0)
  return largest(Math.max(0, ofJob - cpuMsBefore) + ofSteps, sampled)
}

function largest(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? (a ?? b) : Math.max(a, b)
}
