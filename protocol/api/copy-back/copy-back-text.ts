// Describes where a job's files are, and their copy-back, for `gridnode status` and the console.

import { shortRanges } from '../../base/ranges.ts'
import { plural } from '../../base/units.ts'
import type { JobDetail, JobSummary } from '../jobs.ts'
import { jobLabel } from '../shown-state.ts'

/** Formats a command line for the reader's site. */
type Suggest = (command: string, ...words: readonly string[]) => string

/** Returns whether results that the owner expects in a directory exist only at the home. */
function hasUncopiedResults({ copyBack, isPurged }: JobSummary): boolean {
  return !isPurged && !!copyBack && copyBack.tasksPending + copyBack.unapplied > 0
}

/** Returns '' if no file was deleted or replaced. */
export function changedFilesText(
  { copyBack, isPurged, ...job }: JobSummary,
  suggest: Suggest,
): string {
  const counts = (['deleted', 'replaced'] as const).flatMap((kind) =>
    copyBack?.[kind] ? `${plural(copyBack[kind], 'file')} ${kind}` : [],
  )
  if (counts.length === 0 || isPurged) return counts.join(', ')
  return `${counts.join(', ')}; undo with '${suggest('job restore', jobLabel(job))}'`
}

export function copyBackWarnings(
  detail: JobDetail,
  suggest: Suggest,
  timeText: (epochMs: number) => string,
): string[] {
  const job = jobLabel(detail)
  const { copyBack, isPurged, expiresEpochMs } = detail
  const kept = keptRunLines(detail, suggest)
  if (!copyBack) return kept
  const { tasksPending, unapplied, reason, notes = [], notesOmitted } = copyBack
  const lines: string[] = []
  if (tasksPending > 0) {
    const results = `the results of ${plural(tasksPending, 'task')}`
    const advice = `run '${suggest('wait', job)}' where the job was submitted`
    if (isPurged) lines.push(`${results} were purged before they were copied back`)
    else if (reason === undefined) lines.push(`${results} are not copied back yet; ${advice}`)
    else lines.push(`${results} cannot be copied back: ${reason}`, `to retry, ${advice}`)
  }
  if (unapplied > 0 && !isPurged) {
    lines.push(`${plural(unapplied, 'file')} not copied back; run '${suggest('fetch', job)}'`)
  }
  if (hasUncopiedResults(detail) && expiresEpochMs !== undefined) {
    lines.push(`these results expire at ${timeText(expiresEpochMs)}`)
  }
  const more = notesOmitted ? [`and ${notesOmitted} more; see the error files of the tasks`] : []
  return [...lines, ...notes, ...more, ...kept]
}

function keptRunLines({ keptRuns, ...job }: JobDetail, suggest: Suggest): string[] {
  if (!keptRuns) return []
  // Slurm runs the job again, and the daemon does not learn the outcome.
  if (job.proxy?.returnedBecause !== undefined)
    return [
      `the run at ${keptRuns.site} was discarded; '${suggest('logs', jobLabel(job))}' shows its output`,
    ]
  const { tasks, detail } = keptRuns
  const runs =
    job.tasks.total === 1
      ? 'a run did not count'
      : `runs of tasks ${shortRanges(tasks, 40)} did not count; the first`
  const advice = `to apply those results anyway, run '${suggest('job apply', jobLabel(job))}'`
  return [`${runs}: ${detail}`, ...(job.state === 'done' ? [] : [advice])]
}

/** Returns no lines unless the job was submitted to the home's scheduler. */
export function nativeLines({ native, proxy, tasks, endedEpochMs }: JobSummary): string[] {
  if (proxy) return proxyLines(proxy)
  if (!native) return []
  const { id, away, staysBecause } = native
  const left = tasks.total === 1 ? 'it' : `tasks ${shortRanges(away, 40)}`
  const listed = endedEpochMs === undefined ? 'held' : 'cancelled'
  const kept = away === '' ? 'it was kept at home' : 'no further tasks could leave'
  const stays = tasks.queued > 0 ? 'it cannot run at another site' : kept
  return [
    away === ''
      ? `job ${id} of the home's scheduler, which runs it in its own directory`
      : `${left} left the home's scheduler, which lists job ${id} as ${listed}`,
    ...(staysBecause === undefined ? [] : [`${stays}: ${staysBecause}`]),
  ]
}

function proxyLines(proxy: NonNullable<JobSummary['proxy']>): string[] {
  const { arrayTask, returnedBecause, isAtHome, waitsBecause } = proxy
  const [id, array] = [arrayTask ?? proxy.id, arrayTask?.split('_')[0]]
  const state =
    returnedBecause !== undefined
      ? `gridnode has cancelled only the forwarding, not Slurm job ${id}; for its state, run ` +
        `'squeue -j ${id}' or 'sacct -j ${id}'`
      : isAtHome
        ? `Slurm job ${id} has not been forwarded${waitsBecause ? `: ${waitsBecause}` : ''}`
        : `forwarded for Slurm job ${id}`
  return [
    state,
    ...(array ? [`this is one task of array ${array}; 'sacct -j ${array}' lists all of them`] : []),
  ]
}
