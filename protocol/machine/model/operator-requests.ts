// Defines an operator's requests about credit holds, payments and other sites, and their responses.

import type { Hash, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Charge } from '../../rules/ledger/charge.ts'
import type { RelationRequest } from './relation-records.ts'

/** The charge of an ended hold, which the daemon has read from the log. */
export interface FoundCharge extends Charge {
  /** The `creditMark` before the log was read. */
  readonly mark: bigint
}

/** `hold` is a prefix of the hold's sid, such as a tranche id. */
export type OperatorRequest =
  | RelationRequest
  /** Without an amount, accepts the entire claim. */
  | { readonly verb: 'accept'; readonly hold: string; readonly amount?: Microcredits }
  | {
      readonly verb: 'dispute'
      readonly hold: string
      readonly contested: Microcredits
      readonly reason: string
      readonly doc: Hash | ''
      /** Makes it a request for a credit note. */
      readonly charge?: FoundCharge
    }
  | { readonly verb: 'offer'; readonly hold: string; readonly amount: Microcredits }
  /** Agrees to the other site's latest proposal. An amount, if given, must match the proposal. */
  | { readonly verb: 'agree'; readonly hold: string; readonly amount?: Microcredits }
  | { readonly verb: 'clause'; readonly hold: string }
  | { readonly verb: 'ruling'; readonly hold: string; readonly note: string }
  /** The host reduces its claim by this amount, or with `charge` issues a credit note. */
  | {
      readonly verb: 'forgive_claim'
      readonly hold: string
      readonly amount: Microcredits
      readonly reference?: string
      readonly charge?: FoundCharge
    }
  /** The host declines a request for a credit note. */
  | { readonly verb: 'decline'; readonly hold: string; readonly reason: string }
  | {
      readonly verb: 'forgive_balance'
      readonly site: SiteName
      readonly amount: Microcredits
      readonly reference: string
    }
  /** Rules as the arbiter of a contract between two other sites. `hold` is the full sid. */
  | { readonly verb: 'rule'; readonly hold: Sid; readonly amount: Microcredits }
  | {
      readonly verb: 'settle'
      readonly site: SiteName
      readonly amount: Microcredits
      readonly payer: 'us' | 'them'
      readonly reference: string
    }
  | { readonly verb: 'erase_guest'; readonly guest: string; readonly pseudonym: string }
  | { readonly verb: 'settle_agree'; readonly settle: string }
  | { readonly verb: 'close'; readonly site: SiteName; readonly forgive: boolean }
  /** `job` is a prefix of the job id. Without an amount, refunds everything not yet refunded. */
  | { readonly verb: 'refund'; readonly job: string; readonly amount?: Microcredits }
  | {
      readonly verb: 'topup'
      readonly payer: 'user' | 'project'
      readonly name: string
      readonly amount: Microcredits
    }

/** The result of a request, as shown to the operator. */
export interface OperatorResponse {
  readonly sids: readonly Sid[]
  readonly detail: string
  /** A signed text that the operator must forward; '' if there is none. */
  readonly note: string
  /** Items that remain open, with reasons. */
  readonly left: readonly string[]
  /** The microcredits of a refund or a top-up, as a decimal string. */
  readonly amount?: string
}
