// Records of this site's relations with other members: where their credit limits come from, who has
// left or is blocked, and what homes report about the allocations that this site granted.

import type { Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'

/** A site whose jobs do not run here, or one of its users. */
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
  /** The authority `site` has paid for work on its allocations. */
  | {
      readonly verb: 'settle_allocations'
      readonly site: SiteName
      readonly amount: Microcredits
      readonly reference: string
    }
  /** The config decides the site's credit limit again. */
  | { readonly verb: 'credit_default'; readonly site: SiteName }
  | { readonly verb: 'retire'; readonly site: SiteName; readonly forgive: boolean }
  | { readonly verb: 'reinstate'; readonly site: SiteName }
  | ({ readonly verb: 'block' } & Omit<Block, 'sinceEpochMs'>)
  | ({ readonly verb: 'unblock' } & Pick<Block, 'site' | 'user'>)

export interface RelationTables {
  /** key site: the limit that the ledger had when its source was recorded */
  creditSources: { readonly limit: Microcredits; readonly source: 'config' | 'operator' }
  /** key site: `closed` lasts until the site connects again, `retired` until it is reinstated */
  departed: { readonly kind: 'closed' | 'retired'; readonly sinceEpochMs: number }
  /** key site, or user@site */
  blocked: Block
  /** key sid of an allocation that this site granted */
  allocationUsage: AllocationUsage
  /** key project/home/month */
  projectUsage: ProjectUsage & { readonly home: SiteName }
}
