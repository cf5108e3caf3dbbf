// Defines what the table of job options states about each option. Help texts and form labels belong
// to the programs that show them.

import type { Outcome } from '../../../base/outcome.ts'
import { formatCredits, formatDuration, parseDurationSeconds } from '../../../base/units.ts'
import type { Constraints } from '../../../rules/jobs/constraints.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import type { JobChange } from '../../../rules/jobs/request.ts'
import type { BadValue, JobOptions, Read } from '../job-options.ts'

type Parser = (text: string) => Read
type StoredJob = JobDocument & Constraints

/**
 * `travel`: the option affects only a run at another site, so the home's scheduler need not know it.
 * `host`: even as a default, it cannot be left to that scheduler. `translated`: the script and the
 * arguments of a translated job cover it [NATIVE-11].
 */
export type NativeUse = 'travel' | 'host' | 'translated'

export interface OptionAlias {
  readonly name: string
  /** Describes how `convert` interprets the value, for the help. */
  readonly note?: string
  /** Converts the value to the syntax of the option itself. */
  readonly convert?: (text: string) => Outcome<string, BadValue>
}

/** `Value` is the parsed value. `null` states that something does not apply to the option. */
interface Definition<Value> {
  /** Default: one value. The values of a `list` accumulate, and a `flag` alone means `true`. */
  readonly kind?: 'list' | 'flag'
  /** The standard name, if the name in the table is an alias. */
  readonly shownAs?: string
  readonly aliases?: readonly OptionAlias[]
  /** The option is not accepted in `#GRID` lines. */
  readonly isCommandOnly?: true
  readonly read: Parser
  /** Formats the value for `gridnode explain`; undefined omits the row. */
  readonly format: ((value: Value) => string | undefined) | null
  /** The name of that row, if it is not the option's name. It must never change. */
  readonly row?: string
  /** [NATIVE-1] With `[]`, a job that sets the option goes through the daemon's queue. */
  readonly native: readonly NativeUse[]
  /** [API-1] How many values `POST /v1/jobs` accepts, or the alternative if it rejects the option. */
  readonly api: 'one' | 'many' | { readonly instead: string }
  /**
   * The field that the option sets in a job. A resubmission gets the option's values from `text`,
   * where '' is no value, or reports under the label `omitted` that it does not copy the field.
   */
  readonly stored:
    | {
        readonly field: keyof StoredJob
        readonly text: (job: StoredJob) => string | readonly string[]
      }
    | { readonly field: keyof StoredJob; readonly omitted: string }
    | null
  readonly alter: Alteration<Value> | null
}

interface Alteration<Value> {
  /** The option's name in `gridnode job alter`, if a filter has its usual name. */
  readonly name?: string
  /** The parser, if other values are valid than at submission. */
  readonly read?: Parser
  /** `null` if the value must first be resolved, with a clock or a job lookup. */
  readonly change: ((value: Value) => JobChange) | null
  /** The change that removes the setting, which the value `none` selects. */
  readonly none?: JobChange
}

/** A definition whose functions select their value from a job's options. */
export interface OptionEntry extends Omit<Definition<never>, 'format' | 'alter'> {
  readonly key: keyof JobOptions
  explain(options: JobOptions): string | undefined
  readonly alter: Omit<Alteration<never>, 'change'> | null
  changeOf(options: JobOptions): JobChange | undefined
}

/** Defines the option that sets `key`. The result's type shows whether it can be altered. */
export function option<
  Key extends keyof JobOptions,
  Alter extends Alteration<NonNullable<JobOptions[Key]>> | null,
>(
  key: Key,
  definition: Definition<NonNullable<JobOptions[Key]>> & { readonly alter: Alter },
): OptionEntry & { readonly alter: Alter extends null ? null : object }
export function option<Key extends keyof JobOptions>(
  key: Key,
  { format, ...rest }: Definition<NonNullable<JobOptions[Key]>>,
): OptionEntry {
  return {
    ...rest,
    key,
    explain: ({ [key]: value }) => (value === undefined ? undefined : format?.(value)),
    changeOf: ({ [key]: value }) => (value === undefined ? undefined : rest.alter?.change?.(value)),
  }
}

export const needsClient = "it needs your files or credentials; use 'gridnode submit'"

/** Formats an amount as a user would type it. */
export function creditsText(amount: bigint): string {
  return formatCredits(amount).replace(' cr', '')
}

/** Formats a duration as a user would type it, such as `5m`, or in seconds if that is inexact. */
export function secondsText(seconds: number): string {
  const text = formatDuration(seconds)
  return parseDurationSeconds(text) === seconds ? text : `${seconds}s`
}
