// Types of `POST /v1/ask`: a signed request about a job at this site or another one
// (protocol/rules/jobs/request.ts).

import type { JobDetail } from './jobs.ts'

export interface AskBody {
  /** The job's home; '' to search all members for it (verb `locate`). */
  readonly site: string
  /** A note of kind `request`. */
  readonly note: string
  /** Details for verbs that only read. They are not signed. */
  readonly args: AskArgs
}

export interface AskArgs {
  /** Of `logs`. */
  readonly task?: number
  readonly stream?: 'stdout' | 'stderr'
  /** Of `logs` and of a file: from which byte on. */
  readonly offset?: number
  /** Of `fetch`: a result; absent, the list of them. */
  readonly path?: string
  /** Of `fetch`: the list has the empty directories, too. */
  readonly directories?: 1
  /** Of `list`. */
  readonly state?: 'open' | 'ended' | 'all'
  readonly limit?: number
}

export type AskResponse =
  /** JobDetail, WhyResponse, ResultFile[], JobSummary[], Located or VerbResponse, by the verb. */
  | { readonly kind: 'value'; readonly value: unknown }
  /** At most 256 KiB from the offset on, base64; `end`: nothing more will come. */
  | { readonly kind: 'bytes'; readonly bytes: string; readonly end: boolean }

export interface Located {
  readonly site: string
  readonly job: string
}

export interface VerbResponse {
  /** One sentence: what was done, and which sites were told. */
  readonly detail: string
  readonly job: JobDetail
}
