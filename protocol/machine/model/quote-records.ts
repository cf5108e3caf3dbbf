// Rounds of auctions for jobs that nobody has submitted, and what the caller is told of them. They
// are only in memory.

import type { SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Constraints } from '../../rules/jobs/constraints.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { Unfit } from '../../rules/market/announce.ts'
import type { Plan } from '../../rules/market/plans.ts'
import type { Auction } from './home-records.ts'

export interface Quote extends Pick<Auction, 'id' | 'openedEpochMs' | 'entries' | 'unnamed'> {
  /** The caller that waits for the answer. */
  readonly request: string
  readonly document: JobDocument & Constraints
  readonly tasks: number
  /** The signed call, for sites that a link is still made to. */
  readonly call: string
}

export interface QuotedPlan extends Plan {
  /** The cost if the tasks run as long as earlier ones of this name did; absent: nobody knows. */
  readonly usual?: Microcredits
}

export interface Quoted extends Pick<Auction, 'entries' | 'unnamed'> {
  readonly tasks: number
  /** The job's own, or what is left of the money that pays for it, if that is less. */
  readonly budget: Microcredits
  /** By bidder: how many tasks the credit there covers. */
  readonly takes: Readonly<Record<string, number>>
  /** First those to show, the cheapest first; then others, as far as they are kept. */
  readonly plans: readonly QuotedPlan[]
  readonly shown: number
  /** With those that are not kept. */
  readonly all: number
  /** The place of the plan whose sites would get the job if nobody chose a plan. */
  readonly best: number
  /** A later moment at which a site's price list has it much cheaper. */
  readonly later?: {
    readonly site: SiteName
    readonly epochMs: number
    readonly cost: Microcredits
  }
  /** The job's begin time, if that is later: the times of the plans count from it. */
  readonly beginsEpochMs?: number
  /** The job's queue, if it is closed now. */
  readonly queue?: { readonly name: string; readonly opensEpochMs: number }
}

/** What a job would cost by the offers that are known; no site was asked. */
export interface Estimated {
  readonly tasks: number
  /** The job's own, or what is left of the money that pays for it, if that is less. */
  readonly budget: Microcredits
  /** Sites that could win it: the cheapest first, and only so many of them. */
  readonly sites: readonly EstimatedSite[]
  /** The others that could. */
  readonly more: number
  /** At the dearest of all of them, and no more than the budget. */
  readonly highest: Microcredits
  /** Why the first of the other sites cannot. */
  readonly unfit: readonly (Unfit & { readonly site: SiteName })[]
  readonly moreUnfit: number
}

export interface EstimatedSite {
  readonly site: SiteName
  /** All tasks there, each for its whole walltime. */
  readonly cost: Microcredits
  /** How many tasks have room there now. */
  readonly slots: number
  /** Tasks that wait there already. */
  readonly queued: number
  readonly speedPermille: number
}
