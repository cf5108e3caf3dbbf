// Types of the answers of the local API about jobs of other sites that run here.

/** The tasks of one job under one contract, as long as one of them has not ended. */
export interface GuestRow {
  /** The site where the job was submitted. */
  readonly home: string
  readonly owner: string
  /** Absent when the job names none. */
  readonly project?: string
  readonly job: string
  readonly name: string
  readonly running: number
  /** Tasks that are here and do not run yet. */
  readonly waiting: number
  /** Of the running tasks together. */
  readonly cores: number
  /** When the first of these tasks came here. */
  readonly sinceEpochMs: number
  /** What the scheduler calls them; at most 100. Empty before they are submitted. */
  readonly localIds: readonly string[]
  /** The local account; absent: the node's own. */
  readonly account?: string
  /** Microcredits that the home has set aside for these tasks. */
  readonly held: string
}

export interface GuestsResponse {
  readonly guests: readonly GuestRow[]
  /** Of all guests, also those beyond the limit. */
  readonly total: number
}

export interface GuestsEnded {
  readonly home: string
  readonly owner: string
  readonly job: string
  readonly tasks: number
}
