// Defines what represents a job in the home's scheduler while its tasks run at other sites.

import type { Ranges } from '../../protocol/base/ranges.ts'

/**
 * Each method can be repeated. One that throws `not_portable` has left no command running; after any
 * other error, its effect is unknown. A job that is not an array has one task, 0.
 */
export interface Placeholder {
  /** Returns those of the tasks that wait only for resources. */
  observe(tasks: Ranges): Promise<Ranges>
  /** Keeps the scheduler from starting the tasks. Returns those for which that is certain. */
  claim(tasks: Ranges): Promise<Ranges>
  /** Lets the scheduler run the tasks. Those that are not claimed stay as they are. */
  release(tasks: Ranges): Promise<void>
  /** [NATIVE-16] Replaces `release` for a paused array. The results of `away` are in place. */
  resume?(away: Ranges, outcome: { readonly unsuccessful: Ranges }): Promise<void>
  /** Sets how many tasks of an array the scheduler runs at a time. */
  throttle(tasks: number): Promise<void>
  /** Gives the scheduler the outcome of the entire job, whose results are in place. */
  finish(tasks: Ranges, outcome: { readonly unsuccessful: Ranges }): Promise<void>
}
