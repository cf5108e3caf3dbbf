// [MISS-1] Reads the lookups of a task: from its host while it runs, and then from its results.

import type { TaskLookups } from '../../../../protocol/api/batch.ts'
import type { HomeTask } from '../../../../protocol/machine/model/home-records.ts'
import { parseLookups } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { hasReturned, storedLookups } from '../../../home/stored-results.ts'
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
  let text = ''
  for (let piece = 0; piece < piecesMax && task.state === 'running' && !task.isNative; piece++) {
    const bytes = await peekAtHost(parts, task, { stream: 'lookups', offset: text.length }, signal)
    if (!bytes?.length) break
    text += Buffer.from(bytes).toString('latin1')
  }
  return { entries: parseLookups(text), exitCode: 0 }
}
