// [MISS-1] Reads the lookups of a task: from its host while it runs, and then from its results.

import type { TaskLookups } from '../../../../protocol/api/batch.ts'
import type { HomeTask } from '../../../../protocol/machine/model/home-records.ts'
import { parseLookups } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { hasReturned, storedLookups } from '../../../home/stored-results.ts'
import { readRecord, recordBytes, waitingName } from '../../../host/lookups/read-record.ts'
import { peekAtHost, type LogParts } from '../job-streams.ts'

/** A host returns up to 256 KiB at a time. */
const piecesMax = 8

/**
 * Returns no entries if the task has no record, or its host does not respond.
 *
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function taskLookups(
  parts: LogParts,
  task: HomeTask,
  signal: AbortSignal,
): Promise<TaskLookups> {
  const stored = hasReturned(task) && (await storedLookups(parts.store, task))
  if (stored) return stored
  const whole = (await isWaiting(parts, task, signal)) && (await wholeRecord(parts, task, signal))
  if (whole) return { entries: parseLookups(whole), exitCode: 0, isWaiting: true }
  let text = ''
  for (let piece = 0; piece < piecesMax && task.state === 'running' && !task.isNative; piece++) {
    const read = await peekAtHost(parts, task, { stream: 'lookups', offset: text.length }, signal)
    if (!read?.bytes.length) break
    text += Buffer.from(read.bytes).toString('latin1')
  }
  return { entries: parseLookups(text), exitCode: 0 }
}

/** Returns no entries, and only shows whether the task waits. */
export async function briefLookups(
  parts: LogParts,
  task: HomeTask,
  signal: AbortSignal,
): Promise<TaskLookups> {
  return {
    entries: [],
    exitCode: 0,
    ...((await isWaiting(parts, task, signal)) && { isWaiting: true }),
  }
}

/** [OUTSIDE-4] Returns whether a process of the task, on any node, waits before its first connection. */
async function isWaiting(parts: LogParts, task: HomeTask, signal: AbortSignal): Promise<boolean> {
  if (task.state !== 'running' || task.isNative) return false
  const marker = await peekAtHost(parts, task, { stream: waitingName, offset: 0 }, signal)
  return !!marker?.bytes.length
}

/** Reads the files of all nodes to their ends. Returns nothing if the host stops responding. */
async function wholeRecord(
  parts: LogParts,
  task: HomeTask,
  signal: AbortSignal,
): Promise<string | undefined> {
  let isLost = false
  const peek = async (_: string, stream: string, { offset }: { readonly offset: number }) => {
    const read = await peekAtHost(parts, task, { stream, offset }, signal)
    isLost ||= !read
    const { bytes = new Uint8Array(0), sizeBytes = 0 } = read ?? {}
    return { bytes, sizeBytes, offset: offset + bytes.length }
  }
  const lines = await readRecord({ peek }, '')
  return isLost ? undefined : recordBytes(lines).toString('latin1')
}
