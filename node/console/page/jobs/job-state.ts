// Formats the reason that is shown beside a job's state.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { briefCopyBack, shownReason } from '../../../../protocol/api/shown-state.ts'
import { capitalized, noteText } from '../shared/format.ts'

/** Returns '' if the state needs no explanation. */
export function reasonText(job: JobSummary): string {
  const note = noteText({ tasks: job.tasks, note: shownReason(job) })
  return capitalized([briefCopyBack(job), note].filter(Boolean).join('; '))
}
