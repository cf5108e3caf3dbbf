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
  const { tasks, detail } = keptRuns
  const runs =
    job.tasks.total === 1
      ? 'a run did not count'
      : `runs of tasks ${shortRanges(tasks, 40)} did not count; the first`
  return [
    `${runs}: ${detail}`,
    `to apply those results anyway, run '${suggest('job apply', jobLabel(job))}'`,
  ]
}

/** Returns no lines unless the job was submitted to the home's scheduler. */
export function nativeLines({ native, proxy, tasks, endedEpochMs }: JobSummary): string[] {
  if (proxy) {
    const { id, returnedBecause: why, isAtHome, waitsBecause } = proxy
    const reason = why ?? waitsBecause
    if (isAtHome)
      return [`Slurm job ${id} has not been forwarded${reason === undefined ? '' : `: ${reason}`}`]
    return [`forwarded for Slurm job ${id}${why === undefined ? '' : `, and returned: ${why}`}`]
  }
  if (!native) return []
  const { id, away, staysBecause } = native
  const left = tasks.total === 1 ? 'it' : `tasks ${shortRanges(away, 40)}`
  const listed = endedEpochMs === undefined ? 'held' : 'cancelled'
  const mayWait = tasks.queued > 0 && staysBecause !== undefined
  return [
    away === ''
      ? `job ${id} of the home's scheduler, which runs it in its own directory`
      : `${left} left the home's scheduler, which lists job ${id} as ${listed}`,
    ...(mayWait ? [`it cannot run at another site: ${staysBecause}`] : []),
  ]
}
