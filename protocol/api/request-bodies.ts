// Types of the JSON request bodies that are too long for the route table (routes.ts). The daemon
// validates them with shapes, which also set the limits. Amounts are decimal strings of
// microcredits, and flags are 0 or 1.

import type { Template } from './drafts.ts'

/** A job document, constraints or another value that a shape of protocol/rules/ defines. */
export type Document = unknown

/** A signed job with the signed request that sets its constraints, or a script to sign [API-1]. */
export type SubmissionBody =
  | { job: string; alter?: string; secrets?: Document; numbered?: number; variables?: string }
  | {
      script: string
      args?: readonly string[]
      options?: Document
      files?: readonly { path: string; base64: string; executable?: boolean }[] | { tree: string }
      nonce?: string
      gateway?: string
    }

export interface QuoteBody {
  job: Document
  wishes?: Document
  times?: string
  pieces?: Document
}

export interface RentalQuoteBody extends QuoteBody {
  begin_ms: number
  start_by_ms: number
  machines?: Document
  take?: number
}

export interface DraftBody extends Template {
  now: Record<'year' | 'month' | 'day' | 'hour' | 'minute' | 'second', number>
  earlier?: string
  platform?: Document
}

interface TreeFile {
  path: string
  sizeBytes: number
  chunks: readonly string[]
}

export interface TreeBody {
  files: readonly (TreeFile & { executable?: boolean })[]
  directories?: readonly string[]
}

export interface DraftTreeFile extends TreeFile {
  executable: number
  modifiedEpochUs?: number
}

export interface DraftTreeBody {
  files: readonly DraftTreeFile[]
  directories: readonly string[]
  again?: string
  draft?: DraftBody
}

/** A statement that an operator issues. */
export type StatementBody =
  | { verb: 'accept' | 'agree'; hold: string; amount?: string }
  | { verb: 'dispute'; hold: string; contested: string; reason: string; doc: string }
  | { verb: 'offer' | 'rule'; hold: string; amount: string }
  | { verb: 'forgive_claim'; hold: string; amount: string; reference?: string | undefined }
  | { verb: 'decline'; hold: string; reason: string }
  | { verb: 'clause'; hold: string }
  | { verb: 'ruling'; hold: string; note: string }
  | {
      verb: 'forgive_balance' | 'settle_allocations'
      site: string
      amount: string
      reference: string
    }
  | { verb: 'settle'; site: string; amount: string; payer: 'us' | 'them'; reference: string }
  | { verb: 'settle_agree'; settle: string }
  | { verb: 'credit_default'; site: string }
  | { verb: 'close'; site: string; forgive: number }

export interface CreditBody {
  site: string
  limit: string
}

export type StatementDraftBody = StatementBody | ({ verb: 'credit' } & CreditBody)
