// Signs job control requests with the browser's key and sends them.

import type { Value } from '../../../../protocol/api/drafts.ts'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { PeekResponse, VerbResponse } from '../../../../protocol/api/requests.ts'
import { randomHex, signedNote } from '../shared/notes.ts'
import { call, currentSigner } from '../shared/session.ts'
import type { JobAction } from './available-actions.ts'

export interface RequestOptions {
  /** Task ranges; absent for the entire job. */
  readonly tasks?: string
  readonly signal?: string
  readonly sites?: readonly string[]
  readonly change?: { readonly [key: string]: Value }
}

type Target = Pick<JobSummary, 'job' | 'user'>

/**
 * Signs and sends one control request.
 *
 * @throws Refused with the daemon's error message
 */
export async function sendJobRequest(
  job: Target,
  verb: JobAction,
  options: RequestOptions = {},
): Promise<VerbResponse> {
  const note = await signedRequest({
    verb,
    job: job.job,
    ...options,
    ...roleFor(job),
  })
  return call('POST /v1/view/jobs/:id/order', { id: job.job, body: note })
}

/** Lists a directory of a running task, or reads the start of a file. */
export async function peekTask(
  job: Target,
  at: { readonly task: number; readonly path: string },
): Promise<PeekResponse> {
  const note = await signedRequest({ verb: 'peek', job: job.job, ...roleFor(job) })
  return call('POST /v1/view/jobs/:id/peek', { id: job.job, body: { note, ...at } })
}

function roleFor({ user }: Target): { readonly operator?: 1 } {
  return user === currentSigner().user ? {} : { operator: 1 }
}

/** Completes a control request with its sender, time and nonce, and signs it. */
export async function signedRequest(fields: { readonly [key: string]: Value }): Promise<string> {
  const { site, user, key, at } = currentSigner()
  const body = {
    user,
    key: key.publicKey,
    home: site,
    via: site,
    at,
    nonce: randomHex(16),
    ...fields,
  }
  return (await signedNote('request', body, { user, key })).note
}
