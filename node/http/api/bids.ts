// Types of the answers of the local API about calls for bids: what other sites asked for, at which
// price this one would have taken it, and what came of it.

export interface BidsResponse {
  /** Newest first. */
  readonly calls: readonly CallRow[]
  /** Of all that are remembered, also those beyond the limit. */
  readonly total: number
  readonly won: number
  readonly lost: number
  readonly refused: number
  /** When the oldest of them came; absent: there is none. */
  readonly sinceEpochMs?: number
}

export interface CallRow {
  /** When it came, the last time. */
  readonly epochMs: number
  /** How often the home has called for the same in a row, and was refused. */
  readonly times: number
  readonly home: string
  readonly tasks: number
  /** Of a task, like all that follows. */
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  /** `nobody`: the site's own program did not answer, and the config decided. */
  readonly by: 'rules' | 'load' | 'program' | 'nobody'
  /** Of the price list; absent: it was refused before there was a price. */
  readonly row?: string
  /** On the row's prices, in thousandths; absent: there was no bid. */
  readonly factorPermille?: number
  /** Microcredits: the most that a task may cost. */
  readonly taskPrice?: string
  /** Why the answer of the site's own program did not count. */
  readonly trouble?: string
  /** `expired`: the home has not said what it decided. */
  readonly outcome: 'refused' | 'open' | 'won' | 'lost' | 'expired'
  /** What came here under the contract. */
  readonly wonTasks?: number
  readonly refusal?: { readonly reason: string; readonly detail: string }
}
