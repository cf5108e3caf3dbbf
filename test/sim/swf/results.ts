// Computes the standard metrics of a workload run: waits, bounded slowdowns (Feitelson et al.,
// "Theory and practice in parallel job scheduling", 1997), utilization and makespan.

import type { Ran } from './central.ts'

export interface Figures {
  readonly jobs: number
  readonly waitSecondsMean: number
  readonly waitSeconds95: number
  readonly slowdownMean: number
  readonly slowdown95: number
  /** Busy core-seconds divided by all core-seconds of that span, from 0 to 1. */
  readonly utilisation: number
  /** From the first submission to the last end. */
  readonly makespanSeconds: number
}

/** Without this bound, very short jobs would dominate the slowdown. */
const boundSeconds = 10

export function waitSeconds({ job, startMs }: Ran): number {
  return (startMs - job.submitMs) / 1_000
}

export function boundedSlowdown(ran: Ran): number {
  const run = ran.job.runMs / 1_000
  return Math.max(1, (waitSeconds(ran) + run) / Math.max(run, boundSeconds))
}

/** The processors that the jobs ran on, or their home site, which may also have run other jobs. */
export interface Busy {
  readonly processors: number
  readonly busyCoreMs: number
  readonly spanMs: number
}

export function figuresOf(
  ran: readonly Ran[],
  { processors, busyCoreMs: busy, spanMs }: Busy,
): Figures {
  const waits = ran.map(waitSeconds)
  const slowdowns = ran.map(boundedSlowdown)
  return {
    jobs: ran.length,
    waitSecondsMean: mean(waits),
    waitSeconds95: quantile(waits, 0.95),
    slowdownMean: mean(slowdowns),
    slowdown95: quantile(slowdowns, 0.95),
    utilisation: busy / (processors * spanMs),
    makespanSeconds: spanMsOf(ran) / 1_000,
  }
}

/** From the first submission to the last end; at least 1. */
export function spanMsOf(ran: readonly Ran[]): number {
  const first = ran.reduce((least, { job }) => Math.min(least, job.submitMs), Infinity)
  const last = ran.reduce((most, { endMs }) => Math.max(most, endMs), 0)
  return Math.max(1, last - first)
}

export function busyCoreMs(ran: readonly Ran[]): number {
  return ran.reduce((sum, { job, startMs, endMs }) => sum + job.cores * (endMs - startMs), 0)
}

export function mean(values: readonly number[]): number {
  return values.length === 0 ? 0 : values.reduce((sum, value) => sum + value, 0) / values.length
}

/** Returns the smallest value that the given fraction of the values does not exceed. */
export function quantile(values: readonly number[], part: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.max(0, Math.ceil(part * sorted.length) - 1)] ?? 0
}
