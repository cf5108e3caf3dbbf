// Figures of a report that are worked out of its sums, as people read them.

import { formatDuration } from '../base/units.ts'

/** As the local API sends them. */
interface Sums {
  readonly tasks: number
  readonly cpuSeconds?: number
  readonly measuredSeconds?: number
  readonly waitedSeconds?: number
}

/** Which part of its cores the processor time of the tasks has filled, where that is known. */
export function usedText({ cpuSeconds = 0, measuredSeconds = 0 }: Sums): string {
  return measuredSeconds === 0 ? '-' : `${Math.round((cpuSeconds * 100) / measuredSeconds)} %`
}

/** Of a task, on average. */
export function waitText({ tasks, waitedSeconds }: Sums): string {
  if (tasks === 0 || waitedSeconds === undefined) return '-'
  const seconds = Math.round(waitedSeconds / tasks)
  return formatDuration(seconds < 600 ? seconds : seconds - (seconds % 60))
}
