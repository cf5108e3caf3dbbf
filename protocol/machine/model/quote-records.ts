// Defines the records of auction rounds for unsubmitted jobs, and the quotes and estimates returned
// to the caller. They are not persisted.

import type { SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Constraints } from '../../rules/jobs/constraints.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { Obstacle } from '../../rules/jobs/wait-reason.ts'
import type { Ineligibility } from '../../rules/market/announce.ts'
import type { JobPieces } from '../../rules/market/locality/pieces.ts'
import type { Plan } from '../../rules/market/plans.ts'
import type { Auction } from './home-records.ts'

/** The signed calls of one round. */
export interface Calls {
  readonly call: string
  /** The call to the home, which preempts nothing [SPARE-1] and may need no inputs [OWNER-2]. */
  readonly ownCall?: string
}

/** It retains its calls for sites that are still being connected. */
export interface Quote
  extends Calls, Pick<Auction, 'id' | 'openedEpochMs' | 'entries' | 'unnamed'> {
  /** The caller that is waiting for the response. */
  readonly request: string
  readonly document: JobDocument & Constraints
  readonly tasks: number
  readonly pieces?: JobPieces | undefined
}

export interface QuotedPlan extends Plan {
  /** The cost if the tasks run as long as earlier ones with this name; absent if unknown. */
  readonly usual?: Microcredits
}

export interface Quoted extends Pick<Auction, 'entries' | 'unnamed'> {
  readonly tasks: number
  /** The smaller of the job's budget and the remaining funds that pay for it. */
  readonly budget: Microcredits
  /** By bidder: the number of tasks that the credit at that site covers. */
  readonly takes: Readonly<Record<string, number>>
  /** The plans to display, cheapest first, followed by the other retained plans. */
  readonly plans: readonly QuotedPlan[]
  readonly shown: number
  /** Total number of plans, including those not retained. */
  readonly all: number
  /** Index of the plan whose sites would receive the job if no plan were selected. */
  readonly best: number
  /** A later time at which a site's list price is much lower. */
  readonly later?: {
    readonly site: SiteName
    readonly epochMs: number
    readonly cost: Microcredits
  }
  /** For a rental without a plan: the cost of the cheapest one, and the limit that it exceeds. */
  readonly unaffordable?: {
    readonly cost: Microcredits
    readonly limit: 'budget' | 'funds'
    readonly detail: string
  }
  /** The job's begin time, if it is in the future. The times in the plans are relative to it. */
  readonly beginsEpochMs?: number
  /** The job's queue, if it is currently closed. */
  readonly queue?: { readonly name: string; readonly opensEpochMs: number }
}

/** The cost of a job estimated from the cached offers, without contacting any site. */
export interface Estimated {
  readonly tasks: number
  /** The smaller of the job's budget and the remaining funds that pay for it. */
  readonly budget: Microcredits
  /** A limited number of eligible sites, cheapest first. */
  readonly sites: readonly EstimatedSite[]
  /** Number of further eligible sites. */
  readonly more: number
  /** The highest cost among the eligible sites, capped at the budget. */
  readonly highest: Microcredits
  /** The first ineligible sites, with reasons. */
  readonly unfit: readonly (Ineligibility & { readonly site: SiteName })[]
  readonly moreUnfit: number
  /** Why no known site could run the job even if it were idle. */
  readonly obstacle?: Obstacle
}

export interface EstimatedSite {
  readonly site: SiteName
  /** The cost of all tasks at this site, each for its full walltime. */
  readonly cost: Microcredits
  /** Number of tasks that could start there now. */
  readonly slots: number
  /** Number of tasks already queued there. */
  readonly queued: number
  readonly speedPermille: number
}
