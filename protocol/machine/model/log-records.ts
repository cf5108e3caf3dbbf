// Records about a site's own log: receipts from other sites, digests of local work, snapshots, and
// pruned entries.

import type { Hash, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Frontier } from '../../base/merkle.ts'
import type { Microcredits } from '../../base/units.ts'
import type { RunTimes, UsageDetails, UsageTotal } from '../../rules/jobs/run.ts'

/** The number `n` of a statement in epoch `e`, in its author's sequence to one site. */
export interface ReceiptNumber {
  readonly e: number
  readonly n: number
}

/** A statement of ours whose receipt has not arrived yet. */
export interface WantedReceipt {
  readonly sid: Sid
  /** The hash of its leaf, hexadecimal. */
  readonly leaf: string
  readonly saidEpochMs: number
}

/** Proof that a statement of ours stands in its addressee's log. */
export interface KeptReceipt extends ReceiptNumber {
  readonly peer: SiteName
  /** The statement's index in the log of `peer`. */
  readonly index: number
  /** A C2SP tlog-proof. */
  readonly proof: string
}

/** The tree over the records of one day's local tasks, while it grows. */
export interface DigestDay {
  readonly day: number
  readonly frontier: Frontier
}

/** What is summed together for reports. */
export interface UsageGroup {
  /** `2026-03`, in UTC. */
  readonly month: string
  readonly home: SiteName
  /** Where it ran. */
  readonly site: SiteName
  /** '' for jobs of other homes, and for what is not known any more. */
  readonly user: string
  readonly project: string
  readonly queue: string
  /** An allocation has paid; absent: the home's own credit. */
  readonly granted?: 1
  /** It was a slice of the project. */
  readonly slice?: 1
}

export interface UsageMonth extends UsageGroup, UsageTotal, UsageDetails {
  readonly failed: number
  /** Absent in old records. A job counts once, with the first of its tasks that has run. */
  readonly jobs?: number
  /** Accepted in that month, by whomever it is paid. */
  readonly amount: Microcredits
  /** The part of `amount` that the home has refunded to its users. */
  readonly refunded?: Microcredits
}

/** What one job of our users has used and cost. */
export interface JobUsage extends UsageMonth {
  readonly job: JobId
  readonly name: string
  /** Absent in old records, and where only money has moved in that month. */
  readonly ran?: RunTimes
}

/** The digest of a day that was issued. */
export interface IssuedDigest {
  readonly sid: Sid
  readonly count: number
  readonly root: Hash
}

/** A snapshot that was issued. */
export interface IssuedSnapshot {
  readonly sid: Sid
  readonly index: number
  readonly state: Hash
  readonly epochMs: number
}

/** The entries below this index are dropped from the database, or are being dropped. */
export interface PrunedRecord {
  readonly below: number
  readonly epochMs: number
  /** All of them are gone. */
  readonly isDone: boolean
}

export interface LogTables {
  /** key receiptKey */
  receiptsWanted: WantedReceipt
  /** key peer: how many receipts from it are missing */
  receiptsMissing: number
  /** COLD, key sid of our statement */
  receipts: KeptReceipt
  /** COLD, key placeKey and the sid: where in another log a receipt puts our statement */
  receiptPlaces: 1
  /** volatile: key peer: receipts to send to it, with the next group */
  receiptsOwed: readonly ReceiptNumber[]
  /** key dayKey: days whose digest was not issued yet */
  digestDay: DigestDay
  /** key dayKey */
  digests: IssuedDigest
  /** COLD, key digestKey: the canonical record of a local task */
  digestRecords: string
  /** key snapshotKey */
  snapshots: IssuedSnapshot
  /** key 'own' */
  pruned: PrunedRecord
  /** key month/hash of the rest of the group */
  usageMonths: UsageMonth
  /** key of the group in `usageMonths`, and the job */
  jobUsage: JobUsage
  /** key topupKey: one-time additions to an allowance */
  topups: Microcredits
  /** key kind of a daily statement: the last day for which it was issued */
  daysSaid: number
  /** key documentsKey: when its lines were stored */
  documentsKept: number
  /** key 'own': how many entries `documentsKept` has */
  documentsCount: number
  /** COLD, key documentsKey: the task reports behind a final claim */
  documentLines: readonly string[]
}

export const coldLogTables = [
  'receipts',
  'receiptPlaces',
  'digestRecords',
  'documentLines',
] as const
export const volatileLogTables = ['receiptsOwed'] as const

/** Sorts by peer, then epoch, then number. */
export function receiptKey(peer: SiteName, { e, n }: ReceiptNumber): string {
  return `${peer}/${String(e).padStart(10, '0')}/${String(n).padStart(12, '0')}`
}

/** Key of an entry of a log, by the log's origin. At most one statement can be there. */
export function placeKey(origin: string, index: number): string {
  return `${origin}/${String(index).padStart(16, '0')}`
}

/** Key of the record number `at` of a day. */
export function digestKey(day: number, at: number): string {
  return `${String(day).padStart(8, '0')}/${String(at).padStart(9, '0')}`
}

export function documentsKey(job: JobId, tranche: TrancheId): string {
  return `${job}/${tranche}`
}

export function dayKey(day: number): string {
  return String(day).padStart(8, '0')
}

export function snapshotKey(size: number): string {
  return String(size).padStart(12, '0')
}
