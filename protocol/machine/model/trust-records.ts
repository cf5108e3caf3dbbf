// Defines the records that guard against dishonest or failing sites: log heads and their
// cosignatures, evidence of misbehavior, credit holds awaiting proof, reconciliations and operator
// decisions.

import type { ContractId, Hash, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { EvidenceKind } from '../../rules/ledger/statement.ts'
import type { RelationTables } from './relation-records.ts'

/** The latest head of another log that this site has verified and cosigned. */
export interface HeldHead {
  readonly site: SiteName
  readonly origin: string
  readonly size: number
  readonly root: Hash
  /** The checkpoint as signed by its log. */
  readonly note: string
  readonly seenEpochMs: number
}

/** A witness's cosignature on one of this site's heads. */
export interface Cosigned {
  readonly size: number
  readonly root: Hash
  readonly seconds: number
  /** The signature line below the checkpoint's text. */
  readonly line: string
}

/** A head seen by other sites that its log has not yet proven consistent with the stored head. */
export interface Challenge {
  readonly site: SiteName
  readonly size: number
  readonly root: Hash
  readonly note: string
  readonly sinceEpochMs: number
  /** Set if the log has provided no proof for an hour. */
  readonly overdue: boolean
}

export interface ReconcileRecord {
  readonly epochMs: number
  /** Latest statement numbers of both sequences immediately after the agreement. */
  readonly issued: number
  readonly received: number
  /** Number of unanswered offers since then, followed by the time of the last one. */
  readonly tries: number
  readonly offeredEpochMs: number
  /** The numbers of both sequences at the last check for inactivity. */
  readonly seenIssued: number
  readonly seenReceived: number
}

export interface PaymentRecord {
  /** An open offer is not stored, because the ledger has it. */
  readonly kind: 'offer' | 'paid' | 'forgive'
  /** The offer or the write-off. */
  readonly sid: Sid
  readonly amount: Microcredits
  readonly payer: 'us' | 'them'
}

/** The first proof that a site misbehaved in one epoch. */
export interface StoredEvidence {
  readonly accused: SiteName
  readonly epoch: number
  readonly proof: EvidenceKind
  /** Hash of the document. */
  readonly doc: Hash
  readonly document: string
  /** One-line description shown to operators. */
  readonly what: string
  /** The site that sent it; '' if this site found it. */
  readonly from: SiteName | ''
  /** This site's statement about it; '' if there is none. */
  readonly sid: Sid | ''
  readonly epochMs: number
}

export interface TrustTables extends RelationTables {
  /** By sid: policies and allocations, in order of arrival. */
  charter: { readonly note: string; readonly order: number }
  /** By origin. */
  heads: HeldHead
  /** By witness: its most recent cosignatures. */
  cosigned: readonly Cosigned[]
  /** By origin. */
  challenges: Challenge
  /** By credit hold: this site's holds on an allocation that it must prove to their hosts. */
  proofsOwed: { readonly host: SiteName; readonly index: number }
  /**
   * By credit hold: final claims under a clause, and when each witness saw them in the local log.
   */
  clauseWatch: {
    readonly index: number
    readonly first: Readonly<Record<string, number>>
    readonly newest: Readonly<Record<string, number>>
  }
  /**
   * By credit hold: holds on an allocation at this host. `size` is that of the proven head, or 0
   * before.
   */
  holdChecks: {
    readonly home: SiteName
    readonly contract: ContractId
    readonly note: string
    readonly index: number
    readonly size: number
    /** [GRANT-7] The hold's amount plus the earlier spending at this site. */
    readonly usedMin: bigint
  }
  /** Key 'own': why this site has stopped issuing statements [RECOVER-1]. */
  quarantine: { readonly peer: SiteName; readonly detail: string; readonly epochMs: number }
  /** By `accused/epoch`. */
  evidence: StoredEvidence
  /** By contract sid: contracts whose home has left more unaccepted than agreed [EXPOSURE-2]. */
  exposed: { readonly home: SiteName; readonly epochMs: number; readonly detail: string }
  /** By peer: the last reconciliation, and the offers since then. */
  reconciles: ReconcileRecord
  /** By `site/reference`: the agreed payments and this site's write-offs. */
  payments: PaymentRecord
  /** By credit hold: this site's rulings as an arbiter. */
  rulings: { readonly note: string; readonly amount: Microcredits }

  /** Volatile. By site: head requests that arrived before a head could be published [DELIVER-8]. */
  headsOwed: { readonly kind: 'head_wanted'; readonly known: string; readonly also: string }
  /** Volatile. By `peer/accused/epoch`: when either site last sent the other this proof. */
  evidenceSent: number
  /** Volatile. By size: this site's latest signed heads. */
  ownHeads: { readonly size: number; readonly note: string }
}

export const volatileTrustTables: readonly (keyof TrustTables)[] = [
  'dissenters',
  'joining',
  'evidenceSent',
  'headsOwed',
  'ownHeads',
]
