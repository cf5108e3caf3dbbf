// Formats the values that are derived from the totals of a usage report.

import { formatDuration } from '../base/units.ts'

/** Totals as the local API returns them. */
interface Sums {
  readonly tasks: number
  readonly cpuSeconds?: number
  readonly measuredSeconds?: number
  readonly waitedSeconds?: number
}

/** Formats CPU efficiency: CPU time as a percentage of allocated core time, if measured. */
export function usedText({ cpuSeconds = 0, measuredSeconds = 0 }: Sums): string {
  return measuredSeconds === 0 ? '-' : `${Math.round((cpuSeconds * 100) / measuredSeconds)} %`
}

/** Formats the average wait time per task. */
export function waitText({ tasks, waitedSeconds }: Sums): string {
  if (tasks === 0 || waitedSeconds === undefined) return '-'
  const seconds = Math.round(waitedSeconds / tasks)
  return formatDuration(seconds < 600 ? seconds : seconds - (seconds % 60))
}
