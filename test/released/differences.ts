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
]
