// Finds the offset at which the tail of a task's output starts, and its line number. Hosts return
// bytes from an offset but no size, so the end of a running task's output is found by exponential
// and then binary search, without transferring all earlier output.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { resultFile } from '../../home/stored-results.ts'
import { get } from '../../loop/tables.ts'
import { fileBytes, hasResultsAtHome, peek, type LogParts, type LogQuery } from './job-streams.ts'

/** Precision of the search. */
const stepBytes = 256 * 1024
const countedBytesMax = 256 * 1024 * 1024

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

/**
 * Counts the lines that end before `offset`. Returns undefined if the output is still at its host,
 * or if too much of it would have to be read.
 */
export async function linesBefore(
  { tables, store }: LogParts,
  { job, task: number, stream, offset }: Omit<LogQuery, 'follow'> & { readonly offset: number },
  signal: AbortSignal,
): Promise<number | undefined> {
  const task = get(tables, 'homeTasks', taskKey(job, number))
  if (!task || !hasResultsAtHome(task) || offset > countedBytesMax) return undefined
  const file = await resultFile(store, task, stream)
  if (!file || offset > file.sizeBytes) return undefined
  let [lines, left] = [0, offset]
  for await (const piece of fileBytes(store, file, 0, true)) {
    if (signal.aborted) return undefined
    const end = Math.min(left, piece.length)
    for (let at = 0; at < end; at++) if (piece[at] === 0x0a) lines++
    left -= end
    if (left === 0) break
  }
  return lines
}
