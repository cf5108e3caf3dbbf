// Types of the answers of the local API about what a job would cost.

import type { WhyResponse, WhyRow } from './jobs.ts'

export interface PlanRow {
  /** From 1 on: how it is taken. */
  readonly number: number
  readonly sites: readonly { readonly site: string; readonly tasks: number }[]
  /** When the first task starts at the latest. */
  readonly startsEpochMs: number
  /** When the last task has ended, if each takes its whole walltime. */
  readonly doneEpochMs: number
  /** Microcredits. */
  readonly atMost: string
  /** If tasks run as long as earlier ones of this name; absent: too few are known. */
  readonly usually?: string
  /** Its sites would get the job if nobody chose a plan. */
  readonly best?: true
}

export interface QuotedSite extends WhyRow {
  /** How many of the tasks the credit there covers. */
  readonly tasksMax?: number
}

export interface QuoteResponse {
  /** Under which it is kept for ten minutes. */
  readonly key: string
  readonly madeEpochMs: number
  readonly tasks: number
  /** Microcredits: the job's own, or what is left of the money that pays for it, if less. */
  readonly budget: string
  /** First those to show, the cheapest first. At most 100. */
  readonly plans: readonly PlanRow[]
  readonly shown: number
  /** How many there are in all. */
  readonly all: number
  readonly sites: readonly QuotedSite[]
  readonly unnamed?: WhyResponse['rounds'][number]['unnamed']
  /**
   * When all of it would cost at least a quarter less than the cheapest plan, by the price list of
   * that site: about so many microcredits.
   */
  readonly later?: {
    readonly site: string
    readonly epochMs: number
    readonly about: string
  }
  /** The job's begin time, if that is later. Prices are then from the price lists, at full load. */
  readonly beginsEpochMs?: number
  /** The job's queue is closed until then. */
  readonly queue?: { readonly name: string; readonly opensEpochMs: number }
}

export interface PreflightNote {
  readonly code:
    | 'budget_raised'
    | 'budget_limited'
    | 'unknown_project'
    | 'no_mail'
    | 'no_notifications'
    | 'missing_module'
    | 'foreign_parent'
  readonly text: string
}

/** What the site's config means for a job that is about to be submitted. */
export interface PreflightResponse {
  /** Microcredits: the job's own budget if it sets one, else its default budget. */
  readonly budget: string
  readonly notes: readonly PreflightNote[]
}
