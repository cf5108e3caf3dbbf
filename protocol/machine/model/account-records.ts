// Defines the records of who holds a pool account, and of who ran what at this host [ACCOUNT-7].

import type { Assignment, Holder } from '../../rules/jobs/users/account-pool.ts'

export interface HistoryRecord extends Holder {
  readonly epochMs: number
  /** Absent for the daemon's account. */
  readonly account?: string
  /** The scheduler's job ID. Absent for an assignment. */
  readonly localId?: string
  /** Only for a scheduler job that the daemon submitted. */
  readonly job?: string
  readonly project?: string
}

export interface AccountTables {
  /** By account. */
  poolAccounts: Assignment
  /** Cold. By `kind/time/name`. The daemon writes it outside the steps, and no step reads it. */
  accountHistory: HistoryRecord
}
