// Finds the offset at which the tail of a task's output starts. Hosts return bytes from an offset
// but no size, so the end of a running task's output is found by exponential and then binary
// search, without transferring all earlier output.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { hasResultsAtHome, peek, resultFile, type LogParts, type LogQuery } from './job-streams.ts'

/** Precision of the search. */
const stepBytes = 256 * 1024

/** Returns an offset from which at most `last` bytes remain, or 0 if the host does not respond. */
export async function lastOffset(
  parts: LogParts,
  { job, task: number, stream }: Omit<LogQuery, 'follow' | 'offset'>,
  last: number,
  signal: AbortSignal,
): Promise<number> {
  const task = get(parts.tables, 'homeTasks', taskKey(job, number))
  if (!task || task.state === 'waiting') return 0
  if (hasResultsAtHome(task)) {
    const file = await resultFile(parts.store, task, stream)
    return Math.max(0, (file?.sizeBytes ?? 0) - last)
  }
  const isWritten = async (offset: number): Promise<boolean> => {
    const bytes = await peek(parts, task, { stream, offset }, signal)
    return bytes !== undefined && bytes.length > 0
  }
  return findTailOffset(isWritten, last)
}

export async function findTailOffset(
  isWritten: (offset: number) => Promise<boolean>,
  last: number,
): Promise<number> {
  let [written, beyond] = [0, last]
  while (beyond < Number.MAX_SAFE_INTEGER / 2 && (await isWritten(beyond))) {
    ;[written, beyond] = [beyond, beyond * 2]
  }
  if (written === 0) return 0
  while (beyond - written > stepBytes) {
    const middle = Math.floor((written + beyond) / 2)
    if (await isWritten(middle)) written = middle
    else beyond = middle
  }
  return Math.max(0, beyond - last)
}
