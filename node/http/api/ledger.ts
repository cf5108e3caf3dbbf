// Types of the answers of the local API about the site's ledger.

export interface LedgerSummary {
  readonly site: string
  readonly federation: string
  readonly entries: number
  readonly rootHash: string
  readonly pairs: readonly {
    readonly site: string
    /** Signed: positive = the peer owes us. */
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

/** Entries, the newest first. */
export interface EntriesPage {
  readonly rows: readonly LedgerEntryRow[]
  /** `until` of the next page; absent: there is none. */
  readonly next?: number
}

/** An entry of the log, in the exact text that was signed. */
export interface LedgerNote {
  readonly index: number
  readonly note: string
}

/** Something on the ledger that waits for a decision. */
export interface OpenRow {
  readonly kind: 'hold' | 'claim' | 'dispute' | 'proposal' | 'payment'
  readonly sid: string
  /** The other site. */
  readonly site: string
  /** The role of this site. */
  readonly role: 'home' | 'host' | 'author' | 'addressee'
  readonly amount: string
  readonly claimed: string
  readonly accepted: string
  /** The host's final claim. */
  readonly asks: string
  /** What the reports of the host bear out of it; of own holds that are followed here. */
  readonly reported?: string
  /** The date in the statement. */
  readonly sinceEpochMs: number
  readonly dueEpochMs?: number
  readonly pastDue: boolean
  readonly detail: string
  readonly payment?: { readonly debtor: string; readonly reference: string }
  /** Words that complete the command `gridnode ledger`. */
  readonly todo: readonly string[]
}

export interface SpokenResponse {
  /** The new statements; empty if they had been issued before. */
  readonly sids: readonly string[]
  readonly detail: string
  /** A signed text to pass on by hand; '' when there is none. */
  readonly note: string
  /** What is still open, and why. */
  readonly left: readonly string[]
}

/** What a site would say if it were asked to now. */
export interface DraftedResponse {
  /** In one sentence what comes of it. */
  readonly detail: string
  /** Without the signature; empty if they had been issued before. */
  readonly statements: readonly LedgerEntryRow[]
  readonly left: readonly string[]
}

export interface ReceiptResponse {
  readonly sid: string
  /** In our own log. */
  readonly index: number
  readonly kind: string
  /** The site whose log has it, and its place there. */
  readonly site: string
  readonly siteIndex: number
  /** The statement, as it was signed. */
  readonly note: string
  /** C2SP tlog-proof. */
  readonly proof: string
}

/** A key by its name in signed notes, hexadecimal. */
export interface NamedKey {
  readonly name: string
  readonly publicKey: string
}

/** A place in a site's log, with what proves it (C2SP tlog-proof). */
export interface ProvenPlace {
  readonly site: string
  readonly index: number
  readonly proof: string
  readonly log: NamedKey
}

/** What anybody needs to check an entry. */
export interface EntryProof {
  readonly note: string
  readonly signer: NamedKey
  readonly here: ProvenPlace
  /** At the addressee, for what this site has said and a receipt is kept of. */
  readonly there?: ProvenPlace
}

export interface DigestResponse {
  readonly day: number
  readonly sid: string
  readonly count: number
  readonly root: string
  /** Canonical texts, in the order of the tree, each with its path of hexadecimal hashes. */
  readonly records: readonly { readonly record: string; readonly proof: readonly string[] }[]
}

export interface DocumentsResponse {
  /** Lines of a file of documents. */
  readonly lines: readonly string[]
  /** One sentence for each document that is gone. */
  readonly missing: readonly string[]
}

export interface SnapshotResponse {
  readonly sid: string
  readonly size: number
  readonly state: string
}

export interface PruneResponse {
  /** The first entry that stays. */
  readonly below: number
}

export interface PairResponse {
  readonly site: string
  /** The log that it writes now, and the key of its heads, hexadecimal. */
  readonly origin: string
  readonly logKey: string
  /** The newest head of it that we have cosigned, if any. */
  readonly head?: { readonly size: number; readonly root: string }
  /** The newest reconciliation: its agreement's place in our own log. */
  readonly reconciled?: { readonly sid: string; readonly index: number }
  /** The number of entries of our own log. */
  readonly entries: number
}

export interface ExportResponse {
  readonly directory: string
  readonly entries: number
  readonly rootHash: string
}
