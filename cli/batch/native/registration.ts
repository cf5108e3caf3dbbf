// Tells the daemon about a job that the home's scheduler has accepted.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import type { Context } from '../../base/command.ts'
import { isUnreachable } from '../../base/failure.ts'
import { reportStay } from '../../jobs/stay-causes.ts'
import { openNativeRecords, type NativeRecord } from './native-records.ts'

/** If the daemon is unreachable, the stored record lets the agent repeat the call. */
export async function register(
  context: Context,
  job: string,
  record: NativeRecord,
): Promise<SubmitResponse> {
  const { jobs } = openNativeRecords(context)
  const { registration, cause, ...registered } = record
  let response: SubmitResponse
  try {
    response = await context.client().call('POST /v1/native-jobs', { body: registration! })
  } catch (error) {
    if (isUnreachable(error)) jobs.put(job, record)
    else jobs.remove(job)
    throw error
  }
  jobs.put(job, registered)
  if (cause) await reportStay(context, job, cause)
  return response
}
