// The effects of a step: commands to the shell, carried out after the step's writes are durable.
// After a crash `restart.ts` issues the open ones again. So each effect is idempotent under its
// name: the tranche, the task or the request.

import type { ContractId, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Obstacle } from '../../rules/jobs/wait-reason.ts'
import type { ReceiptNumber } from './log-records.ts'
import type { Message } from './messages.ts'
import type { OperatorResponse } from './operator-requests.ts'
import type { Estimated, Quoted } from './quote-records.ts'

/** An entry of our own log, by its index or by the number of its statement. */
export type EntryName = { readonly index: number } | { readonly number: string }

/** An entry of another log, with the proof that it is there. */
export interface Included {
  /** A signed note. */
  readonly leaf: string
  /** A tlog-proof. */
  readonly proof: string
}

/** A statement that may prove a lie together with entries of our log. */
export interface EvidenceSearch {
  readonly proof: 'double_number' | 'overcharge' | 'fell'
  readonly note: string
}

/** What the site's own program for prices is told of a call. */
export interface BidderQuestion {
  /** '': it is about the price in the offer, for all sites. */
  readonly home: SiteName | ''
  readonly tasks: number
  /** Of a task, like memory, graphics processors and walltime. */
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  /** Tasks that could start at once. */
  readonly slots: number
  /** Of the price list: its name, its price of a core-hour, and the factor that the load gives. */
  readonly row: string
  readonly coreHour: Microcredits
  readonly factorPermille: number
  readonly coresFree: number
  readonly coresTotal: number
  /** Tasks that wait at the scheduler. */
  readonly waiting: number
  /** What the home owes us, with all that is reserved, and the most that it may. */
  readonly owes: Microcredits
  readonly mayOwe: Microcredits
  readonly reputation: number
  readonly answerMs: number
}

export type Effect =
  | { readonly kind: 'send'; readonly to: SiteName; readonly message: Message }
  /** Sign our newest head, and prove to a peer that it continues the head that the peer holds. */
  | {
      readonly kind: 'showHead'
      readonly to: SiteName
      /** Sizes of two heads that the peer holds, 0 for none; at most the ledger's size. */
      readonly known: number
      readonly also: number
      /** Roots that we have signed for these sizes, hexadecimal; our tree must have them. */
      readonly roots: readonly { readonly size: number; readonly root: string }[]
    }
  /** Show the same newest head to several witnesses; `known` as in `showHead`. */
  | {
      readonly kind: 'showHeads'
      readonly to: readonly { readonly site: SiteName; readonly known: number }[]
    }
  /** Prove that a hold is in our log, under a head that the witnesses have cosigned. */
  | {
      readonly kind: 'proveHold'
      readonly to: SiteName
      readonly hold: Sid
      readonly index: number
      readonly note: string
    }
  /** Replay a home's log up to a cosigned head: does its allocation cover the hold? */
  | {
      readonly kind: 'replayPayer'
      readonly home: SiteName
      readonly hold: Sid
      readonly size: number
      /** Hexadecimal. */
      readonly root: string
      /**
       * The home's epoch, and the sites that must have closed the one before; none in the first.
       */
      readonly epoch: number
      readonly closedBy: readonly SiteName[]
    }
  /**
   * Send entries of our log to `to` in a message `history`: statements between the two of us after
   * these numbers, and public statements after the cursor. `issued` is the last statement of `to`
   * that it has itself. Without it, only our own statements are sent, and nothing says that these
   * are all.
   */
  | {
      readonly kind: 'tellHistory'
      readonly to: SiteName
      readonly issued?: { readonly e: number; readonly n: number }
      readonly received: { readonly e: number; readonly n: number }
      readonly cursor: string
    }
  /** Raise the high-water mark to the newest head, before anything else of the step is sent. */
  | { readonly kind: 'raiseMark' }
  /** Show an operator something urgent. */
  | { readonly kind: 'alarm'; readonly detail: string }
  /** Read entries of our log; `entriesRead` returns them. */
  | {
      readonly kind: 'readEntries'
      readonly search: EvidenceSearch
      readonly entries: readonly EntryName[]
    }
  /** Send `to` proofs that these statements of its own are in our log, all under one head. */
  | {
      readonly kind: 'giveReceipts'
      readonly to: SiteName
      readonly numbers: readonly ReceiptNumber[]
    }
  /** Store the text of a ledger snapshot beside the log. */
  | { readonly kind: 'storeSnapshot'; readonly size: number; readonly text: string }
  /** Remove the entries below from the database; `entriesDropped` follows. */
  | { readonly kind: 'dropEntries'; readonly below: number }
  /**
   * Look whether receipts prove two statements of `site` (us) at one index of a log. If so,
   * `placeTaken` follows.
   */
  | {
      readonly kind: 'readPlaces'
      readonly site: SiteName
      readonly places: readonly string[]
    }
  | { readonly kind: 'publishOffer'; readonly note: string }
  /** Send a call for bids to every member, by gossip. */
  | { readonly kind: 'publishCall'; readonly note: string }
  /** Connect again: the member list or an address has changed. */
  | { readonly kind: 'connectMembers' }
  /** Open a link to a site that is no neighbour; `peerCameUp` or `peerNotReached` follows. */
  | { readonly kind: 'reach'; readonly site: SiteName }
  /** Tell what waits in `notices`; `noticeGiven` follows for each. */
  | { readonly kind: 'giveNotices' }
  /** Ask the site's own program for the price of a call; `bidderAnswered` follows. */
  | { readonly kind: 'askBidder'; readonly question: string; readonly about: BidderQuestion }
  /** Fetch a tranche's inputs from its home and lay out its tasks' directories. */
  | { readonly kind: 'stageTranche'; readonly tranche: TrancheId }
  | { readonly kind: 'submitTranche'; readonly tranche: TrancheId }
  /** Without `tasks` all of them. */
  | { readonly kind: 'cancelTranche'; readonly tranche: TrancheId; readonly tasks?: Ranges }
  /** Do the tranche's first open order (`hostOrders`); `orderDone` or `orderFailed` follows. */
  | { readonly kind: 'controlTranche'; readonly tranche: TrancheId; readonly n: number }
  /** Store the files that a task left as a tree. */
  | { readonly kind: 'collectTask'; readonly tranche: TrancheId; readonly task: number }
  /** Remove a finished tranche from the scheduler, and its directories. */
  | { readonly kind: 'removeTranche'; readonly tranche: TrancheId; readonly contract: ContractId }
  | {
      readonly kind: 'takeResult'
      readonly job: JobId
      readonly task: number
      readonly tranche: TrancheId
      readonly host: SiteName
      readonly tree: string
    }
  /** Merge the parents' files with the inputs sent; `inputsLaid` or `inputsNotLaid` follows. */
  | {
      readonly kind: 'layInputs'
      readonly job: JobId
      readonly wish: number
      readonly tasks: Ranges
    }
  /** Drop the inputs of a job that has ended, and all files of one that was forgotten. */
  | { readonly kind: 'releaseInputs'; readonly job: JobId }
  | { readonly kind: 'answer'; readonly request: string; readonly answer: Answer }
  /** Notify watchers of this job. */
  | { readonly kind: 'jobChanged'; readonly job: JobId }

/** The answer to a caller of the local API, or to a site that joins. */
export type Answer =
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
  | ({ readonly kind: 'spoken' } & OperatorResponse)
  | ({ readonly kind: 'quoted' } & Quoted)
  | ({ readonly kind: 'estimated' } & Estimated)
  | { readonly kind: 'joined'; readonly encoded: string }
  | { readonly kind: 'refused'; readonly code: string; readonly detail: string }
