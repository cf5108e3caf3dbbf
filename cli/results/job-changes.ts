// Waits until jobs change at the daemon. It polls a daemon that cannot report changes.
//
// Invariant: no change is missed. The first call returns at once, and each later one reports what
// has changed since the previous response.

import type { Context } from '../base/command.ts'
import { hasCode } from '../base/failure.ts'
import { idsMax } from './open-jobs.ts'

/** Resolves to the jobs that have changed, possibly none, or to undefined if any may have. */
export type NextChange = (
  jobs: readonly string[],
  signal?: AbortSignal,
) => Promise<readonly string[] | undefined>

const pollMs = 1_000
/** Shorter than the idle timeout of common proxies. */
const waitSeconds = 25

/** @param user set if the caller is this user's agent */
export function openChanges(context: Context, user?: string): NextChange {
  let agent = user
  let since: string | undefined
  let hasRoute = true
  return async function next(jobs, signal) {
    const fits = jobs.length <= idsMax
    if (!hasRoute || (!fits && agent === undefined)) {
      await context.terminal.sleep(pollMs, signal)
      return undefined
    }
    const named = fits && jobs.length > 0 ? jobs.join(',') : undefined
    const query = { jobs: named, agent, since, wait: waitSeconds }
    try {
      const response = await context.client().call('GET /v1/batch/changes', { query, signal })
      since = response.at
      return response.jobs
    } catch (error) {
      // COMPAT(0.4) Version 0.4.0 lacks the route, and 0.5.0 the parameter.
      if (hasCode(error, 'not_found')) hasRoute = false
      else if (hasCode(error, 'malformed') && agent !== undefined) agent = undefined
      else throw error
      return undefined
    }
  }
}
