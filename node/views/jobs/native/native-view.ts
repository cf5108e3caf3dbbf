// Builds the views of jobs that their owners have submitted to the home's scheduler.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type {
  NativeCopies,
  NativeJobs,
  NativeWork,
} from '../../../../protocol/api/native/native-jobs.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import {
  addRanges,
  emptyRanges,
  formatRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
} from '../../../../protocol/base/ranges.ts'
import { copyLimits } from '../../../../protocol/machine/home/copies/eligibility.ts'
import {
  hasFixedInputs,
  lastReadyTasks,
  nativeRaces,
  snapshotOf,
  tasksAtGate,
} from '../../../../protocol/machine/home/native/copies.ts'
import {
  sitesForCopies,
  uncertainSites,
} from '../../../../protocol/machine/home/native/copy-rounds.ts'
import { mayRunAgain } from '../../../../protocol/machine/home/native/native-tasks.ts'
import { queuedAway } from '../../../../protocol/machine/home/native/stalled-tasks.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import type { Turn } from '../../../../protocol/machine/model/turn.ts'

const readyJobsMax = 256
/** [NATIVE-12] This also bounds the snapshots for which no site takes a copy. */
const copiedJobsMax = copyLimits.perUser / copyLimits.perTask
/** The time to hold a task and to confirm that. */
const holdMs = 10_000

const userIfOpen = ({ native, state, user }: Job): string | undefined =>
  native && state.kind !== 'ended' ? user : undefined

export function nativeSummary({ native, proxy }: Job): Pick<JobSummary, 'native' | 'proxy'> {
  if (proxy) {
    const { id, returnedBecause } = proxy
    return { proxy: { id: String(id), ...(returnedBecause !== undefined && { returnedBecause }) } }
  }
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
  turn: Turn,
  user: string,
  isOwn: (job: JobId) => boolean,
): Omit<NativeJobs, 'scheduler'> {
  const jobs = turn.view
    .having('jobs', userIfOpen, user)
    .map(([, job]) => job)
    .filter(({ id }) => isOwn(id))
    .toSorted((a, b) => a.submittedEpochMs - b.submittedEpochMs)
  const ready = new Set(jobs.filter(mayLeave).slice(0, readyJobsMax))
  const work = jobs.filter((job) => {
    const { commands, away, unseenEpochMs } = job.native!
    return (
      ready.has(job) ||
      job.races !== undefined ||
      commands.length > 0 ||
      away.length > 0 ||
      unseenEpochMs !== undefined
    )
  })
  const copied = new Set(
    [...ready].filter((job) => lastReadyTasks(job).length > 0).slice(0, copiedJobsMax),
  )
  return {
    open: jobs.map(({ id }) => id),
    work: work.map((job) => workOf(turn, job, copied.has(job))),
  }
}

function mayLeave({ native, state }: Job): boolean {
  return state.kind === 'open' && native!.ready.length > 0 && native!.staysBecause === undefined
}

function copiesOf(turn: Turn, job: Job, getsCopies: boolean): NativeCopies {
  const { view } = turn
  const [races, snapshot] = [nativeRaces(job), snapshotOf(job)]
  const copies = races.flatMap((race) => race.copies)
  return {
    ...(snapshot && { snapshot }),
    isDue: getsCopies && sitesForCopies(turn, job).length > 0,
    isQueued: copies.length > 0,
    atGate: job.native!.commands.length > 0 ? '' : formatRanges(tasksAtGate(turn, job, holdMs)),
    isChecked:
      copies.every(({ host }) => view.get('offers', host)?.offer.data?.lookups) &&
      races.every(({ task }) => mayRunAgain(turn, view.get('homeTasks', taskKey(job.id, task))!)),
  }
}

function workOf(turn: Turn, job: Job, getsCopies: boolean): NativeWork {
  const { id, here, ready, away, commands, unseenEpochMs, taskIndices } = job.native!
  const isRunning = (task: number): boolean =>
    turn.view.get('homeTasks', taskKey(job.id, task))!.state === 'running'
  const nativeRunning = [...rangesValues(subtractRanges(here, ready))].filter(isRunning).length
  return {
    job: job.id,
    id,
    user: job.user,
    array: turn.view.get('jobNotes', job.id)!.document.array === 1,
    ...(taskIndices !== undefined && { taskIndices }),
    submittedEpochMs: job.submittedEpochMs,
    here: formatRanges(here),
    ready: mayLeave(job) ? formatRanges(ready) : '',
    away: formatRanges(away),
    waiting: formatRanges(job.waiting),
    running: nativeRunning,
    unfinishedAway: job.total - job.done - job.failed - job.cancelled - rangesSize(here),
    progressEpochMs: job.lastProgressEpochMs,
    queuedAway: formatRanges(
      queuedAway(turn, job).reduce((all, { tasks }) => addRanges(all, tasks), emptyRanges),
    ),
    uncertainSites: uncertainSites(turn, job, getsCopies),
    copies: copiesOf(turn, job, getsCopies),
    isSent: hasFixedInputs(turn, job),
    isHidden: unseenEpochMs !== undefined,
    commands,
  }
}
