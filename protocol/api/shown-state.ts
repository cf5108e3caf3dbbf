// Derives the id, state and reason that the command line and the console display for a job or task.
// The API has fewer states (job-states.ts), and its values never change.

import type { NumberedJob } from '../base/decimal-id.ts'
import { plural } from '../base/units.ts'
import { amountText, stagingText } from '../rules/market/locality/transfer-text.ts'
import type { JobDetail, JobStateName, JobSummary, TaskRow } from './jobs.ts'
import type { ProgressRow } from './transfers.ts'

export const shownStates = [
  'pending',
  'held',
  'cannot run',
  'placing',
  'queued',
  'booked',
  'running',
  'suspended',
  'returning',
  'done',
  'failed',
  'cancelled',
  'expired',
] as const

export type ShownState = (typeof shownStates)[number]

/** Returns the id for gridnode's own commands and the console. */
export function jobLabel({ job, number, home }: NumberedJob): string {
  if (number === undefined) return job
  return home === undefined ? String(number) : `${number}@${home}`
}

/** Returns the id for standard output. In a pipe, scripts expect that of `submit --quiet`. */
export function printedId(job: NumberedJob, { tty }: { readonly tty: boolean }): string {
  return tty ? jobLabel(job) : job.job
}

/** Returns the displayed name of an API state. For a job, prefer `shownState`. */
export function stateText(state: JobStateName | TaskRow['state'] | ShownState): ShownState {
  if (state === 'waiting') return 'pending'
  if (state === 'auctioning') return 'placing'
  return state === 'active' ? 'running' : state
}

/** In the API, a job is active from its first award to its end, even while no task runs. */
export function shownState(job: JobSummary): ShownState {
  const { state, tasks, wait, rental } = job
  if (state === 'active') {
    if (tasks.running > 0) {
      return job.tasksSuspended === tasks.running ? 'suspended' : 'running'
    }
    if (tasks.returning > 0) return 'returning'
    if (tasks.queued > (job.tasksHeld ?? 0))
      return rental?.confirmed && !rental.failure ? 'booked' : 'queued'
    if (tasks.waiting === 0) return job.tasksHeld ? 'held' : 'running'
    if (wait?.reason === 'held') return 'held'
  } else if (state !== 'waiting' && state !== 'auctioning') return state
  if (wait?.obstacle) return 'cannot run'
  return state === 'auctioning' ? 'placing' : 'pending'
}

/** [FORWARD-5] Explains a job that has ended at the daemon while its Slurm job continues. */
export function returnText({ proxy, isOthers }: JobSummary): string | undefined {
  if (proxy?.returnedBecause === undefined) return undefined
  const what = proxy.isAtHome ? 'stayed in Slurm' : 'returned to Slurm'
  return isOthers ? what : `${what}: ${proxy.returnedBecause}`
}

/** Returns '' if the state needs no explanation. The text is untrusted, and its times are in UTC. */
export function shownReason(job: JobSummary): string {
  const { state, wait, isOthers, rental, tasks } = job
  const returned = returnText(job)
  if (returned) return returned
  const shown = shownState(job)
  if (shown === 'held' && (wait?.reason ?? 'held') === 'held' && !isOthers)
    return 'release it to continue'
  if (shown === 'suspended' && !isOthers) return 'resume it to continue'
  // The note of another user's job is only a reason code.
  if (isOthers && wait?.obstacle) return 'no known site can run it'
  if (isOthers && wait?.reason === 'too_dear') return 'the bids exceed its price limit'
  const [transfer] = job.progress ?? []
  if (transfer && !rental && tasks.total === 1 && !job.staging?.throttled)
    return progressText(transfer)
  const stays =
    shown === 'queued' && !isOthers && job.native?.away === '' && job.native.staysBecause
  if (stays) return `cannot leave: ${stays}`
  if (job.noteRepeatsCounts) return ''
  if (!rental && state === 'active' && tasks.total === 1 && tasks.waiting === 0) {
    if (job.staging) return stagingText(job.staging)
    if (tasks.running === 1) return ''
  }
  return wait?.obstacle?.detail ?? job.note
}

/** Describes a transfer, such as `sending files to b.example: 1.2 of 3.1 GiB, 40s left`. */
export function progressText(row: ProgressRow): string {
  const texts: Readonly<Record<string, string>> = {
    reading: 'reading files',
    packing: 'packing files',
    sending: 'uploading files',
    staging: `sending files to ${row.site}`,
    returning: `copying results from ${row.site}`,
    copying: 'writing results',
  }
  return `${texts[row.phase] ?? row.phase}: ${amountText(row)}`
}

/** Describes the progress of a rerun, such as `23 of 25 tasks done, 2 failed`. */
export function rerunText(rerun: NonNullable<JobDetail['reruns']>[number]): string {
  const others = (['failed', 'cancelled'] as const).flatMap((state) =>
    rerun[state] > 0 ? `${rerun[state]} ${state}` : [],
  )
  return [`${rerun.done} of ${plural(rerun.tasks, 'task')} done`, ...others].join(', ')
}

/** Describes a job's copy-back for a list of jobs. Returns '' if nothing needs attention. */
export function briefCopyBack({ copyBack, isPurged, endedEpochMs }: JobSummary): string {
  if (!copyBack || isPurged) return ''
  if (copyBack.state === 'blocked') return 'copy-back blocked'
  if (endedEpochMs === undefined) return ''
  if (copyBack.state === 'pending') return 'not copied back'
  if (copyBack.unapplied > 0) return 'partly copied back'
  return copyBack.conflicts > 0 ? plural(copyBack.conflicts, 'conflict') : ''
}
