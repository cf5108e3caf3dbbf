// Lists the reason codes for task failures. Programs branch on the code; the accompanying message
// is for users and may change. The codes are stored and appear in JSON output, so they never
// change.

/** [COMMIT-3] The script has succeeded, but its run does not count. */
export const commitReasons = [
  /** It did not see the files that it would have seen at its home. Nothing was applied. */
  'invalid_run',
  /** Some of its results are not in place. */
  'results_not_applied',
] as const

/** The exit code for these reasons. It is the first that sysexits.h does not assign. */
export const uncommittedExitCode = 79

export const taskReasons = [
  /** The script exited with a code other than 0. */
  'exit_code',
  /** The host killed it at its time limit or its memory limit. */
  'walltime',
  'memory',
  /** The script succeeded, but did not create a declared output. */
  'missing_output',
  /** The results exceed a limit of the host. */
  'results_too_large',
  /** The task was requeued too often. */
  'restarts_exhausted',
  /** The home could not store the results. */
  'results_not_stored',
  /** Hosts lost or rejected it too often. */
  'attempts_exhausted',
  /** A host lost it after it had started, and the job does not allow reruns. */
  'not_rerunnable',
  /** The home was restored from a backup while the task was placed. */
  'home_restored',
  /** A remote input or the image is gone, has changed or is forbidden [DATA-6]. */
  'source_failed',
  /** A machine of a rental did not start [RENT-11]. */
  'machine_lost',
  ...commitReasons,
] as const

export type TaskReason = (typeof taskReasons)[number]

/** Shells reserve these two codes. */
const exitCodeMeanings: Readonly<Record<number, string>> = {
  126: 'command not executable',
  127: 'command not found',
}

/** The signals that end a process, by their numbers on Linux. */
const signals: Readonly<Record<number, readonly [name: string, meaning: string]>> = {
  1: ['SIGHUP', 'hangup'],
  2: ['SIGINT', 'interrupted'],
  3: ['SIGQUIT', 'quit'],
  4: ['SIGILL', 'illegal instruction'],
  5: ['SIGTRAP', 'trace trap'],
  6: ['SIGABRT', 'aborted'],
  7: ['SIGBUS', 'bus error'],
  8: ['SIGFPE', 'arithmetic error'],
  9: ['SIGKILL', 'killed'],
  10: ['SIGUSR1', 'user signal'],
  11: ['SIGSEGV', 'segmentation fault'],
  12: ['SIGUSR2', 'user signal'],
  13: ['SIGPIPE', 'broken pipe'],
  14: ['SIGALRM', 'timer expired'],
  15: ['SIGTERM', 'terminated'],
  24: ['SIGXCPU', 'CPU time limit exceeded'],
  25: ['SIGXFSZ', 'file size limit exceeded'],
  31: ['SIGSYS', 'bad system call'],
}

/** Shells and drivers report a signal as 128 plus its number. */
export function signalOf(exitCode = 0): string | undefined {
  return signals[exitCode - 128]?.[0]
}

/** Formats an exit code: `exit code 3`, `exit code 127 (command not found)`. */
export function exitCodeText(code: number): string {
  const meaning = exitCodeMeanings[code] ?? signals[code - 128]?.join(', ')
  return meaning === undefined ? `exit code ${code}` : `exit code ${code} (${meaning})`
}

/** Returns the typical fix for an exit code that shells reserve, or undefined for other codes. */
export function exitCodeAdvice(code: number | undefined): string | undefined {
  if (code === 126) return 'check its execute permission, its #! line and its architecture'
  return code === 127
    ? 'the site or image lacks the program or its interpreter; load its module, provide it with ' +
        '--in or --image, or select a site with --require'
    : undefined
}
