// The fields of each kind of statement, with their meaning. Their names are signed
// (docs/LEDGER.md). The shapes that check the bytes are in statement.ts.

import type { Hash, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'

/** The addressee of public statements. */
export const everybody = '*'
export type Addressee = SiteName | typeof everybody

/** A site's public keys, 64 hexadecimal digits each. A key has one purpose. */
export interface SiteKeys {
  readonly log: string
  readonly statement: string
  readonly witness: string
  readonly network: string
}

/**
 * The last numbers of both sequences with another site, as far as the author knew when it began the
 * epoch. They are never more than in that site's own `close`.
 */
export interface EpochClose {
  readonly site: SiteName
  readonly issued: number
  readonly received: number
}

/** The last number in one sequence that the old key may have signed. */
export interface LastNumber {
  readonly site: SiteName
  readonly n: number
}

/** Names a federation and its founder's root key; entry 0 of every log, signed by that root. */
export interface FederationFields {
  readonly name: string
  readonly founder: SiteName
  readonly root: string
  /** 32 random hexadecimal digits, so that two federations of one name differ. */
  readonly nonce: string
}

/**
 * Begins an epoch of the author's log. Signed with its root key, number 1 of its public sequence.
 */
export interface GenesisFields {
  readonly root: string
  readonly keys: SiteKeys
  /** The genesis of the epoch before; '' in the first. */
  readonly previous: Sid | ''
  readonly closes: readonly EpochClose[]
}

/**
 * New keys within an epoch, signed with the root key. In each sequence the old statement key is
 * valid up to the number in `last` (0 where none is named); in the public one, before this
 * statement.
 */
export interface KeyFields {
  readonly statement: string
  readonly witness: string
  readonly last: readonly LastNumber[]
}

/** Admits a site with the root key and the genesis named here. The author is its sponsor. */
export interface AdmitPolicy {
  readonly about: 'admit'
  readonly admit: SiteName
  readonly root: string
  readonly genesis: Sid
}

/** The terms of the whole federation. Only the founder issues them, in rising versions. */
export interface FederationPolicy {
  readonly about: 'federation'
  readonly version: number
  /** The sites whose cosignatures count, and how many are enough: more than two thirds. */
  readonly witnesses: readonly SiteName[]
  readonly quorum: number
  /** The sites that may grant allocations. */
  readonly authorities: readonly SiteName[]
}

export type PolicyFields = AdmitPolicy | FederationPolicy

/** Prices before normalisation, and the largest factor a contract may apply to them. */
export interface TariffFields {
  /** For each task started. */
  readonly task: Microcredits
  readonly core_hour: Microcredits
  readonly gib_hour: Microcredits
  readonly speed_permille: number
  readonly factor_permille_max: number
  readonly rounding: 'down'
}

/** Heads of other logs that the author has checked, as a proof that they existed by then. */
export interface HeadsFields {
  readonly heads: readonly { readonly origin: string; readonly size: number; readonly root: Hash }[]
}

/** The root over a day's salted records of local tasks. Each can be shown later by itself. */
export interface DigestFields {
  /** Days since the beginning of 1970, UTC. */
  readonly day: number
  readonly count: number
  readonly root: Hash
}

/** The state of the ledger after the first `size` entries of the author's log. */
export interface SnapshotFields {
  readonly size: number
  /** Hash of the canonical state (`ledgerState`). */
  readonly state: Hash
}

/** The author has seen a proof that a site lied in one of its epochs. */
export interface EvidenceFields {
  readonly accused: SiteName
  readonly epoch: number
  readonly proof: EvidenceKind
  /** Hash of the evidence document. */
  readonly doc: Hash
}

export const evidenceKinds = [
  'fork_head',
  'fork_leaf',
  'double_number',
  'malformed',
  'overcharge',
  'fell',
] as const
export type EvidenceKind = (typeof evidenceKinds)[number]

/** An allocation: the grantee may spend this amount with holds that name it. */
export interface GrantFields {
  readonly grantee: SiteName
  readonly name: string
  readonly amount: Microcredits
  /** Epoch ms. From these an auditor sees which holds were asked in time. */
  readonly starts: number
  readonly until: number
}

/** The most that the addressee may owe the author, from now on. */
export interface CreditFields {
  readonly limit: Microcredits
}

/** The terms of a contract, by the home. */
export interface ContractOffer {
  readonly side: 'offer'
  /** Salted commitment to the job. */
  readonly job: Hash
  readonly auction: string
  /** SHA-256 of the host's bid, the whole note. */
  readonly bid: Hash
  /** The host's tariff that the charges follow. */
  readonly tariff: Sid
  readonly factor_permille: number
  readonly cores: number
  readonly memory_mib: number
  readonly walltime_s: number
  readonly lease_s: number
  /** How long the home may take to answer a final usage, before the clause below is due. */
  readonly accept_s: number
  readonly tasks_max: number
  /** The time between two claims while tasks run. */
  readonly interim_s: number
  /** How much of a hold may be claimed and not accepted before the host stops. */
  readonly exposure_permille: number
  /** How much of a hold counts as accepted at most when the home stays silent; 0: nothing. */
  readonly auto_permille: number
  /** The site that decides a dispute; '' for none. */
  readonly arbiter: SiteName | ''
}

/** The host agrees to the terms. */
export interface ContractAgree {
  readonly side: 'agree'
  readonly contract: Sid
}

/** The home reserves credit for one tranche of tasks under a contract. */
export interface HoldFields {
  readonly contract: Sid
  readonly amount: Microcredits
  readonly tasks: number
  readonly valid_until: number
  /** Salted commitment to the tranche's document. */
  readonly doc: Hash
  /** The allocation that pays; '' for the home's own credit at the host. */
  readonly grant: Sid | ''
}

/** The host takes a hold: from now on it uses the home's credit. */
export interface HeldFields {
  readonly hold: Sid
}

/** The host refuses a hold: it reserves nothing any more. */
export interface DeclinedFields {
  readonly hold: Sid
  readonly reason: string
}

/** What was used, and the price of it by the tariff. */
export interface Usage {
  readonly tasks: number
  readonly core_s: number
  readonly gib_s: number
}

/** The host's claim. All sums are cumulative for the hold, and none follows a final one. */
export interface UsageFields extends Usage {
  readonly hold: Sid
  readonly amount: Microcredits
  readonly final: 0 | 1
  /** Salted commitment to the meter's record. */
  readonly meter: Hash
}

/**
 * The home accepts a claim, cumulatively: this moves money. Final when it accepts a final usage in
 * full.
 */
export interface AcceptFields {
  readonly hold: Sid
  readonly usage: Sid
  readonly amount: Microcredits
  readonly final: 0 | 1
}

/** The host gives up a hold for which it has claimed nothing. */
export interface VoidFields {
  readonly hold: Sid
  readonly reason: string
}

/** The home contests a part of a final usage, and accepts the rest. */
export interface DisputeFields {
  readonly hold: Sid
  readonly usage: Sid
  readonly contested: Microcredits
  readonly reason: string
  /** Salted commitment to a document that supports it; '' for none. */
  readonly doc: Hash | ''
}

/** Either site proposes to end a hold at this amount. */
export interface ResolveOffer {
  readonly side: 'offer'
  readonly hold: Sid
  readonly amount: Microcredits
}

/** The other site agrees to a proposal. */
export interface ResolveAgree {
  readonly side: 'agree'
  readonly resolve: Sid
}

/** The host asks for no more than this. */
export interface ResolveForgive {
  readonly side: 'forgive'
  readonly hold: Sid
  readonly amount: Microcredits
}

/** The ruling (`ruling.ts`) of the arbiter that the contract names. */
export interface ResolveRuling {
  readonly side: 'ruling'
  readonly hold: Sid
  readonly amount: Microcredits
  readonly note: string
}

/** The host calls for the contract's clause. The home's node accepts if it is due. */
export interface ResolveClause {
  readonly side: 'clause'
  readonly hold: Sid
  readonly usage: Sid
  readonly amount: Microcredits
  /** Hash of a proof of the times; '' when there is only the author's statement. */
  readonly proof: Hash | ''
}

export type ResolveFields =
  | ResolveOffer
  | ResolveAgree
  | ResolveForgive
  | ResolveRuling
  | ResolveClause

/** States that `amount` was paid outside, or balanced. `payer` is the author or the addressee. */
export interface SettleOffer {
  readonly side: 'offer'
  readonly amount: Microcredits
  readonly payer: 'author' | 'addressee'
  /** The reference of that payment, as in the bank's or the invoice's text. */
  readonly reference: string
}

export interface SettleAgree {
  readonly side: 'agree'
  readonly settle: Sid
}

/** A creditor gives up a part of what it is owed. */
export interface SettleForgive {
  readonly side: 'forgive'
  readonly amount: Microcredits
  readonly reference: string
}

export type SettleFields = SettleOffer | SettleAgree | SettleForgive

/** The newest numbers of both sequences of a pair, and the hash of their common state. */
export interface ReconcileOffer {
  readonly side: 'offer'
  /** The author's statements before this one, and those of the addressee that it has. */
  readonly issued: number
  readonly received: number
  /** Hash of the canonical state of the pair (`pairState`). */
  readonly state: Hash
}

export interface ReconcileAgree {
  readonly side: 'agree'
  readonly reconcile: Sid
}

/**
 * The author takes no more statements of the addressee from before `epoch`. A site that has begun a
 * new epoch itself may open its own sequence with a `close`.
 */
export interface ReconcileClose {
  readonly side: 'close'
  readonly epoch: number
  /** The epoch that ends, and its last statement that the author has; 0 and '' for none. */
  readonly ends: number
  readonly received: number
  readonly last: Sid | ''
  /** The author's own last statement before this one, in any epoch. */
  readonly issued: number
  readonly own: Sid | ''
}

export type ReconcileFields = ReconcileOffer | ReconcileAgree | ReconcileClose
