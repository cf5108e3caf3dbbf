// Builds the views of jobs that their owners have submitted to the home's scheduler.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { NativeJobs, NativeWork } from '../../../../protocol/api/native/native-jobs.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import {
  formatRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
} from '../../../../protocol/base/ranges.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { get, viewOf } from '../../../loop/tables.ts'

const readyJobsMax = 256

const userIfOpen = ({ native, state, user }: Job): string | undefined =>
  native && state.kind !== 'ended' ? user : undefined

export function nativeSummary({ native }: Job): Pick<JobSummary, 'native'> {
  if (!native) return {}
  const { id, scheduler, away, idAtHosts, isTranslated, taskIndices, staysBecause } = native
  return {
    native: {
      id: String(id),
      scheduler,
      away: formatRanges(away),
      ...(idAtHosts && { idAtHosts }),
      ...(isTranslated && { isTranslated }),
      ...(taskIndices !== undefined && { isByPosition: true }),
      ...(staysBecause !== undefined && { staysBecause }),
    },
  }
}

/** Returns what a job waits for that only its owner's process can provide, or ''. */
export function nativeNote({ native, user, state }: Job): string {
  if (!native || state.kind === 'ended') return ''
  const advice = `any gridnode command of ${user} on the login node`
  const [first] = native.commands
  if (first) return `'${first.verb}' has not reached the scheduler yet; it needs ${advice}`
  return native.unseenEpochMs === undefined
    ? ''
    : `the scheduler hides the job from the daemon, so its state is updated by ${advice}`
}

export function nativeJobsOf(
  tables: Tables,
  user: string,
  isOwn: (job: JobId) => boolean,
): Omit<NativeJobs, 'scheduler'> {
  const jobs = viewOf(tables)
    .having('jobs', userIfOpen, user)
    .map(([, job]) => job)
    .filter(({ id }) => isOwn(id))
    .toSorted((a, b) => a.submittedEpochMs - b.submittedEpochMs)
  const ready = new Set(jobs.filter(mayLeave).slice(0, readyJobsMax))
  const work = jobs.filter((job) => {
    const { commands, away, unseenEpochMs } = job.native!
    return ready.has(job) || commands.length > 0 || away.length > 0 || unseenEpochMs !== undefined
  })
  return { open: jobs.map(({ id }) => id), work: work.map((job) => workOf(tables, job)) }
}

function mayLeave({ native, state }: Job): boolean {
  return state.kind === 'open' && native!.ready.length > 0 && native!.staysBecause === undefined
}

function workOf(tables: Tables, job: Job): NativeWork {
  const { id, here, ready, away, commands, unseenEpochMs, taskIndices } = job.native!
  const isRunning = (task: number): boolean =>
    get(tables, 'homeTasks', taskKey(job.id, task))!.state === 'running'
  const nativeRunning = [...rangesValues(subtractRanges(here, ready))].filter(isRunning).length
  return {
    job: job.id,
    id,
    user: job.user,
    array: get(tables, 'jobNotes', job.id)!.document.array === 1,
    ...(taskIndices !== undefined && { taskIndices }),
    submittedEpochMs: job.submittedEpochMs,
    here: formatRanges(here),
    ready: mayLeave(job) ? formatRanges(ready) : '',
    away: formatRanges(away),
    waiting: formatRanges(job.waiting),
    running: nativeRunning,
    unfinishedAway: job.total - job.done - job.failed - job.cancelled - rangesSize(here),
    progressEpochMs: job.lastProgressEpochMs,
    isSent: job.contracts.length > 0,
    isHidden: unseenEpochMs !== undefined,
    commands,
  }
}
