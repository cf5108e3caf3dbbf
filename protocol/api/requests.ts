// Types of `POST /v1/ask`: a signed request about a job at this site or another one
// (protocol/rules/jobs/request.ts).

import type { JobAction } from '../rules/jobs/request.ts'
import type { JobDetail, JobSummary, ResultFile, WhyResponse } from './jobs.ts'
import type { AccountResponse } from './users.ts'

export interface AskBody {
  /** The job's home; '' to search all members for it (verb `locate`). */
  readonly site: string
  /** A note of kind `request`. */
  readonly note: string
  /** Unsigned parameters of read-only verbs. */
  readonly args: AskArgs
}

export interface AskArgs {
  /** For `logs`: the task and stream to read. */
  readonly task?: number
  readonly stream?: 'stdout' | 'stderr'
  /** For `logs` and file downloads: the first byte to return. */
  readonly offset?: number
  /** For `fetch`: the result to return. If absent, the results are listed. */
  readonly path?: string
  /** For `fetch`: include empty directories in the list. */
  readonly directories?: 1
  /** For `list`: the job state to select. */
  readonly state?: 'open' | 'ended' | 'all'
  readonly limit?: number
}

export type AskResponse =
  /** `AskValues` has the type for each verb. */
  | { readonly kind: 'value'; readonly value: unknown }
  /** At most 256 KiB from the offset, in base64. `end` means that no more data will follow. */
  | { readonly kind: 'bytes'; readonly bytes: string; readonly end: boolean }

/** The value that each verb returns. `logs`, and `fetch` with a path, return bytes instead. */
export interface AskValues extends Record<JobAction, VerbResponse> {
  readonly locate: Located
  readonly list: readonly JobSummary[]
  readonly status: JobDetail
  readonly why: WhyResponse
  readonly fetch: readonly ResultFile[]
  readonly peek: PeekResponse
  readonly account: AccountResponse
  readonly claim: AccountResponse
}

export type PeekResponse =
  | { readonly kind: 'file'; readonly bytes: string; readonly size: number }
  | { readonly kind: 'directory'; readonly entries: string }

export interface Located {
  readonly site: string
  readonly job: string
}

export interface VerbResponse {
  /** One sentence that states what was done and which sites were notified. */
  readonly detail: string
  readonly job: JobDetail
}
