// The events that a step of the machine handles, named in the past tense. Time and randomness come
// with the event. Results and failures of effects are events too. `request` names the caller that
// waits for an answer.

import type { Hash, JobId, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { NoticeConstraints } from '../../rules/jobs/constraints.ts'
import type { Past } from '../../rules/jobs/inherit.ts'
import type { SignedJob } from '../../rules/jobs/job.ts'
import type { JobRequest } from '../../rules/jobs/request.ts'
import type { Unreturned } from '../../rules/jobs/unreturned.ts'
import type { FederationPolicy, GrantFields } from '../../rules/ledger/statement.ts'
import type { InputTree } from '../../rules/market/contract.ts'
import type { KeptOffer } from '../../rules/market/offer.ts'
import type { WishedJob } from './current-job.ts'
import type { EvidenceSearch, Included } from './effects.ts'
import type { Message } from './messages.ts'
import type { OperatorRequest } from './operator-requests.ts'
import type { UsageReport } from './relation-records.ts'
import type { CapacityRecord, InheritedInputs } from './tables.ts'
import type { HeardProject, KnownKey } from './user-records.ts'

/** The terms of the federation that the founder's operator sets. */
export type PolicyConstraint = Omit<FederationPolicy, 'about' | 'version'>

/** The state of one task as the scheduler reports it. */
export interface ObservedTask {
  readonly tranche: TrancheId
  readonly task: number
  readonly status:
    | { readonly kind: 'queued'; readonly held?: true }
    | {
        readonly kind: 'running'
        readonly startedEpochMs: number
        readonly suspended?: true
      }
    | {
        readonly kind: 'ended'
        /** stopped: by somebody at the site, in the scheduler itself. */
        readonly how: 'exited' | 'walltime' | 'memory' | 'cancelled' | 'stopped' | 'lost'
        readonly exitCode: number
        readonly startedEpochMs: number
        readonly endedEpochMs: number
        /** Missing when the scheduler has not measured them. */
        readonly cpuMs?: number
        readonly memoryBytesPeak?: number
        /** What the scheduler says of an end that was not the command's own. */
        readonly words?: string
      }
}

/** What the site's own program for prices has said about a call. */
export type BidderResponse =
  /** Of the price list and of the load what it does not say. */
  | { readonly kind: 'price'; readonly factorPermille?: number; readonly row?: string }
  | { readonly kind: 'refuse'; readonly words: string }
  /** It has not answered, or nothing that can be read. */
  | { readonly kind: 'nothing'; readonly why: string }

export type Event = { readonly at: number } & (
  | { readonly kind: 'started'; readonly addresses: readonly string[] }
  /** The config was read again; `self` has the new values from this step on. */
  | { readonly kind: 'configured' }
  /** Stop taking new work, or start again. */
  | {
      readonly kind: 'drainRequested'
      readonly request: string
      readonly drain: boolean
      readonly reason: string
    }
  /** The administrator ends jobs of other sites here. */
  | {
      readonly kind: 'guestsEndRequested'
      readonly request: string
      readonly tranches: readonly TrancheId[]
      readonly reason: string
    }
  /** A deadline of `wakeAt` has passed. */
  | { readonly kind: 'woken' }
  | { readonly kind: 'messageReceived'; readonly from: SiteName; readonly encoded: string }
  /** A message to our own site: home and host of one site use the same messages as two sites. */
  | { readonly kind: 'messageDelivered'; readonly message: Message }
  | { readonly kind: 'peerCameUp'; readonly site: SiteName }
  | { readonly kind: 'peerWentDown'; readonly site: SiteName }
  /** A link that the effect `reach` asked for could not be made. */
  | { readonly kind: 'peerNotReached'; readonly site: SiteName }
  /** An offer by gossip that the topic's validator has accepted. */
  | { readonly kind: 'offerHeard'; readonly kept: KeptOffer }
  /** A call for bids of `from`, by gossip, that the topic's validator has accepted. */
  | { readonly kind: 'callHeard'; readonly from: SiteName; readonly note: string }
  | { readonly kind: 'capacityObserved'; readonly capacity: CapacityRecord }
  /** The notice of this time was taken, or given up. */
  | {
      readonly kind: 'noticeGiven'
      readonly key: string
      readonly epochMs: number
      readonly taken: boolean
    }
  /** The result of `askBidder`. */
  | {
      readonly kind: 'bidderAnswered'
      readonly question: string
      readonly answer: BidderResponse
    }
  | {
      readonly kind: 'jobSubmitted'
      readonly request: string
      readonly job: SignedJob
      /** The owner's wishes that came with it. Their signature was checked, too. */
      readonly alter?: JobRequest
      /** What the owner wishes for all jobs; `alter` counts over it. */
      readonly usual?: NoticeConstraints
    }
  /** What would this job cost? Its document was checked; nobody has signed it. */
  | { readonly kind: 'quoteRequested'; readonly request: string; readonly document: WishedJob }
  /** The same by the offers that are known, without a question to a site. */
  | { readonly kind: 'estimateRequested'; readonly request: string; readonly document: WishedJob }
  /** Whose a key is was proven by `how`, and checked. */
  | {
      readonly kind: 'keyProven'
      readonly request: string
      readonly key: string
      readonly proven: Omit<KnownKey, 'sinceEpochMs' | 'state'>
    }
  /** `key` is its beginning. */
  | {
      readonly kind: 'keyRemoved'
      readonly request: string
      readonly user: string
      readonly key: string
    }
  /** The authority of a project has answered. */
  | { readonly kind: 'projectHeard'; readonly project: string; readonly heard: HeardProject }
  /** Somebody has spoken for the whole site. */
  | { readonly kind: 'acted'; readonly who: string; readonly what: string; readonly entry?: number }
  | { readonly kind: 'personForgotten'; readonly request: string; readonly user: string }
  | {
      readonly kind: 'userErased'
      readonly request: string
      readonly user: string
      readonly pseudonym: string
    }
  | { readonly kind: 'cancelRequested'; readonly request: string; readonly job: JobId }
  /** A signed request about a job. It was checked: the owner or an operator has signed it. */
  | {
      readonly kind: 'verbRequested'
      readonly request: string
      readonly job: JobId
      readonly asked: JobRequest
      /** The operator's name; absent when the owner asked. */
      readonly operator?: string
    }
  | {
      readonly kind: 'inviteRequested'
      readonly request: string
      readonly secretHash: Hash
      readonly expiresEpochMs: number
    }
  | {
      readonly kind: 'policyRequested'
      readonly request: string
      readonly policy: PolicyConstraint
    }
  | { readonly kind: 'grantRequested'; readonly request: string; readonly grant: GrantFields }
  /** A home asks for more of a project's allowance. */
  | {
      readonly kind: 'sliceRequested'
      readonly request: string
      readonly project: string
      readonly grantee: SiteName
      /** What its dearest task that waits may cost. */
      readonly wanted: Microcredits
    }
  /** A home has reported its use of allocations that this site granted. */
  | { readonly kind: 'usageReported'; readonly home: SiteName; readonly usage: UsageReport }
  /** A peer holds a head with our signature that is not in our log. */
  | { readonly kind: 'headDenied'; readonly from: SiteName; readonly size: number }
  /** Our head of that size was signed and shown. */
  | { readonly kind: 'headShown'; readonly size: number; readonly note: string }
  /**
   * The result of `replayPayer`: whether the home's allocation covers the hold, and if not, why.
   */
  | {
      readonly kind: 'payerReplayed'
      readonly hold: Hash
      readonly holds: boolean
      readonly detail: string
    }
  /** The result of `readEntries`, in the order asked; '' for an entry that is missing. */
  | {
      readonly kind: 'entriesRead'
      readonly search: EvidenceSearch
      readonly notes: readonly string[]
    }
  | { readonly kind: 'snapshotRequested'; readonly request: string }
  /**
   * An operator wants to drop the entries below `below`. Two mirrors have them, and they are old
   * enough. `snapshot` is the size of a snapshot whose text is here. `sites` are the sites that
   * have issued or received statements there.
   */
  | {
      readonly kind: 'pruneRequested'
      readonly request: string
      readonly below: number
      readonly snapshot: number
      readonly sites: readonly SiteName[]
    }
  | { readonly kind: 'entriesDropped'; readonly below: number }
  /** Two receipts put different statements at the same index of one log. */
  | { readonly kind: 'placeTaken'; readonly first: Included; readonly second: Included }
  | { readonly kind: 'joinRequested'; readonly request: string; readonly encoded: string }
  | {
      readonly kind: 'creditRequested'
      readonly request: string
      readonly site: SiteName
      readonly limit: Microcredits
    }
  | {
      readonly kind: 'operatorRequested'
      readonly request: string
      readonly asked: OperatorRequest
    }
  | { readonly kind: 'trancheStaged'; readonly tranche: TrancheId }
  | {
      readonly kind: 'trancheStagingFailed'
      readonly tranche: TrancheId
      /** This site can never stage it: the spool is full, or the manifest is bad. */
      readonly permanent: boolean
      readonly detail: string
    }
  | { readonly kind: 'trancheSubmitted'; readonly tranche: TrancheId; readonly localId: string }
  | { readonly kind: 'trancheSubmitRefused'; readonly tranche: TrancheId; readonly detail: string }
  | { readonly kind: 'trancheSubmitFailed'; readonly tranche: TrancheId; readonly detail: string }
  /** The scheduler has answered an order; `words` is '' when it was done, else the reason. */
  | {
      readonly kind: 'orderDone'
      readonly tranche: TrancheId
      readonly n: number
      readonly words: string
    }
  /** An order had an error, and may or may not have been done. */
  | {
      readonly kind: 'orderFailed'
      readonly tranche: TrancheId
      readonly n: number
      readonly detail: string
    }
  | { readonly kind: 'tasksObserved'; readonly tasks: readonly ObservedTask[] }
  | {
      readonly kind: 'taskCollected'
      readonly tranche: TrancheId
      readonly task: number
      readonly tree: Hash
      readonly treeBytes: number
      readonly missing: readonly string[]
      readonly unreturned?: Unreturned
      /** The end that was requested. The tree of a requeued task is its whole directory. */
      readonly how?: 'requeued' | 'cancelled'
    }
  | {
      readonly kind: 'taskCollectFailed'
      readonly tranche: TrancheId
      readonly task: number
      readonly detail: string
    }
  | { readonly kind: 'trancheRemoved'; readonly tranche: TrancheId }
  /** The effect `layInputs` has made the inputs of `tasks`, with the files that `from` left. */
  | {
      readonly kind: 'inputsLaid'
      readonly job: JobId
      readonly wish: number
      readonly tasks: Ranges
      readonly inputs: InputTree
      readonly past: Past
      readonly from: InheritedInputs['from']
    }
  | {
      readonly kind: 'inputsNotLaid'
      readonly job: JobId
      readonly wish: number
      readonly tasks: Ranges
      /** Trying again is useless, for example with too many files. */
      readonly permanent: boolean
      readonly detail: string
    }
  | {
      readonly kind: 'resultTaken'
      readonly job: JobId
      readonly task: number
      readonly tranche: TrancheId
    }
  | {
      readonly kind: 'resultFailed'
      readonly job: JobId
      readonly task: number
      readonly tranche: TrancheId
      /** The home itself cannot keep the results: its spool is full. */
      readonly here?: boolean
      readonly detail: string
    }
)

export type EventKind = Event['kind']
export type EventOf<K extends EventKind> = Extract<Event, { kind: K }>
