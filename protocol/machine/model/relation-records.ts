// Defines the records of this site's relations with other members: the source of their credit
// limits, departed and blocked sites, and what homes report about the allocations that this site
// granted.

import type { Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Decision } from '../../rules/ledger/tables.ts'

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

/** A member that joined after this site. */
export interface Arrival {
  /** An `unapproved` site gets no credit and no work. An `excluded` one gets no connection either. */
  readonly state: 'new' | 'unapproved' | 'excluded'
  readonly sinceEpochMs: number
}

export type OpenBallot = Omit<Decision, 'index'>

/** A change to the federation's policy. Omitted fields stay as they are. */
export interface PolicyChange {
  readonly governors?: readonly SiteName[] | undefined
  readonly threshold?: number | undefined
  readonly witnesses?: readonly SiteName[] | undefined
  readonly quorum?: number | undefined
  readonly authorities?: readonly SiteName[] | undefined
  readonly expel?: SiteName | undefined
  readonly readmit?: SiteName | undefined
}

export type RelationRequest =
  | { readonly verb: 'propose'; readonly change: PolicyChange; readonly recover: boolean }
  /** `motion` is a prefix of its id. */
  | { readonly verb: 'vote'; readonly motion: string }
  | { readonly verb: 'approve'; readonly site: SiteName }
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
  /** By site. */
  arrivals: Arrival
  /** By motion id. */
  ballots: OpenBallot
  /** By site: when it was expelled, until its account is closed. */
  closing: number
  /** Volatile. By site: since when it presents a decision that competes with an adopted one. */
  dissenters: number
  /** Volatile. Key 'own': this site is new, and awaits the decisions of its sponsor. */
  joining: { readonly sponsor: SiteName; readonly untilEpochMs: number }
  /** By the sid of an allocation that this site granted. */
  allocationUsage: AllocationUsage
  /** By `project/home/month`. */
  projectUsage: ProjectUsage & { readonly home: SiteName }
}
