// Lists the codes for why a task failed. Programs branch on the code; the text beside it is for
// users and may change. The codes are stored and are part of the JSON output, so they never change.

export const taskReasons = [
  /** The script exited with a code other than 0. */
  'exit_code',
  /** The host killed it at its time limit or its memory limit. */
  'walltime', 'memory',
  /** The script succeeded, but did not create a declared output. */
  'missing_output',
  /** The home could not store the results. */
  'results_not_stored',
  /** Hosts lost or rejected it too often. */
  'attempts_exhausted',
  /** A host lost it after its start, and the job forbids a second start. */
  'not_rerunnable',
  /** The home was restored from a backup while the task was placed. */
  'home_restored',
] as const

export type TaskReason = (typeof taskReasons)[number]
