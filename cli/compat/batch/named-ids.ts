// Resolves job names for commands that accept names as well as ids.

import { shownId } from '../../../protocol/base/decimal-id.ts'
import type { Context } from '../../base/command.ts'
import { readId } from '../../batch/job-ids.ts'
import { ownJobs } from '../../submit/start-conditions.ts'

/**
 * Replaces each name, which may contain * and ?, with the ids of the user's matching jobs. Ids and
 * names without a match are returned unchanged.
 */
export async function namedIds(
  context: Context,
  words: readonly string[],
  state: 'open' | 'all' = 'open',
): Promise<readonly string[]> {
  const ids: string[] = []
  for (const word of words) {
    const jobs = readId(word) ? [] : await ownJobs(context, word, state)
    ids.push(...(jobs.length > 0 ? jobs.map(shownId) : [word]))
  }
  return [...new Set(ids)]
}
