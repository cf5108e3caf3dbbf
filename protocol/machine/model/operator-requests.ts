// Requests of an operator about holds, payments and other sites, and the answer to them.

import type { Hash, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { RelationRequest } from './relation-records.ts'

/** `hold` is the beginning of the hold's sid; a tranche's id is one. */
export type OperatorRequest =
  | RelationRequest
  /** Without an amount: the whole claim. */
  | { readonly verb: 'accept'; readonly hold: string; readonly amount?: Microcredits }
  | {
      readonly verb: 'dispute'
      readonly hold: string
      readonly contested: Microcredits
      readonly reason: string
      readonly doc: Hash | ''
    }
  | { readonly verb: 'offer'; readonly hold: string; readonly amount: Microcredits }
  /** Agrees to the other side's last proposal. An amount must be the same as proposed. */
  | { readonly verb: 'agree'; readonly hold: string; readonly amount?: Microcredits }
  | { readonly verb: 'clause'; readonly hold: string }
  | { readonly verb: 'ruling'; readonly hold: string; readonly note: string }
  /** The host asks for that much less than it has claimed. */
  | { readonly verb: 'forgive_claim'; readonly hold: string; readonly amount: Microcredits }
  | {
      readonly verb: 'forgive_balance'
      readonly site: SiteName
      readonly amount: Microcredits
      readonly reference: string
    }
  /** A ruling as the arbiter of a contract between two other sites; `hold` is the whole sid. */
  | { readonly verb: 'rule'; readonly hold: Sid; readonly amount: Microcredits }
  | {
      readonly verb: 'settle'
      readonly site: SiteName
      readonly amount: Microcredits
      readonly payer: 'us' | 'them'
      readonly reference: string
    }
  | { readonly verb: 'settle_agree'; readonly settle: string }
  | { readonly verb: 'close'; readonly site: SiteName; readonly forgive: boolean }
  /** `job` is a prefix of its id. Without an amount: all that has not been refunded yet. */
  | { readonly verb: 'refund'; readonly job: string; readonly amount?: Microcredits }
  | {
      readonly verb: 'topup'
      readonly payer: 'user' | 'project'
      readonly name: string
      readonly amount: Microcredits
    }

/** The result of a request, for people. */
export interface OperatorResponse {
  readonly sids: readonly Sid[]
  readonly detail: string
  /** A signed text that the operator has to pass on; '' when there is none. */
  readonly note: string
  /** What is still open, with reasons. */
  readonly left: readonly string[]
  /** The microcredits of a refund or a top-up, as a decimal string. */
  readonly amount?: string
}
