// Builds the view of a job's copy-back from the owner's latest report.

import type { Job } from '../../machine/model/home-records.ts'
import type { CopyBackReport } from '../../rules/jobs/data/copy-back-report.ts'
import type { JobSummary } from '../jobs.ts'

type View = Pick<JobSummary, 'copyBack'>

const unreported: CopyBackReport = {
  tasks: 0,
  complete: 0,
  deleted: 0,
  replaced: 0,
  conflicts: 0,
  unapplied: 0,
  notes: [],
  omitted: 0,
}

/** @param states counts only placed tasks; the others have no results */
export function copyBackSummary(
  { copyBack, native }: Job,
  states: Readonly<Record<'done' | 'failed' | 'cancelled', number>>,
): View {
  // [COMMIT-6] A batch command reports at the submission, but an agent only with the first results.
  const report = copyBack ?? (native?.away.length ? unreported : undefined)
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
