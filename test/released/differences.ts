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
    file: 'e2e/health.test.ts',
    was: "'../../node/system/version.ts'",
    now: JSON.stringify(import.meta.resolve('../../node/system/version.ts')),
    kind: 'internal',
    reason: 'The test takes the expected version from the source of the program.',
  },
  {
    file: 'e2e/in-place/missed-files.test.ts',
    was: "read(here, 'out'), 'its results may be wrong')\n    }",
    now: "read(here, 'out'), 'which was not sent')\n    }",
    kind: 'wrong_result',
    reason: 'The changes of a run that lacked a file are not applied, instead of with a warning.',
  },
  ...[
    'batch-commands/machine',
    'batch-commands/service',
    'lsf-commands/lsf',
    'pbs-commands/openpbs',
    'pbs-commands/torque',
  ].map((fake): Difference => ({
    file: 'e2e/native/schedulers.test.ts',
    was: `'../../fakes/${fake}.ts'`,
    now: JSON.stringify(import.meta.resolve(`../fakes/${fake}.ts`)),
    kind: 'internal',
    reason: "The drivers use options of the real schedulers that the release's fakes lack.",
  })),
  {
    file: 'e2e/native/schedulers.test.ts',
    was: 't(`[NATIVE-10]',
    now: "if (scheduler === 'torque') t(`[NATIVE-10]",
    kind: 'addition',
    reason: 'A job with dependents can also leave PBS and LSF, which e2e/native/departures tests.',
  },
  {
    file: 'e2e/remote/access.test.ts',
    was: 'const { remote } = endpoint.access\n    const isAllowed',
    now: "const remote = route === 'PUT /v1/jobs/:id/native' ? 'submit' : endpoint.access.remote\nconst isAllowed",
    kind: 'addition',
    reason: 'A token may report the verdict on a run of its own job.',
  },
  {
    file: 'e2e/remote/commands.test.ts',
    was: 'randomBytes(2 ** 20 + 1)',
    now: 'randomBytes(9 * 2 ** 20 + 1)',
    kind: 'addition',
    reason: "A remote user's uploads have the larger share of a local user.",
  },
  {
    file: 'e2e/remote/commands.test.ts',
    was: "'(env; cat *) >.seen'",
    now: "'env >.seen'",
    kind: 'wrong_result',
    reason: 'A run that needs the withheld token file is invalid.',
  },
  {
    file: 'e2e/remote/connect.test.ts',
    was: 'while [ "$1" != -- ]',
    now: 'case $* in *BatchMode*) echo "Permission denied (password)." >&2; exit 255 ;; esac\nwhile [ "$1" != -- ]',
    kind: 'internal',
    reason: 'The command first tries without prompts, which the fake ssh must refuse.',
  },
  {
    file: 'e2e/remote/connect.test.ts',
    was: "printf '${marker}'",
    now: 'echo gridnode-login/1',
    kind: 'internal',
    reason: 'The remote script announces the login before the program starts.',
  },
  {
    file: 'e2e/remote/connect.test.ts',
    was: 'env: { HOME: home,',
    now: "env: { SSH_ASKPASS: 'false', SSH_ASKPASS_REQUIRE: 'force', HOME: home,",
    kind: 'internal',
    reason: 'The real ssh cannot prompt without a terminal or these variables.',
  },
  {
    file: 'e2e/remote/submission-paths.test.ts',
    was: "'../../../node/store/level.ts'",
    now: JSON.stringify(import.meta.resolve('../../node/store/level.ts')),
    kind: 'internal',
    reason: 'The test reads the database directly, which has a newer layout.',
  },
  {
    file: 'e2e/remote/submission-paths.test.ts',
    was: 'Object.entries(job).filter(([name]) => !omitted',
    now: "Object.entries({ ...job, environment: job.environment.filter(({ name }) => name !== 'GRIDNODE_RECORD_LOOKUPS') }).filter(([name]) => !omitted",
    kind: 'addition',
    reason: '`submit` also requests a record of the files that a task misses.',
  },
  {
    file: 'e2e/workflows.test.ts',
    was: 'test ! -e a.big || exit 8',
    now: 'test "$(id -u)" -ge 0 || cat a.big',
    kind: 'wrong_result',
    reason: 'A run that looks for a file which was not sent is invalid.',
  },
  {
    file: 'e2e/workflows.test.ts',
    was: 'cat ${directory}/in/text\n',
    now: 'echo one\n',
    kind: 'wrong_result',
    reason: 'A run that reads a file to which another task appends is invalid.',
  },
  {
    file: 'e2e/workflows.test.ts',
    was: 'COMPLETED|0:0',
    now: 'FAILED|79:0',
    kind: 'wrong_result',
    reason: 'A task whose results conflict with a local change no longer counts as a success.',
  },
  {
    file: 'e2e/slurm/waits.test.ts',
    was: String.raw`\(copy\)`,
    now: String.raw`\(sibling\)`,
    kind: 'wording',
    reason:
      "`status` and `why` call a job's entry in a further queue a sibling. JSON keeps `isCopy`.",
  },
]
