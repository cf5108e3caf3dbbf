// Finds where the last part of a task's output begins. Hosts tell the bytes from an offset on and
// no size, so the end of a running task's output is searched for: a question for each doubling and
// halving, instead of all that was written before.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { isHere, peek, resultFile, type LogAsked, type LogParts } from './job-streams.ts'

/** Nearer than this the end is not looked for. */
const stepBytes = 256 * 1024

/** @param last so many bytes at most are left from there on; 0 when the host does not answer */
export async function lastOffset(
  parts: LogParts,
  { job, task: number, stream }: Omit<LogAsked, 'follow' | 'offset'>,
  last: number,
  signal: AbortSignal,
): Promise<number> {
  const task = get(parts.tables, 'homeTasks', taskKey(job, number))
  if (!task || task.state === 'waiting') return 0
  if (isHere(task)) {
    const file = await resultFile(parts.store, task, stream)
    return Math.max(0, (file?.sizeBytes ?? 0) - last)
  }
  const isWritten = async (offset: number): Promise<boolean> => {
    const bytes = await peek(parts, task, { stream, offset }, signal)
    return bytes !== undefined && bytes.length > 0
  }
  return beginOfLast(isWritten, last)
}

export async function beginOfLast(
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
