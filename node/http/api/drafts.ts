// Types of the answers of the local API about a job that is being written in the web console.

import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import type { AskLine } from '../../../protocol/scripts/options/prompts.ts'

/** Canonical JSON (protocol/base/encoding.ts). */
export type Value = string | number | readonly Value[] | { readonly [key: string]: Value }

/** As `gridnode explain` has it. */
export interface DraftRow {
  readonly what: string
  readonly value: string
  readonly from: 'line' | 'command line' | 'site' | 'default'
  readonly line: number
}

export interface DraftFault {
  readonly line: number
  readonly words: string
  /** Options outside the script that count over the line: any of them ends the fault. */
  readonly answers?: readonly string[]
}

/** By the clock of who hands the job in: year, month from 1 on, day, hour, minute, second. */
export type LocalTime =
  | { readonly inSeconds: number }
  | { readonly at: readonly [number, number, number, number, number, number] }

export interface DraftResponse {
  /** Of what could be read. */
  readonly rows: readonly DraftRow[]
  /** Whose script it is; absent without directives of a scheduler. */
  readonly dialect?: Dialect
  /** Why it cannot be handed in. `line` 0: not of a line. */
  readonly faults: readonly DraftFault[]
  /** What is wrong with an option outside the script. */
  readonly wrong: Readonly<Record<string, string>>
  readonly notes: readonly { readonly line: number; readonly words: string }[]
  /** What the script wants to bring along. */
  readonly inputs: readonly { readonly path: string; readonly name?: string }[]
  /** What the script asks whoever hands it in. */
  readonly asks?: readonly AskLine[]
  /** Absent when it cannot be handed in as it is. */
  readonly job?: DraftJob
  /** Absent like the job. */
  readonly prices?: DraftPrices
}

/** What it may cost, by the offers that this site knows. Amounts are microcredits. */
export interface DraftPrices {
  readonly tasks: number
  /** The job's own, or what is left of the money that pays for it, if that is less. */
  readonly budget: string
  /** Those that could run it, the cheapest first; `more` others could, too. */
  readonly sites: readonly DraftPrice[]
  readonly more: number
  /** At the dearest of all, and no more than the budget. */
  readonly highest: string
  /** Those that cannot, and why; `moreUnfit` others cannot either. */
  readonly unfit: readonly {
    readonly site: string
    readonly reason: string
    readonly detail: string
  }[]
  readonly moreUnfit: number
}

export interface DraftPrice {
  readonly site: string
  /** For all tasks, each with its whole walltime. */
  readonly cost: string
  /** How many of the tasks have room there now. */
  readonly slots: number
  /** How many tasks wait there already. */
  readonly queued: number
  readonly speedPermille: number
}

/** A job to begin with. */
export interface Template {
  readonly script: string
  readonly fileName: string
  readonly args: string
  readonly options: readonly { readonly name: string; readonly value: string }[]
}

export interface TemplateNames {
  readonly own: readonly string[]
  readonly site: readonly string[]
}

/** To be completed, signed and handed in by the browser. */
export interface DraftJob {
  /** Without inputs and nonce. */
  readonly document: { readonly [key: string]: Value }
  /** For a signed `alter` beside it. */
  readonly wishes: { readonly [key: string]: Value }
  /** Of the document `begin_ms`, of the wishes the others. */
  readonly moments: {
    readonly [name in 'begin_ms' | 'deadline_ms' | 'start_by_ms']?: LocalTime
  }
}

/** A tree of inputs that the site has now. */
export interface TreeResponse {
  readonly treeHash: string
  readonly sizeBytes: number
}

/** What an earlier job was, to hand it in again. */
export interface AgainResponse {
  readonly script: string
  /** Of the script, as one would type them. */
  readonly args: string
  readonly options: readonly { readonly name: string; readonly value: string }[]
  /** What was asked for and is neither in the script nor an option here, in words. */
  readonly leftOut?: readonly string[]
  /** Its inputs, while the site has all of them. */
  readonly inputs?: TreeResponse & { readonly files: number }
  /** Of inputs that the site has no longer. */
  readonly inputsGone?: { readonly sizeBytes: number }
}
