// Defines a job account, and how a driver lists and cancels the scheduler jobs of one.

/**
 * The local account that a task runs as. A non-root daemon switches to it through sudo, on batch
 * schedulers only.
 */
export interface LocalAccount {
  readonly name: string
  readonly uid: number
  readonly gid: number
  /** All groups of the account, including `gid`. */
  readonly groups: readonly number[]
  readonly home: string
}

/** An unfinished job or array in the scheduler. */
export interface AccountJob {
  /** In the form that `Driver.submit` returns. */
  readonly localId: string
  /** In the form that the scheduler's commands take. */
  readonly operand: string
  /** `current` and `finished`: the driver submitted it, and has forgotten the latter. */
  readonly origin: 'current' | 'finished' | 'stray'
}

/** Both methods throw a SchedulerFailure if the outcome is unknown. */
export interface AccountJobs {
  list(account: LocalAccount, signal: AbortSignal): Promise<readonly AccountJob[]>
  cancel(account: LocalAccount, jobs: readonly AccountJob[], signal: AbortSignal): Promise<void>
}
