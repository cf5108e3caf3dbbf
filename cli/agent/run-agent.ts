// Runs the agent: the one process that acts for a user at a site.
//
// Invariant: there is one agent per user, daemon and login node, and it misses no job. A submission
// stores its record before it checks for the agent, and the agent checks for records again after
// it releases its lock.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, exitCodes } from '../base/failure.ts'
import { openFileFollower } from '../results/early/follow-files.ts'
import { followRoundMs, openFollower, type Follower } from '../results/follow-streams.ts'
import { repeatOnChanges } from '../results/job-changes.ts'
import { copyBackOpen } from '../results/open-jobs.ts'
import { openRecords, type Records } from '../results/records.ts'
import { rescanDue } from '../results/rescan.ts'
import { checkCompanion } from './missed-files/check.ts'
import { nativeCompanion } from './native/tend-jobs.ts'

/** Interval between checks for job directories that are due for a rescan. */
const rescanPollMs = 200

/** Further work of the helper. */
export interface Companion {
  isNeeded(): boolean
  /** Receives the jobs whose copy-back is not complete. */
  track?(rows: readonly BatchRow[]): void
  run(signal: AbortSignal): Promise<void>
}

/** Runs the helper until all jobs submitted to this daemon have been copied back. */
export async function runAgent(context: Context): Promise<number> {
  const companions = [nativeCompanion(context), checkCompanion(context)]
  const { terminal, directory } = context
  const records = openRecords(terminal)
  const jobs = (): string[] =>
    records.open().flatMap(({ job, node }) => (node === directory ? job : []))
  const isNeeded = (): boolean => companions.some((one) => one.isNeeded())
  const isOpen = (): boolean => isNeeded() || jobs().length > 0
  while (isOpen()) {
    const release = await records.helperLock(directory)
    if (!release) return exitCodes.done
    const stop = new AbortController()
    context.client().awaitJob(stop.signal)
    const late = listLateFiles(context, records, stop.signal)
    const followers = [openFollower(context, records), openFileFollower(context, records)]
    const following = followers.map((one) => follow(context, one, stop.signal))
    const track: Follower['track'] = (rows) =>
      [...followers, ...companions].forEach((one) => one.track?.(rows))
    const accompanying = Promise.all(companions.map((one) => one.run(stop.signal)))
    try {
      await repeatOnChanges(context, {
        jobs,
        version: () => `${isNeeded()} ${records.openIds().join()}`,
        round: async () => (isOpen() ? copyBackOpen(context, records, track) : undefined),
      })
    } finally {
      stop.abort()
      await Promise.all([late, ...following, accompanying])
      release()
    }
  }
  return exitCodes.done
}

async function follow(
  { terminal }: Context,
  follower: Follower,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    await follower.poll(signal)
    await terminal.sleep(followRoundMs)
  }
}

/** Rescans job directories concurrently with the copy-back, which may be slow. */
async function listLateFiles(
  context: Context,
  records: Records,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await rescanDue(context, records)
    } catch (error) {
      // If the directory is unreadable now, the job still starts after its delay.
      if (!(error instanceof CommandFailure)) throw error
    }
    await context.terminal.sleep(rescanPollMs)
  }
}
