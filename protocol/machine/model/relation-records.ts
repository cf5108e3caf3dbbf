// Defines the records of this site's relations with other members: the source of their credit
// limits, departed and blocked sites, and what homes report about the allocations that this site
// granted.

import type { Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'

/** A site, or one of its users, whose jobs may not run here. */
export interface Block {
  readonly site: SiteName
  readonly user?: string
  readonly reason: string
  readonly sinceEpochMs: number
}

/** The use of one allocation according to its grantee. */
export interface AllocationUsage {
  readonly sid: Sid
  readonly held: Microcredits
  readonly spent: Microcredits
  /** The part of `held` at hosts that have left, which the grantee cannot release. */
  readonly stranded: readonly { readonly host: SiteName; readonly amount: Microcredits }[]
}

/** What the users of one home spent of a project's slices in one month, according to that home. */
export interface ProjectUsage {
  readonly project: string
  readonly month: string
  readonly users: readonly { readonly user: string; readonly spent: Microcredits }[]
}

export interface UsageReport {
  readonly allocations: readonly AllocationUsage[]
  readonly months: readonly ProjectUsage[]
}

export type RelationRequest =
  /** Records that the authority `site` has paid for work on its allocations. */
  | {
      readonly verb: 'settle_allocations'
      readonly site: SiteName
      readonly amount: Microcredits
      readonly reference: string
    }
  /** Resets the site's credit limit to the configured one. */
  | { readonly verb: 'credit_default'; readonly site: SiteName }
  | { readonly verb: 'retire'; readonly site: SiteName; readonly forgive: boolean }
  | { readonly verb: 'reinstate'; readonly site: SiteName }
  | ({ readonly verb: 'block' } & Omit<Block, 'sinceEpochMs'>)
  | ({ readonly verb: 'unblock' } & Pick<Block, 'site' | 'user'>)

export interface RelationTables {
  /** By site: the limit in the ledger when its source was recorded. */
  creditSources: { readonly limit: Microcredits; readonly source: 'config' | 'operator' }
  /** By site. `closed` lasts until the site reconnects, `retired` until it is reinstated. */
  departed: { readonly kind: 'closed' | 'retired'; readonly sinceEpochMs: number }
  /** By site, or by `user@site`. */
  blocked: Block
  /** By the sid of an allocation that this site granted. */
  allocationUsage: AllocationUsage
  /** By `project/home/month`. */
  projectUsage: ProjectUsage & { readonly home: SiteName }
}
