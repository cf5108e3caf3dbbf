// Types of the answers of the local API for the site's administrator.

/** Keys of the config that were changed. */
export interface ReloadResponse {
  /** They count now. */
  readonly live: readonly string[]
  /** They count when the node is started again. */
  readonly restart: readonly string[]
  /** Programs of the site's own, which were started anew; absent: there are none. */
  readonly programs?: readonly string[]
}

export interface InviteResponse {
  readonly token: string
  readonly expiresEpochMs: number
}

export interface BackupResponse {
  readonly directory: string
  readonly records: number
}
