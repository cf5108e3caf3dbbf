// [STAY-2] Carries the cause for which a job stays at its home from its failure to the daemon.

import { codeOf } from '../../node/system/failure.ts'
import type { AdvisedCause } from '../../protocol/api/stays.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { receivedCause } from '../../protocol/handling/stay-causes.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { type StayCause, type StayCode } from '../../protocol/rules/jobs/stay-reasons.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure } from '../base/failure.ts'

const byFailure: Readonly<Record<string, StayCode>> = {
  share_too_large: 'too_large',
  too_large: 'too_large',
  spool_full: 'too_large',
  no_export: 'no_export',
  bad_inputs: 'unsent_file',
  no_input: 'unsent_file',
  inputs_changed: 'changing_files',
  usage: 'job_option',
}

/** The daemon or the scheduler is down or full. That says nothing about the job, however long it lasts. */
const outageCodes = [
  'unreachable',
  'busy',
  'spool_full',
  'queue_full',
  'peer_down',
  'scheduler_down',
  'service_down',
]
/** The same for the scheduler's commands, a file system, and the resources of the login node. */
const systemOutageCodes = (
  'unreachable timeout aborted stopped ENOSPC EDQUOT EROFS EIO ESTALE ETIMEDOUT ENOTCONN ESHUTDOWN ' +
  'EHOSTDOWN EHOSTUNREACH EAGAIN ENOMEM EMFILE ENFILE'
).split(' ')
const passingCodes = [
  'timeout',
  'too_slow',
  'cut_short',
  'internal',
  'not_run',
  'inputs_changed',
  'conflict',
  'id_taken',
  'state',
  'not_found',
]

/**
 * [NATIVE-18] Returns how a failure to send a job is treated. An `outage` is waited out. A `passing`
 * one may be the job's own, so its attempts are counted. A `lasting` one keeps the job at home.
 */
export function failureKindOf(error: unknown): 'outage' | 'passing' | 'lasting' {
  if (!(error instanceof CommandFailure))
    return systemOutageCodes.includes(codeOf(error)) ? 'outage' : 'passing'
  if (outageCodes.includes(error.code)) return 'outage'
  return passingCodes.includes(error.code) ? 'passing' : 'lasting'
}

export function stayCauseOf(error: unknown): StayCause {
  if (!(error instanceof CommandFailure)) return { code: 'other' }
  return receivedCause(error.stayCause ?? { code: byFailure[error.code] ?? 'other' })
}

/**
 * Returns the cause as the daemon knows it, also if none is given. The job does not depend on this
 * request: after a failure, it is listed without its cause.
 *
 * @param quoted the job that no site has bid for. What the offers lack overrides `cause`.
 */
export async function reportStay(
  context: Context,
  job: string,
  cause?: StayCause,
  quoted?: JobDocument,
): Promise<AdvisedCause> {
  const body = {
    ...(cause && { cause: receivedCause(cause) }),
    ...(quoted && { quoted: unshape(quoted) }),
  }
  try {
    return await context.client().call('PUT /v1/jobs/:id/stay', { id: job, body })
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error
    return cause ?? { code: 'other' }
  }
}

/** Reports the first obstacle of a job that has been submitted, if it has one. */
export async function reportObstacle(
  context: Context,
  job: string,
  [first]: readonly { readonly cause?: StayCause }[] = [],
): Promise<void> {
  if (first) await reportStay(context, job, first.cause ?? { code: 'other' })
}
