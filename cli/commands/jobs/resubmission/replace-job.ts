// Cancels a job that a resubmission replaces, after transferring its dependents to the new job.
// Otherwise the cancellation would end those with `afterok`, and start those with `afterany`.

import type { Dependent } from '../../../../protocol/api/drafts.ts'
import { jobLabel } from '../../../../protocol/api/shown-state.ts'
import type { NumberedJob } from '../../../../protocol/base/decimal-id.ts'
import { plural } from '../../../../protocol/base/units.ts'
import type { Context } from '../../../base/command.ts'
import { failure, messageOf } from '../../../base/failure.ts'
import { cancelOwnJob, requestValue } from '../../../jobs/job-home.ts'
import { printNote } from '../../../submit/notes.ts'

export async function replaceJob(
  context: Context,
  { earlier, later }: { readonly earlier: NumberedJob; readonly later: NumberedJob },
  dependents: readonly Dependent[] = [],
): Promise<void> {
  for (const { job, after: parents } of dependents) {
    const after = parents.map((one) => (one.job === earlier.job ? { ...one, job: later.job } : one))
    try {
      await requestValue(context, { site: '', verb: 'alter', job, params: { change: { after } } })
    } catch (error) {
      throw failure(
        'conflict',
        `job ${jobLabel(later)} was submitted, but job ${jobLabel(earlier)} is not cancelled, because job ${job} ` +
          `still depends on it: ${messageOf(error)}`,
      )
    }
  }
  await cancelOwnJob(context, earlier.job)
  const moved =
    dependents.length > 0
      ? `; ${plural(dependents.length, 'dependent job')} will wait for the new one`
      : ''
  await printNote(
    context.terminal,
    `note: job ${jobLabel(earlier)} had not started, and is cancelled${moved}`,
  )
}
