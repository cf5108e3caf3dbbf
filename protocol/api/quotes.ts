// Response types of the local API for quotes.

import type { SiteName } from '../base/ids.ts'
import type { HomeFacts } from '../rules/jobs/platform/home-facts.ts'
import type { SiblingLimit } from '../rules/market/sibling-time.ts'
import type { WhyResponse, WhyRow } from './jobs.ts'
import type { SoftwarePolicy } from './site-software.ts'

export interface PlanRow {
  /** The number by which the user selects the plan, starting at 1. */
  readonly number: number
  readonly sites: readonly { readonly site: string; readonly tasks: number }[]
  /** Latest start time of the first task. */
  readonly startsEpochMs: number
  /** When the last task finishes, if every task uses its full walltime. */
  readonly doneEpochMs: number
  /** A site does not know its wait. The time above is then a placeholder, decades from now. */
  readonly isStartUnknown?: true
  readonly isDoneUnknown?: true
  /** Input bytes that the sites must fetch, in total. Absent if the job's inputs are small. */
  readonly transferBytes?: number
  /** The longest of their estimated transfers. The start and end times include the transfers. */
  readonly transferSeconds?: number
  /** Maximum cost, in microcredits. */
  readonly atMost: string
  /**
   * Expected cost if tasks run as long as earlier ones with this job name. Absent if too few are
   * known.
   */
  readonly usually?: string
  /** This plan's sites would get the job if the user selected no plan. */
  readonly best?: true
}

export interface QuotedSite extends WhyRow {
  /** Number of tasks that the credit at this site covers. */
  readonly tasksMax?: number
  /** For a rental: the host's limit for this site, if it is why fewer machines are offered. */
  readonly limit?: string
}

export interface QuoteResponse {
  /** The key under which the quote is cached for ten minutes. */
  readonly key: string
  readonly madeEpochMs: number
  readonly tasks: number
  /**
   * The job's budget, or the remainder of the allowance that pays for it if less, in microcredits.
   */
  readonly budget: string
  /** At most 100 plans. The first `shown` are the ones to display, cheapest first. */
  readonly plans: readonly PlanRow[]
  readonly shown: number
  /** Total number of plans. */
  readonly all: number
  readonly sites: readonly QuotedSite[]
  readonly unnamed?: WhyResponse['rounds'][number]['unnamed']
  /**
   * A time at which, by that site's price list, the entire job would cost at least a quarter less
   * than the cheapest plan. `about` is the estimated cost in microcredits.
   */
  readonly later?: {
    readonly site: string
    readonly epochMs: number
    readonly about: string
  }
  /**
   * The job's begin time, if it is in the future. Prices are then taken from the price lists at
   * full load.
   */
  readonly beginsEpochMs?: number
  /** The job's queue is closed until this time. */
  readonly queue?: { readonly name: string; readonly opensEpochMs: number }
  /** For a rental: the cheapest plan, if all plans exceed the budget or the user's funds. */
  readonly unaffordable?: {
    readonly cost: string
    readonly limit: 'budget' | 'funds'
    readonly detail: string
  }
}

export interface RentalPlan {
  /** The number by which the user selects the plan, starting at 1. */
  readonly number: number
  readonly sites: readonly { readonly site: string; readonly machines: number }[]
  readonly startEpochMs: number
  readonly endEpochMs: number
  /** Maximum cost, in microcredits. */
  readonly atMost: string
}

/** [RENT-5] The result of a series of quotes. */
export interface RentalQuoteResponse extends Pick<
  QuoteResponse,
  'madeEpochMs' | 'budget' | 'unnamed' | 'queue' | 'unaffordable'
> {
  readonly machines: number
  /** The plans that no other dominates, in the order of their starts. */
  readonly plans: readonly RentalPlan[]
  /** The last start that was quoted. */
  readonly lastStartEpochMs: number
  /** The next start to quote, if the series reached its limit before the latest start. */
  readonly resumeEpochMs?: number
  /** The last response of each site. `slots` is the number of free machines. */
  readonly sites: readonly QuotedSite[]
}

export interface PreflightNote {
  readonly code:
    | 'budget_raised'
    | 'budget_limited'
    | 'unknown_project'
    | 'unknown_queue'
    | 'no_mail'
    | 'no_notifications'
    | 'runs_at_home'
    | 'foreign_parent'
    | 'from_parent'
    | 'parent_in_place'
  readonly text: string
}

/**
 * What a task at the home sees of the site's files: those that its account can read, with roots
 * (`view`) or without (`plain`); only the site's software (`sandbox`); or nothing (`none`).
 */
export type HomeAccess = 'view' | 'plain' | 'sandbox' | 'none'

/** What a client must know to plan the files of a job. Without a daemon, it has only the required fields. */
export interface SharePolicy {
  readonly site: SiteName
  /** The value of `scheduler.kind`. Only a client without a daemon omits it. */
  readonly scheduler?: string
  readonly homeAccess: HomeAccess
  /** A local account under which the job could run at the home; '' if there is none. */
  readonly account: string

  /** Whether one of the job's sites has the ability `roots`. */
  readonly isOffered: boolean
  /** [MISS-10] The time limits of the sites and of the home's queues, in seconds. */
  readonly walltimeLimits?: readonly number[]
  /** [NATIVE-17] Those of the other sites that the job may use. */
  readonly siblingLimits?: readonly SiblingLimit[]
  /** Set if `accounts.in_place` is, and tasks at the home can see the site's files. */
  readonly inPlace?: true
  /** Names a part of the requested `software` that the home lacks, and a site that has all of it. */
  readonly softwareElsewhere?: string
  /** Set if the job may run at no other member of the federation. */
  readonly isAlone?: true
  /** The values of `staging.spool_max` and `staging.share_max`. */
  readonly spoolBytesMax?: number
  readonly shareBytesMax?: number
  /** [SPACE-3] Absent if `staging.share_max` is a size. */
  readonly namedBytesMax?: number
  /** [VAR-11] The `MpiDefault` of the home's Slurm. */
  readonly mpiDefault?: string
  /** [SOFT-1] */
  readonly software?: SoftwarePolicy
  /** [FACT-2] */
  readonly facts?: HomeFacts
  /** [ROOT-8] The site's mirrored data sets, each with some of the job's other sites that offer it. */
  readonly datasets?: readonly {
    readonly name: string
    readonly version: string
    readonly path: string
    readonly hosts: readonly string[]
  }[]
  /** The values of `data.no_export` and `data.export_software`. */
  readonly noExport: readonly string[]
  readonly exportedSoftware: readonly string[]
  /** [SOFT-1] `data.licensed_modules` is unset, so a job takes only the software that it names by path. */
  readonly keepsModules?: boolean
  /** [TRUST-1] The value of `data.module_maintainers`, if it is set. */
  readonly moduleMaintainers?: readonly string[]
}

/** The effect of the site's config on a job that is about to be submitted. */
export interface PreflightResponse {
  /** The job's own budget if it sets one, otherwise its default budget, in microcredits. */
  readonly budget: string
  /** [NATIVE-1] The site's queues or allocations keep the job from going straight to the scheduler. */
  readonly needsHomeQueue?: true
  /** For a task's token: the settings of its job, which replace those of this job. */
  readonly parent?: {
    readonly project?: string
    readonly queue?: string
    readonly allocation?: string
  }
  readonly notes: readonly PreflightNote[]
  /** With `accounts.in_place`: set if the home has free resources for all tasks. */
  readonly startsAtHome?: true
}
