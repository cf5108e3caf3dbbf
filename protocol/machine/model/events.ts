// Defines the events that a step of the state machine handles, named in the past tense. Time and
// randomness arrive with the event. Results and failures of effects are events too. `request`
// identifies the caller that is waiting for a response.

import type { ContractId, Hash, JobId, SiteName, TrancheId } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { NoticeConstraints } from '../../rules/jobs/constraints.ts'
import type { CopyBackReport } from '../../rules/jobs/data/copy-back-report.ts'
import type { Spoiler } from '../../rules/jobs/data/spoiled-runs.ts'
import type { UploadReport } from '../../rules/jobs/data/upload-report.ts'
import type { SignedJob } from '../../rules/jobs/job.ts'
import type { TaskMetrics } from '../../rules/jobs/metrics/task-metrics.ts'
import type { NativeRow, NativeUpdate } from '../../rules/jobs/native/native-job.ts'
import type { JobRequest } from '../../rules/jobs/request.ts'
import type { Unreturned } from '../../rules/jobs/unreturned.ts'
import type { FederationPolicy, GrantFields } from '../../rules/ledger/statement.ts'
import type { QueueCalendar } from '../../rules/market/calendar.ts'
import type { JobPieces } from '../../rules/market/locality/pieces.ts'
import type { Staged } from '../../rules/market/locality/staged.ts'
import type { ForeignOffer, StoredOffer } from '../../rules/market/offer.ts'
import type { TaskRefusal } from '../../rules/market/task-refusal.ts'
import type { CapacityRecord } from './capacity-records.ts'
import type { ConstrainedJob } from './current-job.ts'
import type { EvidenceSearch, Included } from './effects.ts'
import type { HomeFileEvent } from './home-file-events.ts'
import type { Message } from './messages.ts'
import type { NativeJob, ProxyJob } from './native-records.ts'
import type { OperatorRequest } from './operator-requests.ts'
import type { UsageReport } from './relation-records.ts'
import type { RequestVerdict, TestName } from './request-records.ts'
import type { TimeDoubt } from './time-doubt.ts'
import type {
  CachedProject,
  ClaimedGroups,
  KnownKey,
  NewToken,
  PayerName,
  StoredAllowance,
  StoredVouch,
} from './user-records.ts'

/** The federation policy as set by the founding site's operator. */
export type PolicyRequest = Omit<FederationPolicy, 'about' | 'version'>

/** The state of one task as the scheduler reports it. */
export interface ObservedTask {
  readonly tranche: TrancheId
  readonly task: number
  /** Set if the task was submitted with a start time. */
  readonly isRental?: true
  readonly status:
    | {
        readonly kind: 'queued'
        readonly held?: true
        /** [COPY-2] The task has its cores, and waits for `openGate`. */
        readonly isAtGate?: true
        /** The scheduler's pending reason. It is reported only with `isDelayed` [RUN-16]. */
        readonly words?: string
        readonly isDelayed?: true
        /** [RUN-17] The scheduler's estimate of the start, if it is to be reported. */
        readonly expectedEpochMs?: number
      }
    | {
        readonly kind: 'running'
        readonly startedEpochMs: number
        readonly suspended?: true
        readonly node?: string
      }
    | (TaskMetrics & {
        readonly kind: 'ended'
        /** How the task ended. `stopped` means cancelled at the site, directly in the scheduler. */
        readonly how: 'exited' | 'walltime' | 'memory' | 'cancelled' | 'stopped' | 'lost'
        readonly exitCode: number
        /** [UNIT-3] The task's share of the core time that the scheduler allocated, if known. */
        readonly coreMs?: number
        readonly startedEpochMs: number
        readonly endedEpochMs: number
        /** The scheduler's message if the command did not exit by itself. */
        readonly words?: string
        readonly node?: string
        /** [FAIL-10] Only with `lost`: the command did not start. */
        readonly isSetupFailure?: true
      })
}

/** The pricing program's response to a call. */
export type BidderResponse =
  /** Omitted values come from the price list and the load. */
  | { readonly kind: 'price'; readonly factorPermille?: number; readonly row?: string }
  | { readonly kind: 'refuse'; readonly words: string }
  /** The program did not respond, or its response was unreadable. */
  | { readonly kind: 'nothing'; readonly why: string }

export type Event = { readonly at: number; readonly doubt?: TimeDoubt } & (
  | { readonly kind: 'clockAdvanced'; readonly byMs: number }
  | {
      readonly kind: 'started'
      readonly addresses: readonly string[]
      /** [FAILOVER-10] The previous leader did not stop in order, and may still write files. */
      readonly isForcedTakeover?: boolean
    }
  /** The configuration was reloaded; `self` has the new values from this step on. */
  | { readonly kind: 'configured' }
  /** Stop or resume accepting new work. */
  | {
      readonly kind: 'drainRequested'
      readonly request: string
      readonly drain: boolean
      /** The end of a downtime to announce. */
      readonly untilEpochMs?: number
      readonly reason: string
    }
  /** The administrator cancels guest jobs at this site. */
  | {
      readonly kind: 'guestsEndRequested'
      readonly request: string
      readonly tranches: readonly TrancheId[]
      readonly reason: string
    }
  /** The deadline returned by `wakeAt` has passed. */
  | { readonly kind: 'woken' }
  | { readonly kind: 'messageReceived'; readonly from: SiteName; readonly encoded: string }
  /**
   * A message from this site to itself. Its home and host roles use the same messages as two sites.
   */
  | { readonly kind: 'messageDelivered'; readonly message: Message }
  /** `clockAheadMs` is a lower bound on the offset of the peer's clock; absent if none was seen. */
  | { readonly kind: 'peerCameUp'; readonly site: SiteName; readonly clockAheadMs?: number }
  | { readonly kind: 'peerWentDown'; readonly site: SiteName }
  /** A connection requested by the `reach` effect has failed. */
  | { readonly kind: 'peerNotReached'; readonly site: SiteName }
  /** An offer was received by gossip and accepted by the topic's validator. */
  | { readonly kind: 'offerReceived'; readonly kept: StoredOffer | ForeignOffer }
  /** A call for bids from `from` was received by gossip and accepted by the topic's validator. */
  | { readonly kind: 'callReceived'; readonly from: SiteName; readonly note: string }
  | { readonly kind: 'capacityObserved'; readonly capacity: CapacityRecord }
  /** The notification with this timestamp was delivered (`taken`) or abandoned. */
  | {
      readonly kind: 'noticeDelivered'
      readonly key: string
      readonly epochMs: number
      readonly taken: boolean
    }
  /** The result of `readCalendar`. `queues` is absent after a failure. */
  | { readonly kind: 'calendarRead'; readonly queues?: readonly QueueCalendar[] }
  /** The result of `testRequest`, and the number of scheduler commands that it took. */
  | {
      readonly kind: 'requestTested'
      readonly test: TestName
      readonly verdict: RequestVerdict
      readonly commands: number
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
      /** The constraints submitted with the job. Their signature has been verified too. */
      readonly alter?: JobRequest
      /** The owner's defaults for all jobs; `alter` overrides them. */
      readonly usual?: NoticeConstraints
      /** [ARCHIVE-6] Its owner will fetch the results, or copy them back. */
      readonly isAwaited?: true
      /** The job's id in the site's own scheduler, which becomes its number [JOB-19]. */
      readonly number?: number
      /** [NATIVE-11] The first of the numbers that were reserved for its tasks. */
      readonly firstTaskNumber?: number
      /** [NATIVE-1] The job is in that scheduler already. */
      readonly native?: Pick<
        NativeJob,
        'id' | 'scheduler' | 'isTranslated' | 'taskIndices' | 'staysBecause'
      >
      readonly proxy?: ProxyJob
      readonly pieces?: JobPieces
    }
  /** [NATIVE-11] Reserves numbers for the tasks of an array, whose script must contain them. */
  | { readonly kind: 'taskNumbersRequested'; readonly request: string; readonly count: number }
  /** Requests a quote for a job. Its document is validated but unsigned. */
  | {
      readonly kind: 'quoteRequested'
      readonly request: string
      readonly document: ConstrainedJob
      readonly pieces?: JobPieces
    }
  /** Requests an estimate from the cached offers, without contacting any site. */
  | {
      readonly kind: 'estimateRequested'
      readonly request: string
      readonly document: ConstrainedJob
    }
  /** The ownership of a key was proven by the method `how`, and verified. */
  | {
      readonly kind: 'keyProven'
      readonly request: string
      readonly key: string
      readonly proven: Omit<KnownKey, 'sinceEpochMs' | 'state'>
      /** [LOGIN-5] The key that authorizes this one, if a key does. */
      readonly approvedBy: string | undefined
    }
  | {
      readonly kind: 'tokenAdded'
      readonly request: string
      readonly key: string
      readonly token: NewToken
      /** The user's key that requests the token, unless the administrator or a host does. */
      readonly approvedBy: string | undefined
    }
  | {
      readonly kind: 'tokenBudgetChanged'
      readonly request: string
      readonly key: string
      readonly budget: Microcredits
      /** As in `tokenAdded`. */
      readonly approvedBy: string | undefined
    }
  /** The signatures of the notes have been verified. */
  | {
      readonly kind: 'keysVouched'
      readonly request: string
      readonly user: string
      readonly vouches: readonly StoredVouch[]
    }
  /** `key` is a prefix of the key. */
  | {
      readonly kind: 'keyRemoved'
      readonly request: string
      readonly user: string
      readonly key: string
      /** Set if a browser ends its own login. It can then log in again with the same key. */
      readonly isLogout?: true
    }
  /** The authority of a project has responded. */
  | { readonly kind: 'projectReceived'; readonly project: string; readonly heard: CachedProject }
  | {
      readonly kind: 'allowanceSet'
      readonly request: string
      readonly wanted: Omit<StoredAllowance, 'renewal'>
      /** Adds a grant to the active allowance instead of replacing it. */
      readonly isAdded?: boolean
    }
  | ({ readonly kind: 'allowanceRemoved'; readonly request: string } & PayerName)
  /** A user has signed in at the OpenID Connect provider. */
  | ({ readonly kind: 'groupsClaimed'; readonly user: string } & Omit<ClaimedGroups, 'epochMs'>)
  /** An administrative action was performed, to be recorded in the admin log. */
  | {
      readonly kind: 'acted'
      readonly who: string
      readonly what: string
      readonly entry?: number
      readonly byToken?: true
    }
  | { readonly kind: 'userRemoved'; readonly request: string; readonly user: string }
  | {
      readonly kind: 'userErased'
      readonly request: string
      readonly user: string
      readonly pseudonym: string
      /** Some of the user's archived jobs. While others remain, the response has the code `more`. */
      readonly archived?: readonly string[]
      /** The number of jobs that the preceding events have deleted. */
      readonly deleted?: number
    }
  | {
      readonly kind: 'copyBackReported'
      readonly request: string
      readonly job: JobId
      readonly report: CopyBackReport
    }
  /** `isIncomplete`: the rows lack some of the tasks that the scheduler should have. */
  | {
      readonly kind: 'nativeObserved'
      readonly job: JobId
      readonly rows: readonly NativeRow[]
      readonly isIncomplete: boolean
    }
  /** From the job's owner. `signed` and `alter` are the verified notes of `update.leave`. */
  | {
      readonly kind: 'nativeUpdated'
      readonly request: string
      readonly job: JobId
      readonly update: NativeUpdate
      /** [STAY-5] The settings that kept the job have changed. */
      readonly isReconsidered?: true
      readonly signed?: SignedJob
      /** The stored trees of `update.outputs`. */
      readonly trees?: readonly {
        readonly task: number
        readonly tree: Hash
        readonly bytes: number
      }[]
      readonly alter?: JobRequest
      readonly pieces?: JobPieces
    }
  | { readonly kind: 'resultsFetched'; readonly job: JobId }
  | { readonly kind: 'cancelRequested'; readonly request: string; readonly job: JobId }
  /**
   * A request on a job, verified to be signed by its owner or an operator. `asked` is the request.
   */
  | {
      readonly kind: 'verbRequested'
      readonly request: string
      readonly job: JobId
      readonly asked: JobRequest
      /** [SHARE-3] The size of the new inputs that the job now retains. */
      readonly addedInputBytes?: number
      /** The operator's name; absent if the owner made the request. */
      readonly operator?: string
    }
  | {
      readonly kind: 'inviteRequested'
      readonly request: string
      readonly secretHash: Hash
      readonly expiresEpochMs: number
      readonly note?: string
      /** The key of the login or browser that requests it. Undefined on the admin socket. */
      readonly issuer: string | undefined
    }
  | { readonly kind: 'inviteRevoked'; readonly request: string; readonly secretHash: Hash }
  | {
      readonly kind: 'policyRequested'
      readonly request: string
      readonly policy: PolicyRequest
    }
  | { readonly kind: 'grantRequested'; readonly request: string; readonly grant: GrantFields }
  /** A home requests more of a project's allowance. */
  | {
      readonly kind: 'sliceRequested'
      readonly request: string
      readonly project: string
      readonly grantee: SiteName
      /** Maximum cost of the home's most expensive pending task. */
      readonly wanted: Microcredits
    }
  /** A home has reported its use of allocations that this site granted. */
  | { readonly kind: 'usageReported'; readonly home: SiteName; readonly usage: UsageReport }
  /** A peer has a head signed by this site that does not match the local log. */
  | { readonly kind: 'headDenied'; readonly from: SiteName; readonly size: number }
  /** The local head of this size was signed and sent. */
  | { readonly kind: 'headShown'; readonly size: number; readonly note: string }
  /**
   * The result of `replayPayer`: whether the home's allocation covers the credit hold (`holds`), or
   * why not.
   */
  | {
      readonly kind: 'payerReplayed'
      readonly hold: Hash
      readonly holds: boolean
      readonly detail: string
      /** Set if the home's later holds will be rejected too. */
      readonly isFinal?: true | undefined
    }
  /** The result of `readEntries`, in the requested order; '' for a missing entry. */
  | {
      readonly kind: 'entriesRead'
      readonly search: EvidenceSearch
      readonly notes: readonly string[]
    }
  | { readonly kind: 'snapshotRequested'; readonly request: string }
  /** `state` is absent if the text could not be written, and `detail` then states why. */
  | { readonly kind: 'snapshotWritten'; readonly state?: Hash; readonly detail: string }
  /**
   * An operator requests pruning of the entries below `below`, which are old enough and stored by
   * two mirrors. `snapshot` is the size of a snapshot whose text is stored locally. `sites` are the
   * sites with unreconciled statements in that range.
   */
  | {
      readonly kind: 'pruneRequested'
      readonly request: string
      readonly below: number
      readonly snapshot: number
      readonly sites: readonly SiteName[]
    }
  | { readonly kind: 'entriesDropped'; readonly below: number }
  /** Two receipts prove different statements at the same index of one log. */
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
  | {
      readonly kind: 'trancheStagingProgressed'
      readonly tranche: TrancheId
      readonly staged: Staged
    }
  /** [ACCOUNT-5] Nothing of the earlier holders of a pool account is left. */
  | { readonly kind: 'accountCleaned'; readonly account: string; readonly assignedEpochMs: number }
  | { readonly kind: 'trancheStaged'; readonly tranche: TrancheId }
  | {
      readonly kind: 'trancheStagingFailed'
      readonly tranche: TrancheId
      /** Set if staging can never succeed: the spool is full, or the manifest is invalid. */
      readonly permanent: boolean
      /** [RUN-9] The tasks keep their attempts, because the site lacks space for now. */
      readonly refusal?: 'full'
      readonly detail: string
    }
  /** [DATA-6] Sources cannot be fetched. A failure without `task` affects every task. */
  | {
      readonly kind: 'trancheSourcesFailed'
      readonly tranche: TrancheId
      readonly failures: readonly { readonly task?: number; readonly detail: string }[]
    }
  | { readonly kind: 'trancheSubmitted'; readonly tranche: TrancheId; readonly localId: string }
  | ({ readonly kind: 'trancheSubmitRefused'; readonly tranche: TrancheId } & TaskRefusal)
  | { readonly kind: 'trancheSubmitFailed'; readonly tranche: TrancheId; readonly detail: string }
  /** [PEERS-1] The address of a rented machine at this host is known, or has changed. */
  | {
      readonly kind: 'machineLocated'
      readonly contract: ContractId
      readonly task: number
      readonly address: string
    }
  /** The scheduler has processed a control command. `words` is '' on success, else the reason. */
  | {
      readonly kind: 'commandDone'
      readonly tranche: TrancheId
      readonly n: number
      readonly words: string
    }
  /** A control command failed with an error and may or may not have taken effect. */
  | {
      readonly kind: 'commandFailed'
      readonly tranche: TrancheId
      readonly n: number
      readonly detail: string
    }
  | { readonly kind: 'tasksObserved'; readonly tasks: readonly ObservedTask[] }
  | {
      readonly kind: 'taskCollected'
      readonly tranche: TrancheId
      readonly task: number
      /** '' if inputs were missing, or a checkpoint is unusable for the reason in `unreturned`. */
      readonly tree: Hash | ''
      readonly treeBytes: number
      readonly missing: readonly string[]
      readonly unreturned?: Unreturned
      readonly upload?: UploadReport
      /** The outcome that was requested. The tree of a requeued task is its checkpoint. */
      readonly how?: 'requeued' | 'cancelled'
      /** [HOST-6] The run does not count. [HOST-7] It may be free of charge. */
      readonly spoiled?: { readonly by: Spoiler; readonly isFree: boolean }
      /** [OUTSIDE-3] The `peer` of the task's report. */
      readonly peer?: string
    }
  | {
      readonly kind: 'taskCollectFailed'
      readonly tranche: TrancheId
      readonly task: number
      readonly detail: string
    }
  | { readonly kind: 'trancheRemoved'; readonly tranche: TrancheId }
  | HomeFileEvent
)

export type EventKind = Event['kind']
export type EventOf<K extends EventKind> = Extract<Event, { kind: K }>
