// Measures the tasks of the embedded executor: running tasks on demand, and the peak memory of
// finished ones.

import type { LiveMetrics, TaskMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { clock } from '../../system/clock.ts'
import { descendantsIn, readProcesses, type ProcessInfo } from '../processes/process-table.ts'
import { groupOf, type Launcher } from './launch.ts'
import type { Task } from './queue.ts'

/** All tasks of a request share one scan of the process table. */
const scanMs = 1_000
let scan: { epochMs: number; descendantsOf: (root: number) => ProcessInfo[] } | undefined

export function runningMetrics(task: Task | undefined): LiveMetrics | undefined {
  if (task?.status.kind !== 'running' || task.pid === undefined) return undefined
  if (!scan || Math.abs(clock.now() - scan.epochMs) >= scanMs) {
    scan = { epochMs: clock.now(), descendantsOf: descendantsIn(readProcesses()) }
  }
  const elapsedMs = Math.round(scan.epochMs - task.status.startedEpochMs)
  const members = scan.descendantsOf(task.pid)
  if (elapsedMs <= 0 || members.length === 0) return undefined
  return {
    elapsedMs,
    cpuMs: members.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    ...(task.memoryBytes !== undefined && { memoryBytes: task.memoryBytes }),
    ...sampledPeak(task),
  }
}

/** Removes the cgroup of a finished task, and returns the task's peak memory. */
export function releaseMemory({ groups }: Launcher, task: Task): TaskMetrics {
  const memoryBytesPeak = groups?.remove(groupOf(task))
  return memoryBytesPeak ? { memoryBytesPeak } : sampledPeak(task)
}

function sampledPeak({ memoryBytesPeak, isRecovered }: Task): TaskMetrics {
  if (!memoryBytesPeak) return {}
  return { memoryBytesPeak, ...(isRecovered && { partial: ['memory'] }) }
}
