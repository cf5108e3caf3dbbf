// Signs requests for a caller that has sent its token as `Authorization: Bearer` [TOKEN-1].

import { toHex } from '../../protocol/base/crypto.ts'
import type { Signer } from '../../protocol/base/note.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { signRequest, type JobRequest } from '../../protocol/rules/jobs/request.ts'
import type { Caller, Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal } from '../http/refusal.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import type { Services } from './services.ts'

export interface Bearer {
  readonly viewer: Viewer
  readonly signer: Signer
}

/** Refuses every other caller, because the daemon does not have its key. */
export function bearerOf(caller: Caller): Outcome<Bearer, ApiRefusal> {
  if (caller.via === 'remote' && caller.signer)
    return ok({ viewer: caller.viewer, signer: caller.signer })
  return refused(
    'not_allowed',
    "an unsigned request requires a token from 'gridnode account token add', sent in the header " +
      "Authorization: Bearer to the site's HTTPS address",
  )
}

/** Signs a request about a job of this site. */
export function signFor(
  { self: { site } }: Services,
  { viewer: { user, key }, signer }: Bearer,
  request: Pick<JobRequest, 'verb' | 'job' | 'change'>,
): string {
  const nonce = toHex(entropy.randomBytes(16))
  return signRequest(
    { ...request, user, key, home: site, via: site, at: clock.systemNow(), nonce },
    signer,
  )
}
