// Response types of the local API for a site's users and their keys.

import { isoTime } from '../base/months.ts'
import type { NoticeConstraints } from '../rules/jobs/constraints.ts'
import type { accountResponse, allowanceRow } from './schemas/account.ts'
import type { allocationChange, allocationsPage, datedAllocation } from './schemas/allocations.ts'
import type { Described } from './schemas/schema.ts'
import type { TokenRow } from './tokens.ts'

/** The result of removing a user. */
export interface ForgetResponse {
  readonly detail: string
  /** The newest 100 of the user's open jobs, before any were cancelled. */
  readonly openJobs: readonly {
    readonly job: string
    readonly number?: number
    readonly name: string
    readonly state: string
    readonly project?: string
  }[]
  readonly openJobsTotal: number
  readonly cancelled: boolean
}

/** A user's default notification settings. */
export interface NoticesResponse extends NoticeConstraints {
  /** Whether the site sends job notifications at all. */
  readonly isSent: boolean
  /** Domains to which the site sends mail. The default address is the user name at the first. */
  readonly domains: readonly string[]
}

export type KeyRow = AccountResponse['keys'][number]

export interface UserRow {
  readonly user: string
  /** The user's uid on the site's machine. Absent if no key was proven by a local login. */
  readonly account?: number
  readonly keys: readonly KeyRow[]
}

/** A user who has a key, an open job or an allowance of their own. */
export interface UserSummary {
  readonly user: string
  /** Valid keys, excluding tokens. */
  readonly keys: number
  readonly tokens: number
  readonly openJobs: number
  /** The personal allowance. Absent if spending is not limited. */
  readonly allowance?: AllowanceRow
}

export interface UsersResponse {
  /** By name; at most 10,000. */
  readonly users: readonly UserSummary[]
  readonly total: number
}

export interface UserDetails extends AccountResponse {
  readonly tokens: readonly TokenRow[]
}

export interface NonceResponse {
  readonly site: string
  readonly nonce: string
  /** The directory in which the user must create a file named after the nonce. */
  readonly directory: string
}

export type AllowanceRow = Described<typeof allowanceRow>

/** Returns whether users are warned about an allowance: it is nearly exhausted, or not active. */
export function needsAttention({ nearlySpent, term }: AllowanceRow): boolean {
  return nearlySpent !== undefined || (term !== undefined && term.state !== 'active')
}

/** Returns the last day of the term, or of the current period in UTC. */
export function lastDay({ term, untilEpochMs }: AllowanceRow): string {
  return term?.end ?? isoTime(untilEpochMs - 1).slice(0, 10)
}

export type DatedAllocation = Described<typeof datedAllocation>
export type AllocationsPage = Described<typeof allocationsPage>
export type AllocationChange = Described<typeof allocationChange>
export type AllocationName = Pick<DatedAllocation, 'payer' | 'name'>
export type AllocationRequest = Pick<
  DatedAllocation,
  'payer' | 'name' | 'amount' | 'start' | 'end'
> &
  Partial<Pick<DatedAllocation, 'members' | 'perUserLimit' | 'onExhaustion' | 'overdraft'>> & {
    readonly add?: number
    readonly reason?: string
  }

export interface ProjectRow {
  readonly project: string
  /** The project's allowance. Absent if the project has no limit. */
  readonly allowance?: AllowanceRow
  /** The configured members: user names, groups as `%name` or `claim:name`, and `user@site`. */
  readonly members?: readonly string[]
  /** The limit per member and period, in microcredits. */
  readonly each?: string
  /** Spending by user. '' and '*' stand for users who are no longer known. */
  readonly people: readonly { readonly user: string; readonly spent: string }[]
}

export type AccountResponse = Described<typeof accountResponse>
