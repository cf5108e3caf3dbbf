// Periodically checks running tasks against their memory and output limits. Memory is summed over
// the task's entire session, so a task can exceed its limit until the next sample. An address space
// limit (ulimit -v) would be exact but unsuitable, because many runtimes reserve far more than they
// use.

import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  openSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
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
  limits: { readonly outputBytesMax: number; readonly processesMax: number | undefined },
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
    limits.processesMax,
  )
  for (const task of running) truncateOutput(task.directory, limits.outputBytesMax, task.cut)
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

const streams = ['stdout', 'stderr'] as const
/** Space reserved for the truncation notice. */
const noteBytesMax = 64

/**
 * Truncates each output stream of a task to `bytesMax` and adds truncated streams to `cut`. The
 * files are open in append mode, so later output is written at the new end.
 */
export function truncateOutput(directory: string, bytesMax: number, cut: Set<string>): void {
  for (const stream of streams) {
    // A previous daemon process may have truncated the stream. Its notice must be preserved.
    const limit = bytesMax + (cut.has(stream) ? 0 : noteBytesMax)
    // Most streams are short, so check the size before opening the file.
    if (sizeOf(join(directory, '.gridnode', stream)) <= limit) continue
    withOutput(directory, stream, (file) => {
      if (fstatSync(file).size <= limit) return
      ftruncateSync(file, bytesMax)
      cut.add(stream)
    })
  }
}

function sizeOf(path: string): number {
  try {
    return lstatSync(path, { throwIfNoEntry: false })?.size ?? 0
  } catch {
    return 0
  }
}

/** Appends a notice to each truncated stream. Called once, after the task has finished. */
export function markTruncatedOutput(directory: string, bytesMax: number, cut: Set<string>): void {
  const notice = `\n[output beyond ${bytesMax} bytes was dropped]\n`
  for (const stream of cut) {
    withOutput(directory, stream, (file) => writeSync(file, notice))
  }
}

/**
 * Opens an output file safely. The task may have replaced it with anything, and the daemon may run
 * as root, so symbolic links are not followed and only a regular file with a single link is
 * modified.
 */
function withOutput(directory: string, stream: string, work: (file: number) => void): void {
  const { O_APPEND, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants
  try {
    const own = openSync(join(directory, '.gridnode'), O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
    try {
      const flags = O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK
      const file = openSync(join('/proc/self/fd', String(own), stream), flags)
      try {
        const stats = fstatSync(file)
        if (stats.isFile() && stats.nlink === 1) work(file)
      } finally {
        closeSync(file)
      }
    } finally {
      closeSync(own)
    }
  } catch {
    // The task has removed the file or its directory, so there is nothing to truncate.
  }
}
