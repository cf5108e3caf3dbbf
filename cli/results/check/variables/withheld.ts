// [VAR-14] Defines what a job's record states about the variables that it does not get.

import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'

export interface Withheld {
  /** Identifies the script and its directory. */
  readonly key: string
  readonly dialect?: Dialect | undefined
  readonly secrets: readonly string[]
  /** The secrets that are a service's token, which libraries name whether or not the job connects. */
  readonly tokens: readonly string[]
  readonly others: readonly string[]
  /** The variables that only the prologs of this site set. */
  readonly added?: { readonly site: string; readonly names: readonly string[] }
  /** The shared directory that a plain run has in TMPDIR. */
  readonly temporary?: string | undefined
  /** The files and layers that mentioned none of `others` at the submission. */
  readonly searched: readonly string[]
}
