// Finds jobs for commands that take names of jobs as well as ids.

import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import type { Context } from '../../base/command.ts'
import { ownJobs } from '../../submit/start-conditions.ts'
import { readId } from './job-ids.ts'

/**
 * The ids of this user's jobs with a name, which may contain * and ?. A name that no job has is
 * returned itself.
 */
export async function namedIds(
  context: Context,
  words: readonly string[],
  state: 'open' | 'all' = 'open',
): Promise<readonly string[]> {
  const ids: string[] = []
  for (const word of words) {
    const jobs = readId(word) ? [] : await ownJobs(context, word, state)
    ids.push(...(jobs.length > 0 ? jobs.map(({ job }) => decimalOf(job)) : [word]))
  }
  return [...new Set(ids)]
}
