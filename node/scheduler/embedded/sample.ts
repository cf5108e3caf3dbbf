// Periodically checks running tasks against their memory limits. Memory is summed over
// the task's entire session, so a task can exceed its limit until the next sample. An address space
// limit (ulimit -v) would be exact but unsuitable, because many runtimes reserve far more than they
// use.

import { existsSync } from 'node:fs'
import { proportionalBytes, readSessions, sinceLastChild } from '../processes/process-table.ts'
import { groupOf, type Launcher } from './launch.ts'
import type { Task } from './queue.ts'

interface SampledTask {
  /** Session ID, which is the supervisor's process ID. */
  readonly session: number
  readonly memoryBytesMax: number
}

interface Sampled {
  readonly bytes: number
  readonly exceeded: boolean
}

/** Calls `halt` to terminate each task that exceeds its memory limit. */
export function sampleRunning(
  { taskQueue: { running }, groups }: Launcher,
  processesMax: number | undefined,
  halt: (task: Task) => void,
): void {
  const known = [...running].filter((task) => {
    const seen = groups?.status(groupOf(task))
    // The kernel has killed one process, and the others might wait for it indefinitely.
    if (seen === 'killed') halt(task)
    const bytes = seen && groups?.usedBytes(groupOf(task))
    if (bytes) noteMemory(task, bytes)
    return seen === undefined && task.pid !== undefined
  })
  const sampled = sampleMemory(
    new Map(
      known.map((task) => [
        task,
        {
          session: task.pid ?? 0,
          memoryBytesMax: task.tranche.submission.resources.memoryBytesPerTask,
        },
      ]),
    ),
    processesMax,
  )
  for (const [task, { bytes, exceeded }] of sampled) {
    // The processes may already belong to the supervisor's next task.
    if (existsSync(`${task.base}.end`)) continue
    noteMemory(task, bytes)
    if (exceeded) halt(task)
  }
}

function noteMemory(task: Task, bytes: number): void {
  task.memoryBytes = bytes
  task.memoryBytesPeak = Math.max(task.memoryBytesPeak ?? 0, bytes)
}

/**
 * Returns the memory usage of `tasks` under the same keys, omitting tasks that have just finished.
 * More than `processesMax` processes are treated as exceeding the memory limit, because they
 * exhaust the machine before their pages do.
 */
function sampleMemory<Key>(
  tasks: ReadonlyMap<Key, SampledTask>,
  processesMax = Infinity,
): Map<Key, Sampled> {
  const sessions = readSessions(new Set([...tasks.values()].map((task) => task.session)))
  const sampled = new Map<Key, Sampled>()
  for (const [key, { session, memoryBytesMax }] of tasks) {
    // Exclude the supervisor itself and the processes of earlier tasks.
    const members = sinceLastChild(session, sessions.get(session) ?? [])
    if (members.length === 0) continue
    let bytes = members.reduce((sum, member) => sum + member.residentBytes, 0)
    // The sum counts shared pages once per process. Count them exactly before terminating a task.
    const hasTooManyProcesses = members.length > processesMax
    if (bytes > memoryBytesMax && !hasTooManyProcesses) bytes = proportionalBytes(members)
    sampled.set(key, {
      bytes,
      exceeded: hasTooManyProcesses || (memoryBytesMax > 0 && bytes > memoryBytesMax),
    })
  }
  return sampled
}
