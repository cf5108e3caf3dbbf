// Response types of the local API for evidence of misbehavior.

/** Evidence that a site misbehaved. */
export interface EvidenceRow {
  /** Hash of the document, 64 hexadecimal digits. */
  readonly id: string
  readonly accused: string
  /** Epoch of the accused site's log. */
  readonly epoch: number
  readonly kind: string
  /** A one-sentence description. */
  readonly what: string
  /** The site that provided the evidence; '' if this site detected it. */
  readonly from: string
  readonly epochMs: number
  /** This site's statement about the evidence; '' if there is none. */
  readonly sid: string
  /** The accused site gets no new credit here. */
  readonly frozen: boolean
}

/** The exact text of an evidence document, as third parties verify it. */
export interface EvidenceDocument {
  readonly id: string
  readonly document: string
}
