// Documents the fields of each kind of statement. Field names are part of the signed bytes
// (docs/internals/ledger.md). The schemas that validate them are in statement.ts.

import type { Hash, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'

/** The addressee of public statements. */
export const everybody = '*'
export type Addressee = SiteName | typeof everybody

/** A site's public keys, 64 hexadecimal digits each. Each key has a single purpose. */
export interface SiteKeys {
  readonly log: string
  readonly statement: string
  readonly witness: string
  readonly network: string
}

/**
 * The last numbers of both sequences with another site, as known to the author when it started the
 * epoch. They never exceed those in that site's own `close`.
 */
export interface EpochClose {
  readonly site: SiteName
  readonly issued: number
  readonly received: number
}

/** The last number in one sequence for which the old key is valid. */
export interface LastNumber {
  readonly site: SiteName
  readonly n: number
}

/** Identifies a federation and its founder's root key, which signs it. Entry 0 of every log. */
export interface FederationFields {
  readonly name: string
  readonly founder: SiteName
  readonly root: string
  /** 32 random hexadecimal digits, which distinguish federations with the same name. */
  readonly nonce: string
}

/**
 * Starts an epoch of the author's log. Signed with its root key; number 1 of its public sequence.
 */
export interface GenesisFields {
  readonly root: string
  readonly keys: SiteKeys
  /** The genesis of the previous epoch; '' in the first epoch. */
  readonly previous: Sid | ''
  readonly closes: readonly EpochClose[]
}

/**
 * Replaces keys within an epoch. Signed with the root key. In each sequence, the old statement key
 * is valid up to the number in `last` (0 if not listed); in the public sequence, up to this
 * statement.
 */
export interface KeyFields {
  readonly statement: string
  readonly witness: string
  readonly last: readonly LastNumber[]
}

/** Admits a site with the given root key and genesis. The author is its sponsor. */
export interface AdmitPolicy {
  readonly about: 'admit'
  readonly admit: SiteName
  readonly root: string
  readonly genesis: Sid
}

/** The federation-wide policy. Only the founder issues it, with increasing versions. */
export interface FederationPolicy {
  readonly about: 'federation'
  readonly version: number
  /** The witnesses, and the number of cosignatures required, which must exceed two thirds. */
  readonly witnesses: readonly SiteName[]
  readonly quorum: number
  /** The sites that may grant allocations. */
  readonly authorities: readonly SiteName[]
}

export type PolicyFields = AdmitPolicy | FederationPolicy

/** Prices before normalization, and the largest factor that a contract may apply to them. */
export interface TariffFields {
  /** Price per started task. */
  readonly task: Microcredits
  readonly core_hour: Microcredits
  readonly gib_hour: Microcredits
  readonly speed_permille: number
  readonly factor_permille_max: number
  readonly rounding: 'down'
}

/** Heads of other logs that the author has verified, as evidence that they existed at that time. */
export interface HeadsFields {
  readonly heads: readonly { readonly origin: string; readonly size: number; readonly root: Hash }[]
}

/**
 * The Merkle root of a day's salted records of local tasks, each of which can be disclosed alone.
 */
export interface DigestFields {
  /** Days since 1970, in UTC. */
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

/** The author has seen a proof that a site misbehaved in one of its epochs. */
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

/** An allocation: the grantee may spend this amount through credit holds that refer to it. */
export interface GrantFields {
  readonly grantee: SiteName
  readonly name: string
  readonly amount: Microcredits
  /** Validity period in milliseconds since 1970. An auditor checks holds against it. */
  readonly starts: number
  readonly until: number
}

/** Sets the credit limit: the maximum that the addressee may owe the author from now on. */
export interface CreditFields {
  readonly limit: Microcredits
}

/** The contract terms that the home offers. */
export interface ContractOffer {
  readonly side: 'offer'
  /** Salted commitment to the job. */
  readonly job: Hash
  readonly auction: string
  /** SHA-256 of the host's bid, over the entire note. */
  readonly bid: Hash
  /** The host's tariff, which determines the charges. */
  readonly tariff: Sid
  readonly factor_permille: number
  readonly cores: number
  readonly memory_mib: number
  readonly walltime_s: number
  readonly lease_s: number
  /** Time that the home has to respond to a final usage before the host may invoke the clause. */
  readonly accept_s: number
  readonly tasks_max: number
  /** Interval between interim claims while tasks run. */
  readonly interim_s: number
  /** Share of a hold that may be claimed but unaccepted before the host stops the tasks. */
  readonly exposure_permille: number
  /**
   * The clause: maximum share of a hold that is deemed accepted if the home does not respond. 0
   * disables it.
   */
  readonly auto_permille: number
  /** The site that rules on disputes; '' for none. */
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
  /** The allocation that pays; '' for the home's credit at the host. */
  readonly grant: Sid | ''
}

/** The host grants a credit hold, which from now on counts against the home's credit. */
export interface HeldFields {
  readonly hold: Sid
}

/** The host declines a credit hold, which releases it. */
export interface DeclinedFields {
  readonly hold: Sid
  readonly reason: string
}

/** Resource usage, to which the tariff applies. */
export interface Usage {
  readonly tasks: number
  readonly core_s: number
  readonly gib_s: number
}

/** The host's claim. All values are cumulative for the hold, and no claim follows a final one. */
export interface UsageFields extends Usage {
  readonly hold: Sid
  readonly amount: Microcredits
  readonly final: 0 | 1
  /** Salted commitment to the task reports. */
  readonly meter: Hash
}

/**
 * The home accepts a cumulative amount of a claim, which transfers credit. `final` is 1 if it
 * accepts a final usage in full.
 */
export interface AcceptFields {
  readonly hold: Sid
  readonly usage: Sid
  readonly amount: Microcredits
  readonly final: 0 | 1
}

/** The host releases a credit hold on which it has claimed nothing. */
export interface VoidFields {
  readonly hold: Sid
  readonly reason: string
}

/** The home disputes part of a final usage and accepts the rest. */
export interface DisputeFields {
  readonly hold: Sid
  readonly usage: Sid
  readonly contested: Microcredits
  readonly reason: string
  /** Salted commitment to a supporting document; '' for none. */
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

/** The host reduces its claim to this amount. */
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

/** The host invokes the contract's clause. The home's daemon accepts if the clause is due. */
export interface ResolveClause {
  readonly side: 'clause'
  readonly hold: Sid
  readonly usage: Sid
  readonly amount: Microcredits
  /** Hash of a proof of the timestamps; '' if they rest only on the author's statement. */
  readonly proof: Hash | ''
}

export type ResolveFields =
  | ResolveOffer
  | ResolveAgree
  | ResolveForgive
  | ResolveRuling
  | ResolveClause

/** States that `amount` was paid externally or netted. `payer` is the author or the addressee. */
export interface SettleOffer {
  readonly side: 'offer'
  readonly amount: Microcredits
  readonly payer: 'author' | 'addressee'
  /** The payment reference, as on the bank transfer or invoice. */
  readonly reference: string
}

export interface SettleAgree {
  readonly side: 'agree'
  readonly settle: Sid
}

/** A creditor writes off part of a debt. */
export interface SettleForgive {
  readonly side: 'forgive'
  readonly amount: Microcredits
  readonly reference: string
}

export type SettleFields = SettleOffer | SettleAgree | SettleForgive

/** The latest numbers of both sequences of a pair, and the hash of their shared state. */
export interface ReconcileOffer {
  readonly side: 'offer'
  /** Counts of the statements that the author has issued before this one, and received. */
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
 * The author accepts no further statements from the addressee's epochs before `epoch`. A site that
 * has itself started a new epoch may open its own sequence with a `close`.
 */
export interface ReconcileClose {
  readonly side: 'close'
  readonly epoch: number
  /** The epoch that ends, and the last statement received from it; 0 and '' for none. */
  readonly ends: number
  readonly received: number
  readonly last: Sid | ''
  /** The author's last statement before this one, in any epoch. */
  readonly issued: number
  readonly own: Sid | ''
}

export type ReconcileFields = ReconcileOffer | ReconcileAgree | ReconcileClose
