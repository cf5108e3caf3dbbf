// Derives a job's displayed state, and the reason that is shown beside it.

import type { JobSummary, TaskRow } from '../../../../protocol/api/jobs.ts'
import { isCountsNote } from '../../../../protocol/rules/jobs/legacy-reasons.ts'
import { stagingText } from '../../../../protocol/rules/market/locality/transfer-text.ts'
import { capitalized, noteText, type State } from '../shared/format.ts'

/** A job is active from its first award to its end, even while none of its tasks runs. */
export function shownState({
  state,
  tasks,
  taskRows = [],
}: JobSummary & { readonly taskRows?: readonly TaskRow[] }): State {
  if (state !== 'active') return state
  if (tasks.running > 0) {
    const suspended = taskRows.filter((row) => row.state === 'suspended')
    return suspended.length === tasks.running ? 'suspended' : state
  }
  if (tasks.returning > 0) return 'returning'
  return tasks.queued > 0 ? 'queued' : tasks.waiting > 0 ? 'waiting' : state
}

/** Returns '' if the state needs no explanation. */
export function reasonText(job: JobSummary): string {
  const { state, wait, isOthers, rental, tasks } = job
  if (state === 'held' && wait?.reason === 'held' && !isOthers) return 'Release it to continue'
  if (shownState(job) === 'suspended' && !isOthers) return 'Resume it to continue'
  // The note of another user's job is only a reason code.
  if (isOthers && wait?.obstacle) return 'No known site can run it'
  if (isOthers && wait?.reason === 'too_dear') return 'The bids exceed its price limit'
  if (isCountsNote(job)) return ''
  if (!rental && state === 'active' && tasks.total === 1 && tasks.waiting === 0) {
    if (job.staging) return capitalized(stagingText(job.staging))
    if (tasks.running === 1) return ''
  }
  return capitalized(
    noteText(wait?.obstacle && !isOthers ? { tasks, note: wait.obstacle.detail } : job),
  )
}
