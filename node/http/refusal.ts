// Errors of the local API: a code with its HTTP status, and a message. A thrown exception is a bug
// in the daemon and is reported as `internal`.

import { refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { damageOf, describePublicly, isCorrupt } from '../store/damage/damage.ts'

/** All codes of `ApiError`, each with its HTTP status. */
export const apiStatus = {
  malformed: 400,
  bad_expression: 400,
  /** The browser must be logged in. */
  no_login: 401,
  bad_signature: 403,
  not_owner: 403,
  /** Allowed only for the administrator, on the admin socket. */
  not_admin: 403,
  /** The key is not registered for that user. The command proves it and retries. */
  unproven: 403,
  no_proof: 403,
  /** The key or the name belongs to another user. */
  not_yours: 403,
  /** Another user has used this browser key. The page generates a new one. */
  other_person: 403,
  not_in_project: 403,
  /** The request exceeds the token's scope. */
  not_allowed: 403,
  /** The request works only on the daemon's machine. */
  local_only: 403,
  /** `api.remote` is false. */
  no_remote: 403,
  not_found: 404,
  method_not_allowed: 405,
  /** The prefix matches several ids. */
  ambiguous: 409,
  /** The object already exists, or its state does not allow the operation. */
  conflict: 409,
  /** No site can meet the job's deadline. */
  too_late: 409,
  /** [VERSION-1] The client is a program of another version of gridnode. */
  other_version: 409,
  /** A browser used a host name that is not the site's. */
  wrong_host: 421,
  too_slow: 408,
  too_large: 413,
  headers_too_large: 431,
  /** A limit on jobs, connections or request bodies was reached. A retry may succeed. */
  busy: 503,
  stopping: 503,
  spool_full: 507,
  internal: 500,
  /** The other site is not connected or did not respond. */
  peer_down: 502,
  /** The daemon did not respond in time. The request may still take effect. */
  timeout: 504,
} as const

export type ApiReason = keyof typeof apiStatus

export interface ApiRefusal {
  readonly reason: ApiReason
  /** States the problem and, where possible, the fix. */
  readonly detail: string
}

export interface ApiRefused {
  readonly ok: false
  readonly refusal: ApiRefusal
}

export type Reply<T> = Promise<Outcome<T, ApiRefusal>>

/** Explains an error that damage in the database has caused. */
export function damageRefusal(error: unknown): ApiRefusal | undefined {
  if (!isCorrupt(error)) return undefined
  const what = describePublicly(damageOf(error))
  const detail = `${what} is damaged at this site; its administrator must run 'gridnode admin repair'`
  return { reason: 'internal', detail }
}

export function refused(reason: ApiReason, detail: string): ApiRefused {
  return refuse({ reason, detail })
}
