// Lists how the current version is expected to differ from the latest release, as edits to that
// release's tests (behavior.test.ts). An edit changes one expectation, so the rest of its test still
// applies. A new release empties the list.

export interface Difference {
  /** Relative to the release's `test/`. */
  readonly file: string
  /** Text that occurs exactly once in the file, and its replacement. */
  readonly was: string
  readonly now: string
  /**
   * No other change may affect a user's script. `addition` is a further message, field or file that
   * only an exact comparison notices, and `internal` is something that users cannot observe.
   */
  readonly kind: 'wrong_result' | 'access_hole' | 'releases_contradict' | 'addition' | 'internal'
  readonly reason: string
}

const showsNumber = 'Messages name a job by the number that sbatch prints, not by a second id.'

export const differences: readonly Difference[] = [
  {
    file: 'e2e/workflows.test.ts',
    was: 'text(`out/${id}_${n}.log`)]',
    now: "text(`out/${id}_${n}.log`).replace(/^gridnode: .*\\n/gm, '')]",
    kind: 'addition',
    reason: "The job's error file reports a conflict.",
  },
  {
    file: 'e2e/workflows.test.ts',
    was: "${'more\\n'.repeat(3)}`, false]",
    now: "${'more\\n'.repeat(3)}`, true]",
    kind: 'wrong_result',
    reason: 'A partly applied result deletes nothing, because a deletion may be half of a move.',
  },
  {
    file: 'e2e/workflows.test.ts',
    was: "assert.equal(text('ids.2'), `${id}\\n`)",
    now: "assert.equal(text('ids.2'), `${Number(id) + 2}\\n`)",
    kind: 'wrong_result',
    reason: 'Each array task has its own SLURM_JOB_ID, because scripts use it as a seed.',
  },
  {
    file: 'e2e/job-control.test.ts',
    was: '`waits for job ${parent} to succeed`',
    now: '`waits for job ${(await jobOf(home(), parent)).number} to succeed`',
    kind: 'wrong_result',
    reason: showsNumber,
  },
  {
    file: 'e2e/job-control.test.ts',
    was: '`dependency afterok:${bad} can',
    now: '`dependency afterok:${(await jobOf(home(), bad)).number} can',
    kind: 'wrong_result',
    reason: showsNumber,
  },
  {
    file: 'e2e/remote/children.test.ts',
    was: '`parent +${job}`',
    now: '`parent +${(await jobOf(home, job)).number}`',
    kind: 'wrong_result',
    reason: showsNumber,
  },
  {
    file: 'e2e/remote/sessions.test.ts',
    was: '`to port ${port} of ${job} at ${first}.`',
    now: 'new RegExp(`to port ${port} of \\\\d{9} at ${first}\\\\.`)',
    kind: 'wrong_result',
    reason: showsNumber,
  },
  {
    file: 'e2e/remote/submission-paths.test.ts',
    was: '{ id: program === site.program ? id : jobOfDecimal(id)! }',
    now: '{ id: (await site.client.get(`/v1/jobs/${id}`)).job }',
    kind: 'wrong_result',
    reason:
      'sbatch prints a number below 2^31, because the long decimal ids broke seeds and parsers.',
  },
  {
    file: 'e2e/remote/submission-paths.test.ts',
    was: "'../../../node/store/level.ts'",
    now: JSON.stringify(import.meta.resolve('../../node/store/level.ts')),
    kind: 'internal',
    reason: 'The test reads the database directly, which has a newer layout.',
  },
  {
    file: 'e2e/health.test.ts',
    was: "'../../node/system/version.ts'",
    now: JSON.stringify(import.meta.resolve('../../node/system/version.ts')),
    kind: 'internal',
    reason: 'The test takes the expected version from the source of the program.',
  },
  {
    file: 'e2e/remote/http-api.test.ts',
    was: '      submittedEpochMs: 0,\n',
    now: '      number: 0,\n      submittedEpochMs: 0,\n',
    kind: 'addition',
    reason: 'A job has a number.',
  },
  {
    file: 'e2e/remote/http-api.test.ts',
    was: '      already: true,\n',
    now: '      number: all[0]!.number,\n      already: true,\n',
    kind: 'addition',
    reason: 'A job has a number.',
  },
]
