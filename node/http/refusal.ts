// Refusals of the local API: a code with its HTTP status, and a sentence. A thrown error is a fault
// of the node, and is answered with `internal`.

import { refuse, type Outcome } from '../../protocol/base/outcome.ts'

/** All codes of `ApiError`, each with its HTTP status. */
export const apiStatus = {
  malformed: 400,
  bad_expression: 400,
  /** A browser has to be logged in for this. */
  no_login: 401,
  bad_signature: 403,
  not_owner: 403,
  /** Only the administrator may do it, on the administrator's socket. */
  not_admin: 403,
  /** The key is not known as that user's; the command proves it and asks again. */
  unproven: 403,
  no_proof: 403,
  /** The key or the name belongs to somebody else. */
  not_yours: 403,
  /** The key of a browser that somebody else has used: the page makes another one. */
  other_person: 403,
  not_in_project: 403,
  not_found: 404,
  method_not_allowed: 405,
  /** A prefix that several ids have. */
  ambiguous: 409,
  /** It exists already, or its state does not allow this. */
  conflict: 409,
  /** No site could keep the deadline of the job. */
  too_late: 409,
  /** A browser asked under a name that is not the site's. */
  wrong_host: 421,
  too_slow: 408,
  too_large: 413,
  headers_too_large: 431,
  /** A limit of jobs, connections or bodies is reached. A retry may succeed. */
  busy: 503,
  stopping: 503,
  spool_full: 507,
  internal: 500,
  /** The other site is not connected, or did not answer. */
  peer_down: 502,
  /** The node did not answer in time. The request may still be carried out. */
  timeout: 504,
} as const

export type ApiReason = keyof typeof apiStatus

export interface ApiRefusal {
  readonly reason: ApiReason
  /** What was expected, what came, and what to do next. */
  readonly detail: string
}

export interface ApiRefused {
  readonly ok: false
  readonly refusal: ApiRefusal
}

export type Reply<T> = Promise<Outcome<T, ApiRefusal>>

export function refused(reason: ApiReason, detail: string): ApiRefused {
  return refuse({ reason, detail })
}
