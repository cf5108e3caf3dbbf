// Formats the values that are derived from the totals of a usage report.

import { formatDuration } from '../base/units.ts'

/** Totals as the local API returns them. */
interface Sums {
  readonly tasks: number
  readonly coreSeconds: number
  readonly discardedSeconds?: number
  readonly cpuSeconds?: number
  readonly measuredSeconds?: number
  readonly waitedSeconds?: number
}

/** Formats CPU efficiency: CPU time as a percentage of allocated core time, if measured. */
export function usedText({ cpuSeconds = 0, measuredSeconds = 0 }: Sums): string {
  return measuredSeconds === 0 ? '-' : `${Math.round((cpuSeconds * 100) / measuredSeconds)} %`
}

/** Formats the discarded part of the core time. Any discarded run shows as at least 1 %. */
export function discardedText({ coreSeconds, discardedSeconds = 0 }: Sums): string {
  if (discardedSeconds === 0) return '-'
  const percent = Math.round((discardedSeconds * 100) / Math.max(discardedSeconds, coreSeconds))
  return `${Math.max(1, percent)} %`
}

/** Formats the average wait time per task. */
export function waitText({ tasks, waitedSeconds }: Sums): string {
  if (tasks === 0 || waitedSeconds === undefined) return '-'
  const seconds = Math.round(waitedSeconds / tasks)
  return formatDuration(seconds < 600 ? seconds : seconds - (seconds % 60))
}
