// The agent's duties for jobs that run in a copy: copy-back, the rescan after a submission, and the
// work on running tasks, which is the output, the early copies and the check for missed files.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import { copyBack } from '../results/copy-back.ts'
import { openFileFollower } from '../results/early/follow-files.ts'
import { openFollower, type Follower } from '../results/follow-streams.ts'
import { withOpen } from '../results/open-jobs.ts'
import type { Records } from '../results/records.ts'
import { parentsPollMs, rescanDue } from '../results/rescan.ts'
import type { Duty, Round, TaskWork } from './duty.ts'
import { openChecks } from './missed-files/check.ts'

/** The daemon does not report that it has purged a job. */
const purgePollMs = 60_000
/** For results that wait for something here, such as a lock or space on the disk. */
const [retryMsMin, retryMsMax] = [1_000, 5_000]
const rescanPollMs = 200

export function resultDuties(context: Context, records: Records): Duty[] {
  const following = (one: Follower): TaskWork => ({
    ...one,
    poll: ({ signal }) => one.poll(signal),
  })
  const others = [
    taskDuty(context, 'following output', following(openFollower(context, records))),
    taskDuty(context, 'making early copies', following(openFileFollower(context, records))),
    taskDuty(context, 'checking tasks', openChecks(context)),
  ]
  const track = (rows: readonly BatchRow[]): void => others.forEach((one) => one.track(rows))
  return [copyBackDuty(context, records, track), rescanDuty(context, records), ...others]
}

function copyBackDuty(
  context: Context,
  records: Records,
  track: (rows: readonly BatchRow[]) => void,
): Duty {
  let daemons = new Map<string, string | undefined>()
  const jobs = (): string[] => {
    const ids = records.openIds()
    daemons = new Map(ids.map((job) => [job, daemons.get(job) ?? records.get(job)?.node]))
    return ids.filter((job) => daemons.get(job) === context.directory)
  }
  let retryMs = retryMsMin
  return {
    name: 'copying results back',
    isPaced: true,
    isNeeded: () => jobs().length > 0,
    jobs,
    async round() {
      const rows = await withOpen(context, records, [])
      track(rows)
      const isDone = (await copyBack(context, records, rows)) === 'copied'
      // A job stays open until its home has the report.
      const isReported = rows.every(
        ({ job, endedEpochMs }) => endedEpochMs === undefined || records.get(job)?.whole !== false,
      )
      retryMs = isDone && isReported ? retryMsMin : Math.min(retryMsMax, retryMs * 1.2)
      return isDone && isReported ? purgePollMs : retryMs
    },
  }
}

function rescanDuty(context: Context, records: Records): Duty {
  return {
    name: 'rescanning a directory',
    isPaced: true,
    isNeeded: () => false,
    jobs: () => records.rescanIds(),
    async round() {
      await rescanDue(context, records)
      const left = records.pendingRescans(context.directory)
      if (left.length === 0) return Infinity
      return left.every(({ afterJobs }) => afterJobs) ? parentsPollMs : rescanPollMs
    },
  }
}

function taskDuty({ terminal }: Context, name: string, work: TaskWork) {
  let wake: (() => void) | undefined
  const dueMs = (): number => work.dueEpochMs() - terminal.nowEpochMs()
  return {
    name,
    isNeeded: () => false,
    jobs: () => [],
    track(rows: readonly BatchRow[]): void {
      work.track?.(rows)
      if (dueMs() < Infinity) wake?.()
    },
    async round(round: Round): Promise<number> {
      wake = round.wake
      if (dueMs() <= 0) await work.poll(round)
      return dueMs()
    },
  }
}
