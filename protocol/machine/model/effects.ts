// Defines the effects of a step: commands that the daemon executes once the step's writes are
// durable. After a crash, `restart.ts` reissues the unfinished ones, so each effect must be
// idempotent for its tranche, task or request.

import type { ContractId, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { KnownSpending } from '../../rules/audit/allocations.ts'
import type { Obstacle } from '../../rules/jobs/wait-reason.ts'
import type { GuestLoss } from './host-records.ts'
import type { ReceiptNumber } from './log-records.ts'
import type { Message } from './messages.ts'
import type { OperatorResponse } from './operator-requests.ts'
import type { Estimated, Quoted } from './quote-records.ts'
import type { RequestShape, TestName } from './request-records.ts'

/** Identifies an entry of the local log by its index or by its statement number. */
export type EntryName = { readonly index: number } | { readonly number: string }

/** An entry of another site's log, with its inclusion proof. */
export interface Included {
  /** A signed note. */
  readonly leaf: string
  /** A tlog-proof. */
  readonly proof: string
}

/** A statement that may prove misbehavior in combination with entries of the local log. */
export interface EvidenceSearch {
  readonly proof: 'double_number' | 'overcharge' | 'fell'
  readonly note: string
}

/** The description of a call that is passed to the site's pricing program. */
export interface BidderQuery {
  /** '' if the query is for the price in the offer, which applies to all sites. */
  readonly home: SiteName | ''
  readonly tasks: number
  /** Per task, as are memory, GPUs and walltime. */
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  /** [RENT-4] The start of a rental. */
  readonly startEpochMs?: number
  /** Number of tasks that could start immediately, or at the start of the rental. */
  readonly slots: number
  /** Name of the price list row, followed by its core-hour price and the load factor. */
  readonly row: string
  readonly coreHour: Microcredits
  readonly factorPermille: number
  readonly coresFree: number
  readonly coresTotal: number
  /** Number of tasks queued at the scheduler. */
  readonly waiting: number
  /** The home's debt including reservations, followed by its credit limit. */
  readonly owes: Microcredits
  readonly mayOwe: Microcredits
  readonly reputation: number
  readonly answerMs: number
}

export type Effect =
  | { readonly kind: 'send'; readonly to: SiteName; readonly message: Message }
  /** Sign the latest local head, and prove to a peer that it extends the head that the peer has. */
  | {
      readonly kind: 'sendHead'
      readonly to: SiteName
      /** Sizes of two heads that the peer has, or 0 for none; at most the ledger's size. */
      readonly known: number
      readonly also: number
      /** Roots that this site signed for these sizes, in hex. The local tree must match them. */
      readonly roots: readonly { readonly size: number; readonly root: string }[]
    }
  /** Send the same latest head to several witnesses. `known` is as in `sendHead`. */
  | {
      readonly kind: 'showHeads'
      readonly to: readonly { readonly site: SiteName; readonly known: number }[]
    }
  /**
   * Prove that a credit hold is in the local log, under a head that the witnesses have cosigned.
   */
  | {
      readonly kind: 'proveHold'
      readonly to: SiteName
      readonly hold: Sid
      readonly index: number
      readonly note: string
    }
  /**
   * Replay a home's log up to a cosigned head, to verify that its allocation covers the credit
   * hold.
   */
  | {
      readonly kind: 'replayPayer'
      readonly home: SiteName
      readonly hold: Sid
      readonly size: number
      /** Hexadecimal. */
      readonly root: string
      /** The home's epoch, and the sites that must have closed the previous one, if any. */
      readonly epoch: number
      readonly closedBy: readonly SiteName[]
      readonly spending?: KnownSpending | undefined
    }
  /**
   * Send `to` a `history` message with entries of the local log: statements between the two sites
   * after these numbers, and public statements after the cursor. `issued` is the last of its own
   * statements that `to` still has. Without it, only this site's statements are sent, with no
   * indication that they are complete.
   */
  | {
      readonly kind: 'sendHistory'
      readonly to: SiteName
      readonly issued?: { readonly e: number; readonly n: number }
      readonly received: { readonly e: number; readonly n: number }
      readonly cursor: string
    }
  /** Raise the high-water mark to the latest head, before anything else from the step is sent. */
  | { readonly kind: 'raiseMark' }
  /** Alert the operator to an urgent problem. */
  | { readonly kind: 'alarm'; readonly detail: string }
  | { readonly kind: 'logLostWork'; readonly lost: GuestLoss }
  /** Report the progress of a backlog of finished jobs to archive. */
  | { readonly kind: 'logArchiving'; readonly left: number }
  /** Read entries of the local log; `entriesRead` returns them. */
  | {
      readonly kind: 'readEntries'
      readonly search: EvidenceSearch
      readonly entries: readonly EntryName[]
    }
  /** Send `to` proofs that these statements of its own are in the local log, all under one head. */
  | {
      readonly kind: 'giveReceipts'
      readonly to: SiteName
      readonly numbers: readonly ReceiptNumber[]
    }
  /** Store the text of a ledger snapshot next to the log. */
  | { readonly kind: 'storeSnapshot'; readonly size: number; readonly text: string }
  /** Write the text of a snapshot that includes archived records; `snapshotWritten` follows. */
  | { readonly kind: 'writeSnapshot'; readonly size: number }
  /** Prune the entries below this index from the database; `entriesDropped` follows. */
  | { readonly kind: 'dropEntries'; readonly below: number }
  /**
   * Check whether receipts prove two statements of `site` (this site) at the same index of a log.
   * If so, `placeTaken` follows.
   */
  | {
      readonly kind: 'readPlaces'
      readonly site: SiteName
      readonly places: readonly string[]
    }
  /** Publish by gossip. [GOSSIP-3] A flooded offer is sent to every linked member. */
  | { readonly kind: 'publishOffer'; readonly note: string; readonly isFlooded: boolean }
  /** Send a call for bids to every member, by gossip. */
  | { readonly kind: 'publishCall'; readonly note: string }
  /** Reconnect, because the member list or an address has changed. */
  | { readonly kind: 'connectMembers' }
  /** Open a link to a non-neighbor; `peerCameUp` or `peerNotReached` follows. */
  | { readonly kind: 'reach'; readonly site: SiteName }
  /** Deliver the notifications queued in `notices`; `noticeDelivered` follows for each. */
  | { readonly kind: 'deliverNotices' }
  /** [RENT-16] List the scheduler's jobs and reservations; `calendarRead` follows. */
  | { readonly kind: 'readCalendar' }
  /** [BID-15] Ask the scheduler whether it would accept a request; `requestTested` follows. */
  | { readonly kind: 'testRequest'; readonly test: TestName; readonly shape: RequestShape }
  /** Query the pricing program for the price of a call; `bidderAnswered` follows. */
  | { readonly kind: 'askBidder'; readonly question: string; readonly about: BidderQuery }
  /** Fetch a tranche's inputs from its home and create its task directories. */
  | { readonly kind: 'stageTranche'; readonly tranche: TrancheId }
  | { readonly kind: 'submitTranche'; readonly tranche: TrancheId }
  /** [COPY-3] Let the task of a copy start. It is repeated while the task waits at its gate. */
  | { readonly kind: 'openGate'; readonly tranche: TrancheId }
  /** Cancel the given tasks, or all tasks if `tasks` is absent. */
  | { readonly kind: 'cancelTranche'; readonly tranche: TrancheId; readonly tasks?: Ranges }
  /**
   * Execute the tranche's first pending command (`hostOrders`); `commandDone` or `commandFailed`
   * follows.
   */
  | { readonly kind: 'controlTranche'; readonly tranche: TrancheId; readonly n: number }
  /**
   * Write the list of a rental's machines to their directories; `machineLocated` follows for each
   * address that is new.
   */
  | { readonly kind: 'syncPeers'; readonly contract: ContractId }
  /** Store a task's output files as a tree. */
  | { readonly kind: 'collectTask'; readonly tranche: TrancheId; readonly task: number }
  /** Remove a finished tranche from the scheduler and delete its directories. */
  | { readonly kind: 'removeTranche'; readonly tranche: TrancheId; readonly contract: ContractId }
  | {
      readonly kind: 'collectResult'
      readonly job: JobId
      readonly task: number
      readonly tranche: TrancheId
      readonly host: SiteName
      readonly tree: string
    }
  /**
   * Merge the parents' files with the submitted inputs; `inputsMerged` or `inputsMergeFailed` follows.
   */
  | {
      readonly kind: 'mergeInputs'
      readonly job: JobId
      readonly generation: number
      readonly tasks: Ranges
    }
  /** Delete the inputs of a job that has ended, or all files of a job that was purged. */
  | { readonly kind: 'releaseInputs'; readonly job: JobId }
  | { readonly kind: 'releaseResults'; readonly job: JobId }
  | { readonly kind: 'answer'; readonly request: string; readonly answer: MachineResponse }
  /** Notify watchers of this job. */
  | { readonly kind: 'jobChanged'; readonly job: JobId }

/** The response to a caller of the local API or to a joining site. */
export type MachineResponse =
  | {
      readonly kind: 'submitted'
      readonly job: JobId
      readonly already: boolean
      readonly obstacle?: Obstacle
    }
  | {
      readonly kind: 'snapshot'
      readonly sid: string
      readonly size: number
      readonly state: string
    }
  | { readonly kind: 'done'; readonly detail: string }
  | ({ readonly kind: 'issued' } & OperatorResponse)
  | ({ readonly kind: 'quoted' } & Quoted)
  | ({ readonly kind: 'estimated' } & Estimated)
  | { readonly kind: 'numbered'; readonly first: number }
  | { readonly kind: 'joined'; readonly encoded: string }
  | { readonly kind: 'refused'; readonly code: string; readonly detail: string }
