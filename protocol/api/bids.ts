// Response types of the local API for calls for bids: what other sites requested, what this site
// bid, and the outcome.

export interface BidsResponse {
  /** Newest first. */
  readonly calls: readonly CallRow[]
  /** Totals of all retained calls, including those beyond the limit. */
  readonly total: number
  readonly won: number
  readonly lost: number
  readonly refused: number
  /** Arrival time of the oldest call. Absent if there is none. */
  readonly sinceEpochMs?: number
}

export interface CallRow {
  /** When the call was last received. */
  readonly epochMs: number
  /** Number of identical calls from this home that were refused. */
  readonly times: number
  readonly home: string
  readonly tasks: number
  /** This and the following resources are per task. */
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  /** The requested start of a rental. */
  readonly startEpochMs?: number
  /**
   * What decided the bid. `nobody`: the pricing program did not respond, so the configured fallback
   * applied.
   */
  readonly by: 'rules' | 'load' | 'program' | 'nobody'
  /** The matching row of the price list. Absent if the call was refused before pricing. */
  readonly row?: string
  /** Factor applied to the row's prices, in thousandths. Absent if there was no bid. */
  readonly factorPermille?: number
  /** Maximum cost of one task, in microcredits. */
  readonly taskPrice?: string
  /** Why the response of the pricing program was not used. */
  readonly trouble?: string
  /** Outcome of the bid. `expired`: the home never reported its decision. */
  readonly outcome: 'refused' | 'open' | 'won' | 'lost' | 'expired'
  /** Number of tasks received under the contract. */
  readonly wonTasks?: number
  readonly refusal?: { readonly reason: string; readonly detail: string }
}
