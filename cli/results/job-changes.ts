// Waits until jobs change at the daemon.
//
// Invariant: no change is missed. The first call returns at once, and each later one reports what
// has changed since the previous response.

import type { Context } from '../base/command.ts'
import { idsMax } from './open-jobs.ts'

/** Resolves to the jobs that have changed, possibly none, or to undefined if any may have. */
export type NextChange = (
  jobs: readonly string[],
  signal?: AbortSignal,
) => Promise<readonly string[] | undefined>

const pollMs = 1_000
/** Shorter than the idle timeout of common proxies. */
const waitSeconds = 25

/** @param agent the user, if the caller is that user's agent */
export function openChanges(context: Context, agent?: string): NextChange {
  let since: string | undefined
  return async function next(jobs, signal) {
    const fits = jobs.length <= idsMax
    if (!fits && agent === undefined) {
      await context.terminal.sleep(pollMs, signal)
      return undefined
    }
    const named = fits && jobs.length > 0 ? jobs.join(',') : undefined
    const query = { jobs: named, agent, since, wait: waitSeconds }
    const response = await context.client().call('GET /v1/batch/changes', { query, signal })
    since = response.at
    return response.jobs
  }
}
