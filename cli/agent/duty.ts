// Defines one kind of work that the agent does for its user. The agent's loop runs the rounds.
//
// Invariant: the rounds of one duty never overlap, and a slow duty does not delay another.

import type { BatchRow } from '../../protocol/api/batch.ts'

export interface Round {
  /** Is aborted when the agent stops. */
  readonly signal: AbortSignal
  /** Requests another round of this duty, for work that has finished in the background. */
  wake(): void
  /** Logs an event. */
  note(text: string): void
  /** Logs the failure of a part of the round, and shows it in `status` until `succeeded`. */
  failed(subject: string, error: unknown): void
  succeeded(subject: string): void
}

export interface Duty {
  readonly name: string
  /** Rounds are expensive, so they are 250 ms to 1 s apart while the jobs keep changing. */
  readonly isPaced?: true
  /** Whether the agent must keep running for this duty. */
  isNeeded(): boolean
  /** A round follows each change of these jobs at the daemon, and each change of this list. */
  jobs(): readonly string[]
  /** Returns the longest time until the next round, in ms. A round that throws is repeated. */
  round(round: Round): Promise<number>
}

/** Work on the tasks that copy-back has listed, so that the daemon is queried only once. */
export interface TaskWork {
  track?(rows: readonly BatchRow[]): void
  /** Returns Infinity if there is no work. */
  dueEpochMs(): number
  poll(round: Round): Promise<void>
}
