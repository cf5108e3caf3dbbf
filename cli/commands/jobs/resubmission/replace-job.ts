// Cancels a job that a resubmission replaces, after transferring its dependents to the new job.
// Otherwise the cancellation would end those with `afterok`, and start those with `afterany`.

import type { Dependent } from '../../../../protocol/api/drafts.ts'
import { plural } from '../../../../protocol/base/units.ts'
import type { Context } from '../../../base/command.ts'
import { failure, messageOf } from '../../../base/failure.ts'
import { cancelOwnJob, requestValue } from '../../../jobs/job-home.ts'
import { printNote } from '../../../submit/notes.ts'

export async function replaceJob(
  context: Context,
  { earlier, later }: { readonly earlier: string; readonly later: string },
  dependents: readonly Dependent[] = [],
): Promise<void> {
  for (const { job, after: parents } of dependents) {
    const after = parents.map((one) => (one.job === earlier ? { ...one, job: later } : one))
    try {
      await requestValue(context, { site: '', verb: 'alter', job, params: { change: { after } } })
    } catch (error) {
      throw failure(
        'conflict',
        `job ${later} was submitted, but job ${earlier} is not cancelled, because job ${job} ` +
          `still depends on it: ${messageOf(error)}`,
      )
    }
  }
  await cancelOwnJob(context, earlier)
  const moved =
    dependents.length > 0
      ? `; ${plural(dependents.length, 'dependent job')} will wait for the new one`
      : ''
  await printNote(
    context.terminal,
    `note: job ${earlier} had not started, and is cancelled${moved}`,
  )
}
