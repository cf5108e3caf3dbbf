// Checks running tasks now and then for too much memory and too much output. Memory is that of the
// task's whole session, so its limit is exact only to within one check. An address-space limit
// (ulimit -v) would be exact but wrong: many runtimes reserve far more than they use.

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

export interface SampledTask {
  /** The id of the session, which is its supervisor's process id. */
  readonly session: number
  readonly memoryBytesMax: number
}

export interface Sampled {
  readonly bytes: number
  readonly exceeded: boolean
}

/** Calls `halt` with the tasks that use too much memory. */
export function sampleRunning(
  { taskQueue: { running }, groups }: Launcher,
  limits: { readonly outputBytesMax: number; readonly processesMax: number | undefined },
  halt: (task: Task) => void,
): void {
  const known = [...running].filter((task) => {
    const seen = groups?.look(groupOf(task))
    // The kernel has killed one process, and the others might wait for it for ever.
    if (seen === 'killed') halt(task)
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
  for (const task of running) boundOutput(task.directory, limits.outputBytesMax, task.cut)
  for (const [task, { bytes, exceeded }] of sampled) {
    // The processes may already be those of the supervisor's next task.
    if (existsSync(`${task.base}.end`)) continue
    task.memoryBytesPeak = Math.max(task.memoryBytesPeak ?? 0, bytes)
    if (exceeded) halt(task)
  }
}

/**
 * The memory that each of `tasks` uses, by the same keys. Tasks that have just ended are left out.
 * More than `processesMax` processes count as too much memory, because they exhaust the machine
 * sooner than their pages do.
 */
export function sampleMemory<Key>(
  tasks: ReadonlyMap<Key, SampledTask>,
  processesMax = Infinity,
): Map<Key, Sampled> {
  const sessions = readSessions(new Set([...tasks.values()].map((task) => task.session)))
  const sampled = new Map<Key, Sampled>()
  for (const [key, { session, memoryBytesMax }] of tasks) {
    // Left out are the supervisor itself and processes of earlier tasks.
    const members = sinceLastChild(session, sessions.get(session) ?? [])
    if (members.length === 0) continue
    let bytes = members.reduce((sum, member) => sum + member.residentBytes, 0)
    // Shared pages were counted for each process. Before a task is ended, they are counted exactly.
    const isCrowd = members.length > processesMax
    if (bytes > memoryBytesMax && !isCrowd) bytes = proportionalBytes(members)
    sampled.set(key, { bytes, exceeded: isCrowd || (memoryBytesMax > 0 && bytes > memoryBytesMax) })
  }
  return sampled
}

const streams = ['stdout', 'stderr'] as const
/** Room for the line which tells that a stream was cut. */
const noteBytesMax = 64

/**
 * Cuts a task's output to `bytesMax` for each stream, and adds the cut streams to `cut`. The files
 * are open for appending, so later output lands behind the cut.
 */
export function boundOutput(directory: string, bytesMax: number, cut: Set<string>): void {
  for (const stream of streams) {
    // An earlier node may have cut the stream. Its last line must not be cut again.
    const most = bytesMax + (cut.has(stream) ? 0 : noteBytesMax)
    // Nearly all are short, and their size shows that.
    if (sizeOf(join(directory, '.gridnode', stream)) <= most) continue
    withOutput(directory, stream, (file) => {
      if (fstatSync(file).size <= most) return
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

/** Adds a last line to each cut stream when the task has ended, once. */
export function markCutOutput(directory: string, bytesMax: number, cut: Set<string>): void {
  const words = `\n[output beyond ${bytesMax} bytes was dropped]\n`
  for (const stream of cut) {
    withOutput(directory, stream, (file) => writeSync(file, words))
  }
}

/**
 * The task may have put anything in the place of the file, and we may be root. So no link is
 * followed, and only a plain file without another name is changed.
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
    // The task has removed the file or its directory, so there is nothing to cut.
  }
}
