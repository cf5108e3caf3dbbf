// Response types of the local API for site administration.

import type { UnknownName } from './health.ts'

/** The config keys that changed. */
export interface ReloadResponse {
  /** Keys that are now in effect. */
  readonly live: readonly string[]
  /** Keys that take effect after a restart. */
  readonly restart: readonly string[]
  /** Site-provided programs that were restarted. Absent if there are none. */
  readonly programs?: readonly string[]
  /** The first 20 names in the config that refer to nothing. Absent if there are none. */
  readonly unknown?: readonly UnknownName[]
}

export interface InviteResponse {
  readonly token: string
  /** Identifies the invitation in lists. It is not secret. */
  readonly id: string
  readonly expiresEpochMs: number
  /** The URL of the sponsor's tunnel, for `join --via`. Absent if it has none. */
  readonly url?: string
}

/** An invitation that has been neither used nor revoked, and has not expired. */
export interface InviteRow {
  readonly id: string
  readonly expiresEpochMs: number
  readonly note?: string
}

export interface InvitesResponse {
  /** At most 1,000, the last to expire first. */
  readonly invites: readonly InviteRow[]
  readonly total: number
}

export interface BackupResponse {
  readonly directory: string
  readonly records: number
}
