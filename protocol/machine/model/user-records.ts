// Defines the records of a site's users: key ownership, the admin log, projects and spending.

import type { JobId } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { DatedAllowance, Period } from '../../rules/jobs/users/allowance.ts'
import type { GrantSpending } from '../../rules/jobs/users/grants.ts'
import type { Term } from '../../rules/jobs/users/term.ts'
import type { TokenScope } from '../../rules/jobs/users/token.ts'

/** A user key, or an SSH key that may vouch for further user keys. */
export interface KnownKey {
  readonly user: string
  /** The uid of the local account that proved the key; -1 if none. */
  readonly account: number
  /** The login that proved it, if that differs from `user`, as `ada@uni.example` does. */
  readonly login?: string
  /**
   * What vouched for the key. ssh: an SSH key; bound: the administrator; browser, remote (from
   * `gridnode login`) and token: a key of the user, or the administrator.
   */
  readonly how: 'login' | 'ssh' | 'bound' | 'browser' | 'remote' | 'token'
  /** The label given by the user or the administrator. */
  readonly about: string
  readonly sinceEpochMs: number
  /**
   * removed: the key is revoked, and its jobs still belong to the user. forgotten: the user was
   * removed, and only operators control the key's jobs [NAME-5].
   *
   * A token is never `good` [TOKEN-4], so use `isActive`.
   */
  readonly state: 'good' | 'removed' | 'forgotten'
  /** The public key line of an SSH key; absent for a user key. */
  readonly ssh?: string
  /** For a browser, a remote login or a token: when the key expires. */
  readonly untilEpochMs?: number
  /** For a browser or a remote login: set if it has the administrator's privileges. */
  readonly admin?: 1
  /**
   * For a browser: set if it may view the accounts. It never acts as the user who authorized it.
   */
  readonly auditor?: 1
  /** For a browser: set if it came from sign-on. It is valid only while the config admits it. */
  readonly signedOn?: 1
  readonly token?: KnownToken
  /** For a remote login: the key that added it. The new key vouches for that one [LOGIN-4]. */
  readonly addedBy?: string
  /** [LOGIN-4] Notes between this key and older keys of the user. */
  readonly vouches?: readonly StoredVouch[]
}

export interface StoredVouch {
  readonly from: string
  readonly to: string
  readonly untilEpochMs: number
  readonly note: string
}

/** The limits and the state of an API token [TOKEN-2] [TOKEN-3]. */
export interface KnownToken {
  readonly name: string
  readonly scope: TokenScope
  /** Limit on what the token's jobs have spent and reserved. */
  readonly budget: Microcredits
  /** The job whose tasks use the token. All tokens of a job share the budget [CHILD-2]. */
  readonly parent?: JobId
  /** [TOKEN-6] For a renewed token: the key with which it was first created. */
  readonly origin?: string
  /** Set until the token is revoked or expires. */
  readonly active?: 1
  readonly revokedEpochMs?: number
  /** The cost of the token's jobs whose records were purged. */
  readonly purged?: Microcredits
}

export type NewToken = Pick<KnownToken, 'name' | 'scope' | 'budget' | 'parent'> &
  Pick<KnownKey, 'user' | 'vouches'> & {
    readonly untilEpochMs: number
    readonly about?: string
    /** [TOKEN-6] The latest key of the token that this one renews. */
    readonly replaces?: string
  }

export interface TokenUse {
  readonly spent: bigint
  /** The amount reserved for placed tasks. */
  readonly held: bigint
  readonly openJobs: number
  /** The number of jobs on record, including finished ones. */
  readonly jobs: number
}

/** An admin log entry. `what` describes the action in command-line syntax. */
export interface AdminAction {
  readonly epochMs: number
  readonly who: string
  readonly what: string
  /** Index of the ledger entry that records the action, if any. */
  readonly entry?: number
  readonly byToken?: true
}

export interface CachedProject {
  /** The project's users at this site. */
  readonly people: readonly string[]
  /** The per-user limit for a period; absent if unlimited. */
  readonly each?: { readonly amount: Microcredits; readonly period: Period }
  /** The project's total allowance per period; absent if not reported. */
  readonly most?: Microcredits
  /** Set if its allowance is exhausted, so that its jobs have the lowest priority. */
  readonly isSlow?: true
  readonly term?: Term
}

export interface PayerName {
  readonly payer: 'user' | 'project'
  readonly name: string
}

/** [ALLOW-12] A dated allowance that was set by a command or the API. */
export interface StoredAllowance extends PayerName {
  readonly allowance: DatedAllowance
  /** Replaces `allowance` when it starts, or when that has ended. */
  readonly renewal?: DatedAllowance
  readonly members: readonly string[]
  readonly each?: Microcredits
  /** The record follows a section of the configuration, which overrides it [ALLOW-14]. */
  readonly isCopy?: true
}

export interface TermSpending extends GrantSpending {
  /** The time of the payer's first charge or top-up in the term. */
  readonly sinceEpochMs: number
  readonly toppedUp?: Microcredits
}

/** [ALLOW-15] The groups that the sign-on provider reported at a user's last sign-in. */
export interface ClaimedGroups {
  /** The issuer and the name of the claim. */
  readonly source: string
  readonly groups: readonly string[]
  readonly epochMs: number
}

export interface UsersTables {
  /** By user key in hex, or by the hash of an SSH key's line. */
  keys: KnownKey
  /** The admin log, by 15-digit timestamp and sequence number. */
  acts: AdminAction
  /**
   * By a user's key in `spending` without the month: the last month of the period, and the
   * allowance that the user was notified is nearly spent.
   */
  allowancesTold: string
  /** By project: the latest response from its authority. */
  projects: CachedProject
  /** By `project/NAME` in lower case, or by `user/NAME`. */
  allowances: StoredAllowance
  /** By the key in `allowances`, followed by `/USER` for a member's part. */
  termSpending: TermSpending
  /** By user. */
  claimedGroups: ClaimedGroups
  /**
   * Volatile. By `payer/month`: the amount spent. By `payer/held`: the amount currently reserved.
   */
  spending: Microcredits
  /** Volatile. By the token's first key, or by the job whose tokens share a budget. */
  tokenUse: TokenUse
}
