// Tells the helper when the next round of copy-back is due: when one of its jobs changes at the
// daemon, or the set of its jobs changes here. It polls a daemon that cannot report changes.
//
// Invariant: the position in the daemon's changes is taken before a round, so a change during the
// round starts another.

import type { Context } from '../base/command.ts'
import { CommandFailure, hasCode } from '../base/failure.ts'
import { idsMax } from './open-jobs.ts'

interface Round {
  readonly hasProgress: boolean
  /** Whether results wait for something that the daemon does not report, such as a lock. */
  readonly needsRetry: boolean
}

interface Work {
  /** The jobs to watch. */
  jobs(): readonly string[]
  /** Is cheap, and changes whenever `jobs` or the need for the helper does. */
  version(): string
  /** Returns undefined if nothing is left to do. */
  round(): Promise<Round | undefined>
}

/** The intervals of polling. The first also bounds the pause between the rounds of a busy job. */
const [firstMs, lastMs] = [1_000, 5_000]
const pauseMsMin = 250
const versionPollMs = 250
/** Shorter than the idle timeout of common proxies. */
const waitSeconds = 25

export async function repeatOnChanges(context: Context, work: Work): Promise<void> {
  const { terminal } = context
  let since: string | undefined
  let isSupported = true
  /** Returns false if the daemon has not responded to the request. */
  const awaitChange = async (version: string): Promise<boolean> => {
    const jobs = work.jobs()
    if (!isSupported || jobs.length > idsMax) return false
    const stop = new AbortController()
    const { signal } = stop
    const query = { ...(jobs.length > 0 && { jobs: jobs.join(',') }), since, wait: waitSeconds }
    const atDaemon = async (): Promise<void> => {
      since = (await context.client().call('GET /v1/batch/changes', { query, signal })).at
    }
    const here = async (): Promise<void> => {
      do await terminal.sleep(versionPollMs, signal)
      while (!signal.aborted && work.version() === version)
    }
    try {
      await Promise.race([atDaemon(), here()])
      return true
    } catch (error) {
      if (!(error instanceof CommandFailure) || hasCode(error, 'unreachable')) throw error
      // Version 0.4.0 lacks the route.
      isSupported = !hasCode(error, 'not_found')
      return false
    } finally {
      stop.abort()
    }
  }
  // Without a position, the daemon responds at once.
  await awaitChange(work.version())
  for (let pollMs = firstMs; ; pollMs = Math.min(lastMs, pollMs * 1.2)) {
    const [version, startedEpochMs] = [work.version(), terminal.nowEpochMs()]
    const round = await work.round()
    if (!round) return
    if (round.hasProgress) pollMs = firstMs
    const roundMs = terminal.nowEpochMs() - startedEpochMs
    const pauseMs = Math.min(firstMs, Math.max(pauseMsMin, 4 * roundMs))
    await terminal.sleep(pauseMs)
    if (round.needsRetry || !(await awaitChange(version))) await terminal.sleep(pollMs - pauseMs)
  }
}
