// Defines the records of a home: its users' jobs, and their auctions, contracts, tranches and
// tasks.

import type { ContractId, Hash, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { LostCheckpoint } from '../../rules/jobs/checkpoint.ts'
import type { CopyBackReport } from '../../rules/jobs/data/copy-back-report.ts'
import type { UploadTotals } from '../../rules/jobs/data/upload-report.ts'
import type { TaskReport, UsageTotal } from '../../rules/jobs/run.ts'
import type { TaskReason } from '../../rules/jobs/task-reason.ts'
import type { AsOwner } from '../../rules/jobs/users/as-owner.ts'
import type { Wait } from '../../rules/jobs/wait-reason.ts'
import type { Rates } from '../../rules/ledger/tariff.ts'
import type { Allocated } from '../../rules/market/allocation-unit.ts'
import type { IneligibleReason } from '../../rules/market/announce.ts'
import type { Transfer } from '../../rules/market/award.ts'
import type { Bid, BidRefusalReason } from '../../rules/market/bid.ts'
import type { InputTree } from '../../rules/market/contract.ts'
import type { LossReason, LostWork } from '../../rules/market/lost-work.ts'
import type { BidPrices } from '../../rules/market/price-limits.ts'
import type { FailedAt, Place } from './failure-records.ts'
import type { NativeJob, ProxyJob } from './native-records.ts'
import type { CopyMark, Race } from './race-records.ts'

export interface Job {
  readonly id: JobId
  readonly sid: Sid
  /** [JOB-19] The id that users see. A job without one is shown by the decimal form of `id`. */
  readonly number?: number
  /** The first of `total` consecutive numbers for the tasks. Only an array has it. */
  readonly firstTaskNumber?: number
  readonly name: string
  readonly user: string
  readonly submittedEpochMs: number
  /** Orders the jobs with the same `submittedEpochMs`. Defaults to 0. */
  readonly sequence?: number
  readonly total: number
  /** Unplaced tasks that are eligible for placement. */
  readonly waiting: Ranges
  /** Tasks that are not eligible yet; see control-records.ts. */
  readonly parked: Ranges
  readonly done: number
  readonly failed: number
  readonly cancelled: number
  readonly spent: Microcredits
  /** Amount refunded by the administrator. It does not restore the job's budget. */
  readonly refunded?: Microcredits
  /** Sum of the caps of the unresolved credit holds. */
  readonly reserved: Microcredits
  readonly round: number
  /** Number of consecutive rounds that placed nothing. */
  readonly idleRounds: number
  readonly lastProgressEpochMs: number
  readonly contracts: readonly ContractId[]
  readonly state: JobState
  /** One-line status shown to users. */
  readonly note: string
  /** The reason code for `note`, if that explains why tasks are pending. */
  readonly wait?: Wait
  /** When parked tasks last became eligible. Absent if none did. */
  readonly eligibleEpochMs?: number
  /** Set once the job is included in a monthly job count (usage-months.ts). */
  readonly counted?: 1
  /** [SHARE-3] The size of the inputs at submission and of those added since, if there are any. */
  readonly inputBytes?: number
  /** [ARCHIVE-4] Set once its results have been deleted on request. */
  readonly isPurged?: true
  /** The owner's latest report. Absent if no command copies the results back. */
  readonly copyBack?: CopyBackReport
  /** [ARCHIVE-6] When its results reached its owner. Absent if nobody awaits them here. */
  readonly delivered?: 'awaited' | number
  /** [MISS-9] The tasks that have a discarded run. */
  readonly discardedTasks?: Ranges
  /** [JOB-18] The job from which this one was resubmitted. */
  readonly rerunOf?: JobId
  /** [JOB-18] The latest jobs that were resubmitted from this one, oldest first. */
  readonly reruns?: readonly JobId[]
  /** [TRANCHE-4] Why results wait at a host. Empty once the results of a task have arrived. */
  readonly resultsWait?: string
  /** [HOST-6] The recorder has obstructed one of its tasks. */
  readonly isUnrecorded?: true
  /** Number of tasks with files that were not returned, and the first of these tasks. */
  readonly incomplete?: { readonly tasks: number; readonly first: number }
  /** [RUN-15] Number of attempts whose checkpoint is missing or incomplete, and the last one. */
  readonly lostCheckpoints?: { readonly count: number; readonly last: LostCheckpoint }
  /** [ADOPT-3] The tranches that have `adoption`. */
  readonly adoptable?: readonly TrancheId[]
  /** [ADOPT-7] The total of the runs that were lost while their host was silent. */
  readonly lostWork?: LostWork
  /** [PLACE-4] What the finished tasks have uploaded to `out_to`. */
  readonly uploads?: UploadTotals
  readonly rental?: RentalState
  /** [NATIVE-1] Present if its owner has submitted the job to the home's scheduler. */
  readonly native?: NativeJob
  readonly proxy?: ProxyJob
  /** [RACE-1] Its queued tasks that have had copies. */
  readonly races?: readonly Race[]
  /** The preemptions of all its tasks together; absent if there are none. */
  readonly preempted?: Preempted
  /** [PEERS-2] The addresses of a rental's machines, and who reported them; '' if unknown. */
  readonly peers?: readonly { readonly contract: ContractId | ''; readonly address: string }[]
  /** Hosts that returned tasks of this job, oldest first. */
  readonly refusedBy?: readonly ReturnedBy[]
  /** [FAIL-6] The sites and nodes at which its tasks fail through no fault of the job. */
  readonly failsAt?: readonly FailedAt[]
}

/** [ASSIGN-1] `user` may enter this machine of a rental. The owner's `key` has signed `note`. */
export interface StoredAssignment {
  readonly task: number
  readonly user: string
  readonly key: string
  readonly note: string
}

export interface RentalState {
  readonly startEpochMs: number
  /** [RENT-8] Never reset. */
  readonly confirmed: boolean
  /** [RENT-9] Set once the rental has fallen through. */
  readonly failure?: RentalFailure
}

export const rentalFailureReasons = [
  /** The machines or the price of the quote are no longer available. */
  'taken',
  /** The allowance, token budget, allocation or credit does not cover the cost. */
  'funds',
  /** The home's queue is at its limit. */
  'queue',
  /** A site did not bid, or did not reserve a machine. */
  'refused',
  'unconfirmed',
  /** A site lost or released a machine after the confirmation. */
  'lost',
] as const

export interface RentalFailure {
  readonly reason: (typeof rentalFailureReasons)[number]
  readonly detail: string
}

/** [RENT-8] The progress of the tranche of one rented machine. */
export interface Machine {
  /** `scheduled`: the host's scheduler has it. `confirmed`: all schedulers have their machines. */
  readonly stage: 'requested' | 'scheduled' | 'confirmed'
  /** The end of its lease once it is confirmed. */
  readonly leaseUntilEpochMs: number
}

export interface ReturnedBy {
  readonly site: SiteName
  readonly epochMs: number
  /** The reason given by the site. */
  readonly words: string
  /** Set if it refused them for a reason that is not temporary, and was not barred for that. */
  readonly isRefusal?: true
  /** [TRANCHE-10] For how long after `epochMs` it gets no task of the job. */
  readonly barredMs?: number
}

export type JobState =
  | { readonly kind: 'open'; readonly assignments?: readonly StoredAssignment[] }
  | { readonly kind: 'cancelling' }
  | {
      readonly kind: 'ended'
      readonly how: 'done' | 'failed' | 'cancelled' | 'expired'
      readonly epochMs: number
    }

export type AuctionEntry =
  | { readonly kind: 'asked' }
  | { readonly kind: 'unfit'; readonly reason: IneligibleReason; readonly detail: string }
  | {
      readonly kind: 'refused'
      readonly reason: BidRefusalReason
      readonly detail: string
      /** [BID-15] The site's scheduler rejects this request, but may accept a larger one. */
      readonly isRejection?: true
      /** [RENT-1] The refusal's `next_ms`. */
      readonly nextEpochMs?: number
    }
  | { readonly kind: 'silent' }
  | { readonly kind: 'late' }
  /** The site won, and then declined or did not respond. */
  | { readonly kind: 'withdrew'; readonly reason: string }
  | {
      readonly kind: 'bid'
      readonly bid: Bid
      readonly note: string
      readonly taskCap: Microcredits
      /** Absent if the job's inputs are small. `completionSeconds` includes its time. */
      readonly transfer?: Transfer
      readonly completionSeconds: number
      readonly expiresEpochMs: number
      readonly rank: number
      readonly awarded: number
      /** [RACE-3] The number of tasks that got a copy there; absent if none did. */
      readonly copies?: number
      /** Set if a constraint of the job excludes the bid; `detail` is shown to users. */
      readonly leftOut?: { readonly reason: ExclusionReason; readonly detail: string }
    }

export type ExclusionReason =
  | 'backlog'
  | 'too_late'
  | 'too_dear'
  | 'too_many_sites'
  | 'slow_transfer'
  | 'unreachable'

export interface Auction {
  /** 16 hex digits. */
  readonly id: string
  readonly job: JobId
  readonly round: number
  readonly openedEpochMs: number
  readonly closesEpochMs: number
  readonly closedEpochMs: number
  /** Set if no called site responded, so that the call was sent to all sites by gossip. */
  readonly gossiped: boolean
  /**
   * [ANNOUNCE-20] Set while sites that were not called have free slots for the job. Cleared if the
   * round closes without a follow-up round.
   */
  readonly hasMoreSites?: boolean
  /** [RECALL-1] Set if the round is for tasks that are queued at hosts. It awards only copies. */
  readonly isRevision?: true
  /** Present in a follow-up round: the sites that the preceding rounds called without an award. */
  readonly passedOver?: readonly SiteName[]
  /**
   * Set once the losing bidders are notified. Until then they are fallbacks if a winner declines.
   */
  readonly told: boolean
  readonly entries: Readonly<Record<string, AuctionEntry>>
  /** Ineligible sites that are not in `entries`, counted by reason [ANNOUNCE-15]. */
  readonly unnamed?: Unnamed
}

/** Number of sites by reason. */
export type Unnamed = { readonly [reason in IneligibleReason]?: number }

export interface OwnPrice {
  readonly rates: Rates
  readonly factorPermille: number
}

export interface HomeContract {
  readonly id: ContractId
  /** '' if the home is its own host, because a site cannot owe itself. */
  readonly sid: Sid | ''
  readonly job: JobId
  readonly host: SiteName
  readonly auction: string
  readonly slots: number
  readonly queueSlots: number
  /** Delay before a queue slot starts its task, according to the bid. Defaults to 0. */
  readonly queueSeconds?: number
  /** [SPARE-2] Set if the host may preempt the tasks: the notice period of its bid. */
  readonly noticeSeconds?: number
  /** [PLACE-3] When the host is expected to have the inputs. Absent if it needs no time. */
  readonly stagedEpochMs?: number
  readonly speedPermille: number
  readonly taskCap: Microcredits
  /** [UNIT-2] Absent if the tasks get the cores that they request. */
  readonly allocated?: Allocated
  /** The price that local users pay for work at the home [ALLOW-4]; absent if it is free. */
  readonly ownPrice?: OwnPrice
  /** For display, because the ledger evicts the terms. Absent for free work, and if unknown. */
  readonly prices?: BidPrices
  /** With `prices`: the usage of the tranches that have been paid. */
  readonly charged?: UsageTotal
  /** Number and total runtime of the completed tasks, according to the host's reports. */
  readonly ran: { readonly tasks: number; readonly ms: number }
  /** Number of tasks that an all-or-nothing plan assigns to this host; absent without a plan. */
  readonly planned?: number
  /** Set until one of its copies gets the right to run. */
  readonly hasOnlyCopies?: true
  /** [NATIVE-19] Set if blocks may follow its copies: since when it is open, and has had no task. */
  readonly blocks?: { readonly sinceEpochMs: number; readonly idleEpochMs?: number }
  /** Number of unfinished tasks at the host. */
  readonly outstanding: number
  readonly open: boolean
  /** Number of tasks ever sent to the host, followed by the unsettled tranches. */
  readonly committed: number
  readonly tranches: readonly TrancheId[]
  /** How many of the committed tasks are `ceded` in their tranches. It is only displayed. */
  readonly ceded?: number
  readonly accepted: Microcredits
}

export interface HomeTranche {
  readonly id: TrancheId
  readonly contract: ContractId
  readonly job: JobId
  readonly host: SiteName
  readonly hold: Sid | ''
  readonly tasks: Ranges
  readonly salt: string
  /** The inputs of these tasks, if they differ from those in the job document. */
  readonly inputs?: InputTree
  /** The owner's inputs when `inputs` was chosen. The owner may replace them later [MISS-5]. */
  readonly ownerInputs?: string
  /**
   * How often its single task was requeued with its files, which are then `inputs`. Defaults to 0.
   */
  readonly restarts?: number
  /** [OWNER-1] Only if the host is this site. */
  readonly asOwner?: AsOwner
  /** Present if the job is a rental. */
  readonly machine?: Machine
  readonly copy?: CopyMark
  /** [RACE-4] The tasks that another tranche has the right to run. They are never paid here. */
  readonly ceded?: Ranges
  readonly start: ExpectedStart
  readonly cap: Microcredits
  /** Tasks that have not finished at the host, according to its reports. */
  readonly open: Ranges
  readonly taken: Ranges
  /** Number of open tasks that were not adopted after a lapse. It is only displayed. */
  readonly lost?: number
  /** Present from a lapse until each unfinished task has been adopted or dropped. */
  readonly adoption?: Adoption
  /** [ADOPT-6] The tasks that were not adopted, and why. */
  readonly dropped?: Ranges
  readonly lossReason?: LossReason
  /** [ADOPT-2] The end of the downtime that the host has announced, by the local clock. */
  readonly downUntilEpochMs?: number
  /** Usage of the finished tasks, by the first report of each: the most that the host may claim. */
  readonly reported: ReportedUsage
  /** Usage accepted while tasks were running. A later claim may include this much again. */
  readonly accepted: UsageTotal
  /** When the final claim arrived, by the local clock; 0 until then. */
  readonly claimedEpochMs: number
  /** How the credit hold ended. Copied here before the ledger evicts the hold. */
  readonly ended?: { readonly how: SettledHow; readonly paid: Microcredits }
  readonly revision: number
  readonly stop: boolean
  /** When a task last started or finished, or when the stop directive was sent. */
  readonly movedEpochMs: number
  /** Why the claim is not accepted, for the operators of both sites; '' if there is no problem. */
  readonly trouble: string
  readonly state: HomeTrancheState
}

/** [SUPPLY-7] The offered files of one tree that a host has fetched. */
export interface SuppliedFiles {
  readonly tree: Hash
  /** In base64: one bit for each offered file, in the order of the manifest, lowest bit first. */
  readonly files: string
}

export interface ExpectedStart {
  readonly awardedEpochMs: number
  /** When the last task should start. */
  readonly dueEpochMs: number
  /** When the bid said that the first task would start. Only for the first tranche of a contract. */
  readonly promisedEpochMs?: number
}

export interface Adoption {
  /** The undecided tasks. Each has a run of this tranche in its `lapsedRuns`. */
  readonly tasks: Ranges
  /** [ADOPT-5] When the job could first have been given to this host again. */
  readonly offeredEpochMs?: number
  /** When the host reported again, which made the tranche live. */
  readonly returnedEpochMs?: number
}

export interface ReportedUsage extends UsageTotal {
  readonly ended: Ranges
}

export type HomeTrancheState =
  /**
   * The credit hold was issued. The host must respond with `held` or `declined` before the
   * deadline.
   */
  | { readonly kind: 'awarded' }
  | {
      readonly kind: 'live'
      readonly leaseUntilEpochMs: number
      /** [ADOPT-1] When the tranche lapses. Obsolete once a heartbeat has renewed the lease. */
      readonly waitsUntilEpochMs?: number
    }
  /** The lease expired or the award timed out. The open tasks were requeued. */
  | { readonly kind: 'lapsed' }
  /** The credit hold has ended, and nothing more is owed. */
  | { readonly kind: 'settled'; readonly how: SettledHow }

/** `closed`: an operator abandoned the host. The operators must settle any later claims. */
export type SettledHow = 'accepted' | 'declined' | 'void' | 'local' | 'closed'

/** [RUN-12] The files of a requeued or interrupted task, which are the input of its next run. */
export interface Checkpoint extends InputTree {
  readonly restarts: number
  /** The inputs of the first run, if they differ from those in the job document. */
  readonly firstInputs?: Hash
}

/** [SPARE-3] How often a task was preempted, and its latest preempted run. */
export interface Preempted {
  readonly times: number
  readonly site: SiteName
  readonly tranche: TrancheId
  readonly ranMs: number
}

/**
 * `earlier_start`: another site bid a much earlier start. `overdue`: the task did not start when it
 * was due. `priority`: a job with more points was queued behind it.
 */
export type RecallReason = 'earlier_start' | 'overdue' | 'priority'

/** [RECALL-4] How often the home has recalled a queued task, and the latest recall. */
export interface Recalled {
  readonly times: number
  readonly site: SiteName
  readonly reason: RecallReason
}

export interface HomeTask {
  readonly job: JobId
  readonly task: number
  readonly tranche: TrancheId
  readonly contract: ContractId
  readonly host: SiteName
  /** The home's scheduler runs the task for its owner, so `tranche` and `contract` are ''. */
  readonly isNative?: true
  /** The scheduler's own ID of such an array task, once it has started. */
  readonly nativeId?: number
  readonly attempts: number
  readonly state: 'queued' | 'running' | 'returning' | 'done' | 'failed' | 'cancelled' | 'waiting'
  readonly detail: string
  /** Why the task failed. Absent if no code applies. */
  readonly reason?: TaskReason
  readonly report?: TaskReport
  readonly checkpoint?: Checkpoint
  /** [OWNER-2] Its results have only the output streams, and say nothing about other files. */
  readonly inPlace?: true
  readonly preempted?: Preempted
  readonly recalled?: Recalled
  /** [DATA-6] The host of each placement that failed because of a source of this task. */
  readonly sourceFailedAt?: readonly SiteName[]
  /** [FAIL-2] Set while a quick failure awaits its verdict. The state is then `returning`. */
  readonly undecided?: {
    readonly series: string
    readonly epochMs: number
    readonly reason: TaskReason
    readonly detail: string
  }
  /** [MISS-2] Set while its results wait for its owner's check. The state is then `returning`. */
  readonly uncheckedUntilEpochMs?: number
  /** [MISS-2] What the running task lacks. The command to stop it has been sent. */
  readonly miss?: string
  /** [MISS-5] The job's inputs now have what it lacks. */
  readonly isMissSent?: true
  /** [MISS-9] The last run whose results were discarded. */
  readonly discarded?: KeptRun
  /** [FAIL-4] The places of the failed runs after which it was placed again. */
  readonly failedAt?: readonly Place[]
  /** When the host first reported the task as running. */
  readonly runsSinceEpochMs?: number
  /** [ARCHIVE-5] The size of the deleted and replaced inputs that are retained. */
  readonly displacedBytes?: number
  /** Number of failed attempts to fetch the results. */
  readonly tries: number
  /** [ADOPT-3] Earlier placements that can still be adopted. Each has used an attempt. */
  readonly lapsedRuns?: readonly LapsedRun[]
  /** [ADOPT-4] The latest command by which this placement is recalled in favor of an earlier one. */
  readonly recall?: 'hold' | 'requeue'
}

export interface KeptRun extends Required<
  Pick<HomeTask, 'host' | 'tranche' | 'report' | 'displacedBytes'>
> {
  /** The tree that it was given, and that tree's path. A native job may get others later. */
  readonly inputs: Hash | ''
  readonly root: string
  readonly why: string
}

/** The state of a task when its tranche lapsed. */
export interface LapsedRun extends Pick<
  HomeTask,
  'tranche' | 'state' | 'attempts' | 'report' | 'runsSinceEpochMs'
> {
  /** Its runtime until the last contact with the host. */
  readonly ranMs: number
}
