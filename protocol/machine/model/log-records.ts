// Defines the records about a site's own log: receipts from other sites, digests of local work,
// usage totals, snapshots and pruned entries.

import type { Hash, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Frontier } from '../../base/merkle.ts'
import type { Microcredits } from '../../base/units.ts'
import type { RunTimes, UsageDetails, UsageTotal } from '../../rules/jobs/run.ts'
import type { OpenCreditRequest } from '../../rules/ledger/charge.ts'

/** Statement number `n` of epoch `e` in its author's sequence to one site. */
export interface ReceiptNumber {
  readonly e: number
  readonly n: number
}

/**
 * A statement of this site whose receipt has not arrived yet. `saidEpochMs` is when it was issued.
 */
export interface MissingReceipt {
  readonly sid: Sid
  /** The leaf hash, in hex. */
  readonly leaf: string
  readonly saidEpochMs: number
}

/** Proof that a statement of this site is in its addressee's log. */
export interface StoredReceipt extends ReceiptNumber {
  readonly peer: SiteName
  /** The statement's index in the log of `peer`. */
  readonly index: number
  /** A C2SP tlog-proof. */
  readonly proof: string
}

/** The Merkle tree of one day's local task records, while it is still growing. */
export interface DigestDay {
  readonly day: number
  readonly frontier: Frontier
}

/** The dimensions by which usage is aggregated for reports. */
export interface UsageGroup {
  /** Month, such as `2026-03`, in UTC. */
  readonly month: string
  readonly home: SiteName
  /** The site where the tasks ran. */
  readonly site: SiteName
  /** '' for guest jobs, and if the user is no longer known. */
  readonly user: string
  readonly project: string
  readonly queue: string
  /** Set if an allocation paid rather than the home's own credit. */
  readonly granted?: 1
  /** Set if that allocation was a slice of the project. */
  readonly slice?: 1
}

export interface UsageMonth extends UsageGroup, UsageTotal, UsageDetails {
  readonly failed: number
  /** Absent if none. A job is counted once, with its first task that ran. */
  readonly jobs?: number
  /** Amount accepted in that month, regardless of who pays it. */
  readonly amount: Microcredits
  /** The part of `amount` that the home has refunded to its users. */
  readonly refunded?: Microcredits
}

/** Usage and cost of one job of a local user. */
export interface JobUsage extends UsageMonth {
  readonly job: JobId
  readonly name: string
  /** Run times. Absent if unknown, and if the month had only payments. */
  readonly ran?: RunTimes
  /** Set if it is included in `spentDays`. */
  readonly summed?: 1
  /** The part of `amount` for which the host has issued credit notes. */
  readonly credited?: Microcredits
}

/** A credit note that this site has received, or the refusal of its request. */
export interface CreditOutcome {
  readonly host: SiteName
  readonly hold: Sid
  readonly request?: OpenCreditRequest
  /** 0 for a refusal. */
  readonly amount: Microcredits
  /** The part of `amount` that was refunded to the job's owner. */
  readonly refunded: Microcredits
  readonly text: string
  readonly epochMs: number
}

/** The cost of a user's archived `JobUsage` records of one day. */
export interface SpentDay {
  readonly user: string
  readonly day: number
  readonly amount: Microcredits
  /** The part of `amount` that failed tasks cost. */
  readonly lost: Microcredits
  /** The keys of the records that lost the most, in descending order. */
  readonly costliest: readonly { readonly key: string; readonly lost: Microcredits }[]
}

/** The pages of archived `JobUsage` records that may still name an erased user. */
export interface UsageErasure extends ArchiveQueue {
  readonly user: string
  readonly pseudonym: string
}

/** A daily digest that has been issued. */
export interface IssuedDigest {
  readonly sid: Sid
  readonly count: number
  readonly root: Hash
}

/** A snapshot that has been issued. */
export interface IssuedSnapshot {
  readonly sid: Sid
  readonly index: number
  readonly state: Hash
  readonly epochMs: number
}

/** The entries below this index have been or are being pruned from the database. */
export interface PrunedRecord {
  readonly below: number
  readonly epochMs: number
  /** Set once all of them are deleted. */
  readonly isDone: boolean
}

/** A snapshot whose text the daemon is writing. Meanwhile, the ledger is paused. */
export interface PendingSnapshot {
  readonly size: number
  readonly attempts: number
  /** The API requests that wait for it. */
  readonly requests: readonly string[]
  /** The records of `heardPeers` from before the pause. */
  readonly heard: readonly (readonly [peer: string, heard: { readonly epochMs: number }])[]
}

/** The keys of records that were archived together. */
export interface ArchivePage {
  readonly keys: readonly string[]
  /** The time or entry index of the newest of them, which determines when they expire. */
  readonly newest: number
}

/** The numbers of a queue's pages: from `first` to before `next`. */
export interface ArchiveQueue {
  readonly first: number
  readonly next: number
}

export interface LogTables {
  /** By queue; see archive-queues.ts. */
  archiveQueues: ArchiveQueue
  /** Always archived. By queue and number. */
  archivePages: ArchivePage
  /** Volatile. Key 'own'. */
  pendingSnapshot: PendingSnapshot
  /** By `receiptKey`: statements whose receipts are missing. */
  receiptsWanted: MissingReceipt
  /** By peer: number of missing receipts. */
  receiptsMissing: number
  /** Cold. By the sid of the local statement. */
  receipts: StoredReceipt
  /**
   * Cold. By `placeKey` and sid: the index in another log at which a receipt proves a statement.
   */
  receiptPlaces: 1
  /** Volatile. By peer: receipts to send with the next batch. */
  receiptsOwed: readonly ReceiptNumber[]
  /** By `dayKey`: days whose digest has not been issued yet. */
  digestDay: DigestDay
  /** By `dayKey`. */
  digests: IssuedDigest
  /** Cold. By `digestKey`: the canonical record of a local task. */
  digestRecords: string
  /** By `snapshotKey`. */
  snapshots: IssuedSnapshot
  /** Key 'own'. */
  pruned: PrunedRecord
  /** By `month/hash of the rest of the group`. */
  usageMonths: UsageMonth
  /** By the group's key in `usageMonths` and the job. */
  jobUsage: JobUsage
  /** Always archived. By job: the keys of its `jobUsage` records that have been archived. */
  jobUsageKeys: readonly string[]
  /** Always archived. Key 'own': the latest, oldest first. */
  creditOutcomes: readonly CreditOutcome[]
  /** By `day/user`. */
  spentDays: SpentDay
  /** By pseudonym and last page. */
  usageErasures: UsageErasure
  /** By `topupKey`: one-time additions to an allowance. */
  topups: Microcredits
  /**
   * By kind of daily statement: the last day for which it was issued. By `decisions/<epoch>`: the
   * number of decisions that the log records since its last snapshot.
   */
  daysSaid: number
  /** By `documentsKey`: when the document lines were stored. */
  documentsKept: number
  /** Cold. By `documentsKey`: the task reports behind a final claim. */
  documentLines: readonly string[]
}

export const coldLogTables = [
  'receipts',
  'receiptPlaces',
  'digestRecords',
  'documentLines',
] as const
export const volatileLogTables = ['receiptsOwed', 'pendingSnapshot'] as const

/** Returns a key that sorts by peer, epoch and number. */
export function receiptKey(peer: SiteName, { e, n }: ReceiptNumber): string {
  return `${peer}/${String(e).padStart(10, '0')}/${String(n).padStart(12, '0')}`
}

/**
 * Returns the key of a position in the log named `origin`. It can contain at most one statement.
 */
export function placeKey(origin: string, index: number): string {
  return `${origin}/${String(index).padStart(16, '0')}`
}

/** Returns the key of record number `at` of a day. */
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
