// [FORWARD-3] Describes a forwarded job's run for its comment in Slurm.

import { formatBytes, formatDuration } from '../base/units.ts'
import type { Forwarded } from './proxy-record.ts'
import type { Run, RunTask, SeenJob } from './proxy-types.ts'

export function phaseOf({ task, staging, copyBack }: Run): string {
  if (!task?.site || task.state === 'waiting') return 'selecting a site'
  if (copyBack?.state === 'blocked')
    return `cannot copy results from ${task.site}: ${copyBack.reason}`
  if (['returning', 'done', 'failed', 'cancelled'].includes(task.state)) {
    return `copying results from ${task.site}`
  }
  return staging ? `sending files to ${task.site}` : `${task.state} at ${task.site}`
}

export function limitNote(job: SeenJob, stored: Forwarded): string {
  const { minutes, extendedMinutes = minutes ?? Infinity } = stored
  return (job.minutes ?? Infinity) > extendedMinutes
    ? `, where its time limit remains ${minutes} min`
    : ''
}

/** [EARLY-2] Slurm appends to the output files too, so they cannot have a temporary line. */
export function filesNote(directory: string | undefined): string {
  return directory === undefined ? '' : `; files now in ${directory}`
}

/** Slurm measures only the proxy, so the comment has the real usage. */
export function outcomeText(task: RunTask | undefined): string {
  if (!task?.startedEpochMs) return 'cancelled'
  const { site, startedEpochMs, endedEpochMs = 0, cpuMs, memoryBytesPeak, reason } = task
  const duration = (ms: number): string => formatDuration(Math.max(0, Math.round(ms / 1_000)))
  return [
    // Slurm shows this state only if the proxy itself runs out of memory.
    ...(reason === 'memory' ? ['OUT_OF_MEMORY'] : []),
    `ran at ${site} for ${duration(endedEpochMs - startedEpochMs)}`,
    ...(cpuMs === undefined ? [] : [`CPU time ${duration(cpuMs)}`]),
    ...(memoryBytesPeak ? [`memory ${formatBytes(memoryBytesPeak)}`] : []),
    ...(reason !== undefined && reason !== 'exit_code' ? [task.detail ?? reason] : []),
  ].join(', ')
}
