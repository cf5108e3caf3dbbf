// Lists how the current version is expected to differ from the latest release, as edits to that
// release's tests (own-tests.ts). An edit changes one expectation, so the rest of its test still
// applies. A new release empties the list.

export interface Difference {
  /** Relative to the release's `test/`. */
  readonly file: string
  /** Text that occurs exactly once in the file, and its replacement. */
  readonly was: string
  readonly now: string
  /**
   * No other change may affect a user's script. `addition` is a further message, field or file that
   * only an exact comparison notices, `wording` is another term in a message that is not meant for
   * programs, and `internal` is something that users cannot observe.
   */
  readonly kind:
    | 'wrong_result'
    | 'access_hole'
    | 'releases_contradict'
    | 'addition'
    | 'wording'
    | 'internal'
  readonly reason: string
}

export const differences: readonly Difference[] = [
  {
    file: '../node/store/layout.ts',
    was: 'current: 4,',
    now: 'current: 4, next: 5,',
    kind: 'internal',
    reason: "Some tests read the database with the release's own code.",
  },
  {
    file: 'e2e/failures/departed-partner.test.ts',
    was: "'I3'",
    now: "'earlier statements were lost or are withheld by'",
    kind: 'wrong_result',
    reason: 'Statements that a site lost in a restore are incomplete evidence, not a violation.',
  },
  {
    file: 'e2e/in-place/missed-files.test.ts',
    was: "'submit', '-q', '--out=rate'",
    now: "'submit', '-q', '--in=quiet.sh', '--out=rate'",
    kind: 'wrong_result',
    reason:
      'A task that reads a file which was not sent fails with 79. Beside --in, it still only warns.',
  },
  {
    file: 'e2e/remote/access.test.ts',
    was: 'jobs.ended = submit(0)',
    now: ";(await import('node:fs')).utimesSync(join(cwd, `${secret}.in`), 1e9, 1e9); jobs.ended = submit(0)",
    kind: 'internal',
    reason:
      'The test computes the hash of a tree, which now includes the nanoseconds of file times.',
  },
  {
    file: 'e2e/slurm.test.ts',
    was: "[0, '', 'true|COMPLETED",
    now: "[0, 'gridnode: the job is not checked for missed files, because it has --may-submit\\n', 'true|COMPLETED",
    kind: 'addition',
    reason: 'A job that is not checked for missed files says so on standard error.',
  },
]
