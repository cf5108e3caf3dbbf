// Response types of the local API for job drafts in the web console.

import type { Secret } from '../rules/jobs/data/secrets.ts'
import type { Dialect, JobDocument } from '../rules/jobs/job.ts'
import { type Platform } from '../rules/jobs/platform/job-platform.ts'
import type { Obstacle } from '../rules/jobs/wait-reason.ts'
import type { ExplainRow } from '../scripts/explain-rows.ts'
import type { BeginOption } from '../scripts/options/job-options.ts'
import type { PromptLine } from '../scripts/options/prompts.ts'

/** Canonical JSON (protocol/base/encoding.ts). */
export type Value = string | number | readonly Value[] | { readonly [key: string]: Value }

export type Members = Readonly<Record<string, Value>>

/** One job setting and its source, as shown by `gridnode explain`. */
export type DraftRow = Omit<ExplainRow, 'option'>

/** An error in a draft. `words` is the message. */
export interface DraftError {
  readonly line: number
  readonly words: string
  /** Options outside the script that override the line. Setting any of them resolves the error. */
  readonly answers?: readonly string[]
}

/** A time in the submitter's time zone. `at` is year, month (from 1), day, hour, minute, second. */
export type LocalTime =
  | { readonly inSeconds: number }
  | { readonly at: readonly [number, number, number, number, number, number] }
  /** A time that names its own zone. */
  | { readonly zoned: BeginOption }

export interface DraftResponse {
  /** The settings that could be parsed. */
  readonly rows: readonly DraftRow[]
  /** The script lines that an option overrides, by the `what` of their row. */
  readonly overriddenLines?: Readonly<Record<string, number>>
  /** The scheduler whose directives the script uses. Absent if it has none. */
  readonly dialect?: Dialect
  /** Errors that prevent submission. `line` is 0 if an error concerns no particular line. */
  readonly faults: readonly DraftError[]
  /** Error messages for options outside the script, by option name. */
  readonly wrong: Readonly<Record<string, string>>
  readonly notes: readonly {
    readonly code?: string
    readonly line: number
    readonly words: string
  }[]
  /** Input files that the script declares. */
  readonly inputs: readonly { readonly path: string; readonly name?: string }[]
  /** The URLs and data sets of the script and the options, as values of `--in`. */
  readonly remoteInputs?: readonly string[]
  readonly data?: DraftData
  /** Values that the script prompts the submitter for. */
  readonly asks?: readonly PromptLine[]
  /** The resulting job. Absent if the draft cannot be submitted as it is. */
  readonly job?: DraftJob
  /** Prices for the job. Absent whenever `job` is. */
  readonly prices?: DraftPrices
}

/** The image, URLs and data sets of a draft, as the daemon has resolved them. */
export interface DraftData {
  readonly image?: { readonly name: string; readonly sizeBytes: number; readonly digest?: string }
  /** The first of `total` inputs. */
  readonly inputs: readonly {
    readonly path: string
    readonly source: string
    readonly sizeBytes?: number
  }[]
  readonly total: number
}

/** The estimated cost of a draft, from the offers known to this site. Amounts are microcredits. */
export interface DraftPrices {
  readonly tasks: number
  /** The job's budget, or the remainder of the allowance that pays for it, whichever is less. */
  readonly budget: string
  /** Eligible sites, cheapest first. `more` is the number of further eligible sites. */
  readonly sites: readonly DraftPrice[]
  readonly more: number
  /** The highest cost of any site, capped at the budget. */
  readonly highest: string
  /** Ineligible sites, with the reason. `moreUnfit` is the number of further ineligible sites. */
  readonly unfit: readonly {
    readonly site: string
    readonly reason: string
    readonly detail: string
  }[]
  readonly moreUnfit: number
  /** Why no known site could run the job even if it were idle. */
  readonly obstacle?: Obstacle
}

export interface DraftPrice {
  readonly site: string
  /** Cost of all tasks at their full walltime. */
  readonly cost: string
  /** The cost with the opposite setting of `interruptible`, if it differs. */
  readonly otherCost?: string
  /** Number of tasks that the site could start now. */
  readonly slots: number
  /** Number of tasks already queued there. */
  readonly queued: number
  readonly speedPermille: number
}

/** A starting point for a new job. */
export interface Template {
  readonly script: string
  readonly fileName: string
  readonly args: string
  readonly options: readonly { readonly name: string; readonly value: string }[]
}

export interface SiteDefaults {
  /** The contents of the site's file of default job options; '' if it has none. */
  readonly text: string
}

export interface TemplateNames {
  readonly own: readonly string[]
  readonly site: readonly string[]
  /** The first comment of each template, in the order of the names. */
  readonly descriptions?: { readonly own: readonly string[]; readonly site: readonly string[] }
}

/** A job for the browser to complete, sign and submit. */
export interface DraftJob {
  /** The job document without inputs and nonce. */
  readonly document: { readonly [key: string]: Value }
  /** Constraints, which are sent in a signed `alter` request with the job. */
  readonly wishes: { readonly [key: string]: Value }
  /** Times to convert: `begin_ms` belongs to the document, the others to the constraints. */
  readonly moments: {
    readonly [name in 'begin_ms' | 'deadline_ms' | 'start_by_ms']?: LocalTime
  }
}

/** An input tree that the site has stored. */
export interface TreeResponse {
  readonly treeHash: string
  readonly sizeBytes: number
  /** For a draft with an image, URLs or data sets: the `data` key of its document. */
  readonly data?: Value
  /** The queries of its URLs, which are submitted beside the job. */
  readonly secrets?: readonly Secret[]
}

/** A waiting job with all of its dependencies. */
export interface Dependent {
  readonly job: string
  readonly after: NonNullable<JobDocument['after']>
}

/** An earlier job as a draft for resubmission. */
export interface ResubmissionResponse {
  readonly script: string
  /** The script's arguments, as they would be typed. */
  readonly args: string
  readonly options: readonly { readonly name: string; readonly value: string }[]
  /** Further options for a job that reruns only some tasks. */
  readonly subsetOptions?: ResubmissionResponse['options']
  /** What the job needs from a site, if that does not follow from its script. */
  readonly platform?: Platform
  /** Descriptions of the job's settings that neither the script nor `options` can express. */
  readonly leftOut?: readonly string[]
  /** The job's inputs, if the site still has all of them. */
  readonly inputs?: TreeResponse & {
    readonly files: number
    /** The paths of the first files. */
    readonly paths?: readonly string[]
    /** The inputs include an image, URLs, data sets or per-task files. */
    readonly hasData?: boolean
  }
  /** Present if the site no longer has the inputs, or they include offered or private files. */
  readonly inputsGone?: { readonly sizeBytes: number }
  /** Only for the command line. */
  readonly original?: {
    readonly document: Value
    /** The options that the owner changed, and the current dependencies of a waiting job. */
    readonly altered: ResubmissionResponse['options']
    /** The inputs cannot be used again without the user's credentials or files. */
    readonly needsUser: boolean
    readonly nodes: number
    /** The owner's jobs that wait for this one. */
    readonly dependents: readonly Dependent[]
  }
}
