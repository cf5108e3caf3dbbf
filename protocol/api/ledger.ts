// Response types of the local API for the site's ledger.

export interface LedgerSummary {
  readonly site: string
  readonly federation: string
  readonly federationName: string
  readonly entries: number
  readonly rootHash: string
  readonly pairs: readonly {
    readonly site: string
    /** Positive if the peer owes this site, negative if this site owes the peer. */
    readonly balance: string
    readonly weOweLimit: string
    readonly theyOweLimit: string
    readonly heldByUs: string
    readonly heldByThem: string
    readonly claimedByThem: string
    readonly claimedByUs: string
  }[]
}

export interface LedgerEntryRow {
  readonly index: number
  readonly sid: string
  readonly kind: string
  readonly from: string
  readonly to: string
  readonly number: number
  readonly body: Readonly<Record<string, unknown>>
}

/** A page of entries, newest first. */
export interface EntriesPage {
  readonly rows: readonly LedgerEntryRow[]
  /** `until` of the next page. Absent on the last page. */
  readonly next?: number
}

/** A ledger entry, as the exact text that was signed. */
export interface LedgerNote {
  readonly index: number
  readonly note: string
}

/** A ledger item that awaits a decision. */
export interface OpenRow {
  readonly kind: 'hold' | 'claim' | 'dispute' | 'proposal' | 'payment' | 'refund'
  readonly sid: string
  /** The other site. */
  readonly site: string
  /** The role of this site. */
  readonly role: 'home' | 'host' | 'author' | 'addressee'
  readonly amount: string
  readonly claimed: string
  readonly accepted: string
  /** Amount of the host's final claim. */
  readonly asks: string
  /**
   * The part of the claim that the host's reports support. Only for this site's credit holds that
   * are still tracked.
   */
  readonly reported?: string
  /** The date in the statement. */
  readonly sinceEpochMs: number
  readonly dueEpochMs?: number
  readonly pastDue: boolean
  readonly detail: string
  readonly payment?: { readonly debtor: string; readonly reference: string }
  /** Suggested actions, each as the arguments of a `gridnode billing ledger` command. */
  readonly todo: readonly string[]
}

/** The result of an operator's request to issue statements. */
export interface IssuedResponse {
  /** The new statements. Empty if they had already been issued. */
  readonly sids: readonly string[]
  readonly detail: string
  /** A signed text to deliver manually; '' if there is none. */
  readonly note: string
  /** The items that remain open, with the reason. */
  readonly left: readonly string[]
}

/** A preview of the statements that a request would issue now. */
export interface DraftedResponse {
  /** One sentence that describes the effect. */
  readonly detail: string
  /** Without signatures. Empty if they have already been issued. */
  readonly statements: readonly LedgerEntryRow[]
  readonly left: readonly string[]
}

export interface ReceiptResponse {
  readonly sid: string
  /** Index in the local log. */
  readonly index: number
  readonly kind: string
  /** The site whose log includes the statement, and the index there. */
  readonly site: string
  readonly siteIndex: number
  /** The statement, as it was signed. */
  readonly note: string
  /** C2SP tlog-proof. */
  readonly proof: string
}

/** A hexadecimal public key with its name in signed notes. */
export interface NamedKey {
  readonly name: string
  readonly publicKey: string
}

/** A position in a site's log with its inclusion proof (C2SP tlog-proof). */
export interface InclusionProof {
  readonly site: string
  readonly index: number
  readonly proof: string
  readonly log: NamedKey
}

/** Everything needed to verify an entry independently. */
export interface EntryProof {
  readonly note: string
  readonly signer: NamedKey
  readonly here: InclusionProof
  /** Inclusion in the recipient's log. Only for statements of this site with a stored receipt. */
  readonly there?: InclusionProof
}

export interface DigestResponse {
  readonly day: number
  readonly sid: string
  readonly count: number
  readonly root: string
  /** Canonical records in tree order, each with its inclusion proof as hexadecimal hashes. */
  readonly records: readonly { readonly record: string; readonly proof: readonly string[] }[]
}

export interface DocumentsResponse {
  /** The lines of a documents file. */
  readonly lines: readonly string[]
  /** One message for each document that is no longer stored. */
  readonly missing: readonly string[]
}

export interface SnapshotResponse {
  readonly sid: string
  readonly size: number
  readonly state: string
}

export interface PruneResponse {
  /** Index of the first retained entry. */
  readonly below: number
}

export interface PairResponse {
  readonly site: string
  /** The origin of the site's current log, and the hexadecimal key that signs its heads. */
  readonly origin: string
  readonly logKey: string
  /** The newest head of that log that this site has cosigned, if any. */
  readonly head?: { readonly size: number; readonly root: string }
  /** The newest reconciliation, with the index of its agreement in the local log. */
  readonly reconciled?: { readonly sid: string; readonly index: number }
  /** The first entry of the local log, if it is pruned. */
  readonly prunedBelow?: number
  /** Those of the two sites that have not yet recovered the pair's statements after a restore. */
  readonly recovering?: readonly string[]
  /** Number of entries in the local log. */
  readonly entries: number
}

export interface ExportResponse {
  readonly directory: string
  readonly entries: number
  readonly rootHash: string
}
