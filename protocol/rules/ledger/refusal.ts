// Reasons for which the ledger rejects a statement, in order of precedence, each with the details
// needed to fix it. Rule numbers refer to docs/internals/ledger.md.

import { unreachable } from '../../base/assert.ts'
import type { Sid } from '../../base/ids.ts'
import { formatCredits, type Microcredits } from '../../base/units.ts'
import type { StatementRefusal } from './statement.ts'

export type LedgerRefusal =
  /** Rule 1: not canonical, too long, invalid fields, or a kind unknown to this version. */
  | StatementRefusal
  /** The statement is not between these two sites, or its kind is not sent this way. */
  | { readonly reason: 'misdirected'; readonly detail: string }
  /** Rule 3. */
  | { readonly reason: 'wrong_federation'; readonly expected: string; readonly found: string }
  /** The genesis or admission of the author or addressee is not in this log. */
  | { readonly reason: 'not_member'; readonly site: string }
  | { readonly reason: 'wrong_epoch'; readonly expected: number; readonly found: number }
  /** A genesis or key statement contains an invalid key. */
  | { readonly reason: 'bad_key'; readonly detail: string }
  /** Rule 2. */
  | { readonly reason: 'bad_signature'; readonly signer: string; readonly expected: string }
  /** Rule 4: `expected` is the number to send next. */
  | { readonly reason: 'gap'; readonly expected: number; readonly found: number }
  /** Rule 4: two different statements have the same number. */
  | { readonly reason: 'fork'; readonly n: number; readonly known: Sid; readonly found: Sid }
  | { readonly reason: 'wrong_prev'; readonly expected: string; readonly found: string }
  /** The author's timestamp decreased within a sequence. */
  | { readonly reason: 'time_fell'; readonly before: number; readonly found: number }
  /** Rule 5. */
  | { readonly reason: 'unknown_reference'; readonly to: string; readonly sid: string }
  /** Rule 6: not allowed in the current state of the hold, contract or membership. */
  | { readonly reason: 'wrong_state'; readonly detail: string }
  /** Rule 7: a cumulative value decreased. */
  | {
      readonly reason: 'fell'
      readonly field: string
      readonly before: string
      readonly found: string
    }
  /** An amount or count exceeds the limit of the hold or contract, or would overflow a sum. */
  | {
      readonly reason: 'too_much'
      readonly field: string
      readonly max: string
      readonly found: string
    }
  /** Rule 8: the credit limit would be exceeded. */
  | {
      readonly reason: 'over_limit'
      readonly limit: Microcredits
      readonly exposure: Microcredits
      readonly amount: Microcredits
    }
  /** Rule 8: the site's credit is frozen because of a proof of misbehavior. */
  | { readonly reason: 'frozen'; readonly site: string }
  /** Rule 11: the allocation would be exceeded. */
  | {
      readonly reason: 'over_grant'
      readonly free: Microcredits
      readonly amount: Microcredits
    }
  /** Rule 9: the claim does not match the tariff. */
  | {
      readonly reason: 'wrong_amount'
      readonly expected: Microcredits
      readonly found: Microcredits
    }

/** Formats a refusal as one sentence, with the expected and actual values. */
export function describeLedgerRefusal(refusal: LedgerRefusal): string {
  switch (refusal.reason) {
    case 'malformed':
      return `malformed statement: ${refusal.detail}`
    case 'unknown_kind':
      return `unknown statement kind ${refusal.kind}`
    case 'misdirected':
      return `misdirected: ${refusal.detail}`
    case 'wrong_federation':
      return `wrong federation ${brief(refusal.found)}, expected ${brief(refusal.expected)}`
    case 'not_member':
      return `${refusal.site} is not a member according to this log`
    case 'wrong_epoch':
      return `wrong epoch ${refusal.found}, expected epoch ${refusal.expected}`
    case 'bad_key':
      return `invalid key: ${refusal.detail}`
    case 'bad_signature':
      return refusal.signer === refusal.expected
        ? `invalid signature of ${refusal.signer}`
        : `invalid signature: signed by ${refusal.signer}, expected ${refusal.expected}`
    case 'gap':
      return `sequence gap: got number ${refusal.found}, expected number ${refusal.expected}`
    case 'fork':
      return (
        `conflicting statement number ${refusal.n}: logged ${brief(refusal.known)}, received ` +
        `${brief(refusal.found)}`
      )
    case 'wrong_prev':
      return `wrong predecessor ${brief(refusal.found)}, expected ${brief(refusal.expected)}`
    case 'time_fell':
      return (
        `timestamp ${refusal.found} is earlier than the previous timestamp ${refusal.before} ` +
        '(epoch ms)'
      )
    case 'unknown_reference':
      return `refers to an unknown ${refusal.to}: ${brief(refusal.sid)}`
    case 'wrong_state':
      return refusal.detail
    case 'fell':
      return `${refusal.field} decreased from ${refusal.before} to ${refusal.found}`
    case 'too_much':
      return `${refusal.field} is ${refusal.found}, which exceeds the limit of ${refusal.max}`
    case 'over_limit':
      return (
        `${formatCredits(refusal.amount)} in addition to the ` +
        `${formatCredits(refusal.exposure)} in use would exceed the credit limit of ` +
        `${formatCredits(refusal.limit)}`
      )
    case 'frozen':
      return `credit for ${refusal.site} is frozen because of proven misbehavior`
    case 'over_grant':
      return (
        `${formatCredits(refusal.amount)} requested from an allocation that has ` +
        `${formatCredits(refusal.free)} left`
      )
    case 'wrong_amount':
      return (
        `claims ${formatCredits(refusal.found)}, but the price under the tariff is ` +
        formatCredits(refusal.expected)
      )
    default:
      return unreachable(refusal)
  }
}

function brief(sid: string): string {
  return sid.slice(0, 16) || 'nothing'
}
