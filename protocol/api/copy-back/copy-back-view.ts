// Builds the view of a job's copy-back from the owner's latest report.

import type { Job } from '../../machine/model/home-records.ts'
import type { JobSummary } from '../jobs.ts'

type View = Pick<JobSummary, 'copyBack'>

/** @param states counts only placed tasks; the others have no results */
export function copyBackSummary(
  { copyBack: report }: Job,
  states: Readonly<Record<'done' | 'failed' | 'cancelled', number>>,
): View {
  if (!report) return {}
  const { deleted, replaced, conflicts, unapplied } = report
  const finished = states.done + states.failed + states.cancelled
  const tasksPending = report.complete ? 0 : Math.max(0, finished - report.tasks)
  const state = tasksPending === 0 ? 'current' : report.blocked ? 'blocked' : 'pending'
  return { copyBack: { state, tasksPending, deleted, replaced, conflicts, unapplied } }
}

export function copyBackDetail({ copyBack: report }: Job, { copyBack }: View): View {
  if (!report || !copyBack) return {}
  const { blocked: reason, notes, omitted: notesOmitted } = report
  return { copyBack: { ...copyBack, ...(reason && { reason }), notes, notesOmitted } }
}
