// Defines the credit holds, events and totals that the replay of a log produces (history.ts).

import type { Sid, SiteName } from '../base/ids.ts'
import type { Microcredits } from '../base/units.ts'
import type { CreditNote, GpuTerms } from '../rules/ledger/billing-references.ts'
import type { ContractOffer, Statement, StatementKind, Usage } from '../rules/ledger/statement.ts'
import type { Rates } from '../rules/ledger/tariff.ts'

/** A statement at its index in the log. */
export interface LoggedStatement {
  readonly index: number
  readonly sid: Sid
  readonly statement: Statement
}

/** Identifies a logged statement. `at` is the author's timestamp, in epoch ms. */
export interface StatementRef {
  readonly index: number
  readonly sid: Sid
  readonly kind: StatementKind
  readonly by: SiteName
  readonly at: number
}

/** A usage statement. Its totals are cumulative for the credit hold. */
export interface Claim {
  readonly said: StatementRef
  readonly amount: Microcredits
  readonly final: 0 | 1
  readonly usage: Usage
}

/** The state of a credit hold as of the current entry. */
export interface HoldHistory {
  readonly sid: Sid
  readonly asked: StatementRef
  readonly contract: Sid
  readonly terms: ContractOffer
  /** The contract's tariff; undefined if the replay has not seen it. */
  readonly rates: Rates | undefined
  /** Undefined unless the host has recorded GPU terms that match the tariff. */
  readonly gpu: GpuTerms | undefined
  readonly validUntilEpochMs: number
  readonly home: SiteName
  readonly host: SiteName
  readonly amount: Microcredits
  readonly tasks: number
  /** The allocation that pays; '' if the home's credit at the host is used. */
  readonly grant: Sid | ''
  /** When the host granted the credit hold; undefined until then. */
  readonly heldEpochMs: number | undefined
  /** The last accepted claim and all later ones. */
  readonly claims: readonly Claim[]
  readonly final: Claim | undefined
  /** Total accepted by the home, an agreement or a ruling. */
  readonly accepted: Microcredits
  /** The part that the home itself accepted. */
  readonly acceptedByHome: Microcredits
  /** The usage covered by accepted amounts. */
  readonly billed: Usage
  /** The amount that the host requests; undefined before the final usage. */
  readonly asks: Microcredits | undefined
  readonly disputed: boolean
  /** When the home first accepted or contested the entire final usage, in epoch ms. */
  readonly answeredEpochMs: number | undefined
  /** The arbiter's latest ruling. */
  readonly ruled: { readonly amount: Microcredits; readonly said: StatementRef } | undefined
  readonly state: 'asked' | 'held' | 'done' | 'void' | 'declined'
}

export type HistoryEvent =
  /** A final usage was issued. */
  | { readonly kind: 'claimed'; readonly hold: HoldHistory; readonly claim: Claim }
  /** The home's debt to the host grew, or an allocation paid the amount. */
  | {
      readonly kind: 'accepted'
      readonly said: StatementRef
      readonly hold: HoldHistory
      readonly claim: Claim
      readonly moved: Microcredits
      /** The time that assigns the amount to a period. */
      readonly billedEpochMs: number
      /** The part of the claim's usage that was not covered before. */
      readonly used: Usage
    }
  | { readonly kind: 'ended'; readonly said: StatementRef; readonly hold: HoldHistory }
  | ({ readonly kind: 'settled' } & Settled)
  | {
      readonly kind: 'accused'
      readonly said: StatementRef
      readonly accused: SiteName
      readonly epoch: number
      readonly proof: string
    }

/** An external payment or a forgiven debt, which reduces what the debtor owes. */
export interface Settled {
  readonly said: StatementRef
  readonly creditor: SiteName
  readonly debtor: SiteName
  readonly amount: Microcredits
  readonly how: 'paid' | 'forgiven'
  readonly reference: string
  /** The time that assigns the amount to a period. */
  readonly billedEpochMs: number
  readonly creditNote?: CreditNote
  /** The entry of an earlier payment with the same debtor and reference. */
  readonly repeats?: number
}

/** The totals and open amounts between a creditor and a debtor. */
export interface PairSums {
  readonly creditor: SiteName
  readonly debtor: SiteName
  readonly accepted: Microcredits
  readonly settled: Microcredits
  /** Claimed, but neither accepted nor contested. */
  readonly claimed: Microcredits
  /** Contested and unresolved. */
  readonly disputed: Microcredits
  /** Reserved, but neither claimed nor accepted. */
  readonly held: Microcredits
}

export interface History {
  /** The site that owns the log. */
  readonly log: SiteName
  /** Replays the next statement, and returns the resulting events. */
  take(next: LoggedStatement): readonly HistoryEvent[]
  /** Returns the credit holds that may still change, oldest first. */
  openHolds(): readonly HoldHistory[]
  /** Returns each creditor and debtor pair with a nonzero amount, sorted by name. */
  sums(): readonly PairSums[]
  /** Returns the site that granted an allocation, given its sid or a credit note's prefix of it. */
  authorityOf(grant: string): SiteName | undefined
  /** Returns the federation's id; '' before the first entry. */
  federation(): string
  /** Returns the credit limit that `creditor` last granted `debtor`. */
  limit(creditor: SiteName, debtor: SiteName): Microcredits
  /** Returns the time of the latest statement from `from` to `to`, in epoch ms; 0 if none. */
  newestEpochMs(from: SiteName, to: SiteName): number
}
