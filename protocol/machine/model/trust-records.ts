// Records that guard against lies and failures of sites: heads of logs and their cosignatures,
// proofs of lies, allocations to be proven, reconciliations, and decisions of operators.

import type { ContractId, Hash, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { EvidenceKind } from '../../rules/ledger/statement.ts'
import type { RelationTables } from './relation-records.ts'

/** The newest head of another log that this site has checked and cosigned. */
export interface HeldHead {
  readonly site: SiteName
  readonly origin: string
  readonly size: number
  readonly root: Hash
  /** The checkpoint as its log signed it. */
  readonly note: string
  readonly seenEpochMs: number
}

/** A witness's cosignature on one of our heads. */
export interface Cosigned {
  readonly size: number
  readonly root: Hash
  readonly seconds: number
  /** The signature line under the checkpoint's text. */
  readonly line: string
}

/** A head that others have shown, while its log has not proven that our stored head fits it. */
export interface Challenge {
  readonly site: SiteName
  readonly size: number
  readonly root: Hash
  readonly note: string
  readonly sinceEpochMs: number
  /** The log was up for an hour and has proven nothing. */
  readonly overdue: boolean
}

export interface ReconcileRecord {
  readonly epochMs: number
  /** Numbers of the newest statements of both sequences right after the agreement. */
  readonly issued: number
  readonly received: number
  /** Offers since then that were not agreed to, and when the last of them was made. */
  readonly tries: number
  readonly offeredEpochMs: number
  /** The numbers of both sequences when it was last checked whether the pair is quiet. */
  readonly seenIssued: number
  readonly seenReceived: number
}

export interface PaymentRecord {
  readonly kind: 'offer' | 'forgive' | 'agree'
  readonly sid: Sid
  readonly amount: Microcredits
  readonly payer: 'us' | 'them'
}

/** The first proof that a site lied in one epoch. */
export interface KeptEvidence {
  readonly accused: SiteName
  readonly epoch: number
  readonly proof: EvidenceKind
  /** Hash of the document. */
  readonly doc: Hash
  readonly document: string
  /** One sentence for people. */
  readonly what: string
  /** The site that showed it; '' when this site found it itself. */
  readonly from: SiteName | ''
  /** Our own statement about it; '' when there is none. */
  readonly sid: Sid | ''
  readonly epochMs: number
}

export interface TrustTables extends RelationTables {
  /** key sid: policies and allocations, in the order of arrival */
  charter: { readonly note: string; readonly order: number }
  /** key origin */
  heads: HeldHead
  /** key witness: the newest few */
  cosigned: readonly Cosigned[]
  /** key origin */
  challenges: Challenge
  /** key hold: holds of ours on an allocation that we have to prove to their hosts */
  proofsOwed: { readonly host: SiteName; readonly index: number }
  /** key hold: our final claims under a clause, and when each witness saw them in our log */
  clauseWatch: {
    readonly index: number
    readonly first: Readonly<Record<string, number>>
    readonly newest: Readonly<Record<string, number>>
  }
  /**
   * key hold: holds on an allocation at this host; `size` of the proven head, 0 before the proof
   */
  holdChecks: {
    readonly home: SiteName
    readonly contract: ContractId
    readonly note: string
    readonly index: number
    readonly size: number
  }
  /** key 'own': why this site issues nothing any more [RECOVER-1] */
  quarantine: { readonly peer: SiteName; readonly detail: string; readonly epochMs: number }
  /** key accused/epoch */
  evidence: KeptEvidence
  /** key sid of a contract: its home has accepted less than was agreed [EXPOSURE-2] */
  exposed: { readonly home: SiteName; readonly epochMs: number; readonly detail: string }
  /** key peer: the last reconciliation, and offers since then */
  reconciles: ReconcileRecord
  /** key site/reference: payments and gifts that we have stated, each once */
  payments: PaymentRecord
  /** key hold: our rulings as an arbiter */
  rulings: { readonly note: string; readonly amount: Microcredits }

  /** volatile: key site: it asked for our head before we could show one [DELIVER-8] */
  headsOwed: { readonly kind: 'head_wanted'; readonly known: string; readonly also: string }
  /** volatile: key peer/accused/epoch: when one of the two sent the other this proof */
  evidenceSent: number
  /** volatile: key size: our newest heads, as they were signed */
  ownHeads: { readonly size: number; readonly note: string }
}

export const volatileTrustTables: readonly (keyof TrustTables)[] = [
  'evidenceSent',
  'headsOwed',
  'ownHeads',
]
