// Orders for jobs: each is signed by the browser's own key, and sent.

import type { Value } from '../../../http/api/drafts.ts'
import type { JobSummary } from '../../../http/api/jobs.ts'
import type { VerbResponse } from '../../../http/api/requests.ts'
import { randomHex, signedNote } from '../shared/notes.ts'
import { ask, signerNow } from '../shared/session.ts'
import type { Verb } from './available-actions.ts'

export interface Constraint {
  /** Ranges; absent: the whole job. */
  readonly tasks?: string
  readonly signal?: string
  readonly sites?: readonly string[]
  readonly change?: { readonly [key: string]: Value }
}

type Told = Pick<JobSummary, 'job' | 'user'>

/** @throws Refused, with what the site says */
export async function order(
  job: Told,
  verb: Verb,
  constraint: Constraint = {},
): Promise<VerbResponse> {
  const { site, user, key, at } = signerNow()
  const { note } = await signedNote(
    'request',
    {
      verb,
      job: job.job,
      user,
      key: key.publicKey,
      home: site,
      via: site,
      at,
      nonce: randomHex(16),
      ...constraint,
      ...(job.user !== user && { operator: 1 }),
    },
    { user, key },
  )
  return ask<VerbResponse>(`v1/view/jobs/${job.job}/order`, { text: note })
}
