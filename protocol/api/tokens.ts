// Response types of the local API for remote logins and tokens.

import type { SiteAddress, TokenScope } from '../rules/jobs/users/token.ts'

/** A valid key of a user. */
export interface KeyInfo {
  readonly user: string
  readonly site: string
  readonly key: string
  /** The name of the key's machine. */
  readonly about: string
  /** Absent if the key does not expire. */
  readonly untilEpochMs?: number
  readonly isAdmin: boolean
  /** The key that added this login. */
  readonly addedBy?: string
}

/** Amounts are decimal strings of microcredits. */
export interface TokenRow {
  readonly name: string
  readonly user: string
  /** The token's public key. */
  readonly key: string
  readonly scope: TokenScope
  readonly budget: string
  readonly spent: string
  /** The amount reserved for placed tasks. */
  readonly held: string
  readonly left: string
  readonly openJobs: number
  readonly sinceEpochMs: number
  readonly untilEpochMs: number
}

/** [TOKEN-5] The maximum lifetime of a token that a browser creates. */
export const browserTokenSecondsMax = 30 * 86_400

/** A user's tokens, and what the web console needs to create one. */
export interface TokensResponse {
  readonly tokens: readonly TokenRow[]
  readonly address: SiteAddress
  /** The value of `api.remote`. */
  readonly acceptsRemote: boolean
}

/** The response to each action of a key request. */
export interface KeyResponses {
  readonly address: SiteAddress & { readonly acceptsRemote: boolean }
  readonly self: KeyInfo
  readonly add_login: KeyInfo
  readonly logout: { readonly detail: string }
  readonly vouch: { readonly detail: string }
  readonly add_token: TokenRow
  readonly renew_token: TokenRow
  readonly alter_token: TokenRow
  readonly remove_token: { readonly detail: string; readonly openJobs: number }
  readonly list_tokens: readonly TokenRow[]
}
