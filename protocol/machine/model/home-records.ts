// Records of a home: its users' jobs, and their auctions, contracts, tranches and tasks.

import type { ContractId, Hash, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { TaskReport, UsageTotal } from '../../rules/jobs/run.ts'
import type { TaskReason } from '../../rules/jobs/task-reason.ts'
import type { Wait } from '../../rules/jobs/wait-reason.ts'
import type { Rates } from '../../rules/ledger/tariff.ts'
import type { UnfitReason } from '../../rules/market/announce.ts'
import type { Bid, BidRefusalReason } from '../../rules/market/bid.ts'
import type { InputTree } from '../../rules/market/contract.ts'

export interface Job {
  readonly id: JobId
  readonly sid: Sid
  readonly name: string
  readonly user: string
  readonly submittedEpochMs: number
  readonly total: number
  /** Tasks that no host has, and that may be placed. */
  readonly waiting: Ranges
  /** Tasks that may not be placed yet; see control-records.ts. */
  readonly parked: Ranges
  readonly done: number
  readonly failed: number
  readonly cancelled: number
  readonly spent: Microcredits
  /** What the administrator has refunded. It does not restore the job's budget. */
  readonly refunded?: Microcredits
  /** Caps of the holds that are not resolved yet. */
  readonly reserved: Microcredits
  readonly round: number
  /** Rounds in a row that placed nothing. */
  readonly idleRounds: number
  readonly lastProgressEpochMs: number
  readonly contracts: readonly ContractId[]
  readonly state: JobState
  /** One sentence for people. */
  readonly note: string
  /** The code of `note`, if that says why tasks wait. Absent in old records. */
  readonly wait?: Wait
  /** When parked tasks last became free to be placed. Absent: none did. */
  readonly eligibleEpochMs?: number
  /** It is among the jobs of a month (usage-months.ts). */
  readonly counted?: 1
  /** How many tasks left files that were not returned, and the first of these tasks. */
  readonly incomplete?: { readonly tasks: number; readonly first: number }
  /** Hosts that returned tasks of it, the newest last. */
  readonly refusedBy?: readonly GivenBack[]
}

export interface GivenBack {
  readonly site: SiteName
  readonly epochMs: number
  /** Why, in the site's words; absent in old records. */
  readonly words?: string
}

export type JobState =
  | { readonly kind: 'open' }
  | { readonly kind: 'cancelling' }
  | {
      readonly kind: 'ended'
      readonly how: 'done' | 'failed' | 'cancelled' | 'expired'
      readonly epochMs: number
    }

export type AuctionEntry =
  | { readonly kind: 'asked' }
  | { readonly kind: 'unfit'; readonly reason: UnfitReason; readonly detail: string }
  | { readonly kind: 'refused'; readonly reason: BidRefusalReason; readonly detail: string }
  | { readonly kind: 'silent' }
  | { readonly kind: 'late' }
  /** The site won, and then declined or did not answer. */
  | { readonly kind: 'withdrew'; readonly reason: string }
  | {
      readonly kind: 'bid'
      readonly bid: Bid
      readonly note: string
      readonly taskCap: Microcredits
      readonly completionSeconds: number
      readonly expiresEpochMs: number
      readonly rank: number
      readonly awarded: number
      /** A wish of the job's owner rules the bid out; `detail` is for people. */
      readonly leftOut?: { readonly reason: LeftOutReason; readonly detail: string }
    }

export type LeftOutReason = 'too_late' | 'too_dear' | 'too_many_sites'

export interface Auction {
  /** 16 hex digits. */
  readonly id: string
  readonly job: JobId
  readonly round: number
  readonly openedEpochMs: number
  readonly closesEpochMs: number
  readonly closedEpochMs: number
  /** No site that was asked has answered, so the call went to all by gossip. */
  readonly gossiped: boolean
  /** The losers were told. Until then they are the next best if a winner declines. */
  readonly told: boolean
  readonly entries: Readonly<Record<string, AuctionEntry>>
  /** Sites that cannot win and are not in `entries`, counted by reason [ANNOUNCE-15]. */
  readonly unnamed?: Unnamed
}

/** How many sites, by reason. */
export type Unnamed = { readonly [reason in UnfitReason]?: number }

export interface OwnPrice {
  readonly rates: Rates
  readonly factorPermille: number
}

export interface HomeContract {
  readonly id: ContractId
  /** '' when the home is its own host: a site owes itself nothing. */
  readonly sid: Sid | ''
  readonly job: JobId
  readonly host: SiteName
  readonly auction: string
  readonly slots: number
  readonly queueSlots: number
  /** When a queue slot would start its task, as the bid said; absent: 0. */
  readonly queueSeconds?: number
  readonly speedPermille: number
  readonly taskCap: Microcredits
  /** What own people pay for work at home [ALLOW-4]; absent: nothing. */
  readonly ownPrice?: OwnPrice
  /** Tasks that are done, and their run time in all, by the host's reports. */
  readonly ran: { readonly tasks: number; readonly ms: number }
  /** How many tasks the plan of a whole job gives it; absent: there is no plan. */
  readonly planned?: number
  /** Tasks that were given to the host and have not ended. */
  readonly outstanding: number
  readonly open: boolean
  /** All tasks ever given to the host; then the tranches that are not settled. */
  readonly committed: number
  readonly tranches: readonly TrancheId[]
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
  /** The inputs of these tasks, where they differ from those that the job names. */
  readonly inputs?: InputTree
  /** How often its one task was requeued with its files, which are then `inputs`; absent: 0. */
  readonly restarts?: number
  readonly cap: Microcredits
  /** Tasks that have not ended at the host, by its reports. */
  readonly open: Ranges
  readonly taken: Ranges
  /** Usage of ended tasks by the first report of each: the most that the host may claim. */
  readonly reported: ReportedUsage
  /** Usage that was accepted while tasks ran. A later claim may have as much again. */
  readonly accepted: UsageTotal
  /** When the final claim arrived, by our clock; 0 before. */
  readonly claimedEpochMs: number
  /** How the hold ended; kept here when the ledger is about to forget it. */
  readonly ended?: { readonly how: SettledHow; readonly paid: Microcredits }
  readonly revision: number
  readonly stop: boolean
  /** When a task of it last started or ended, or when the host was told to stop. */
  readonly movedEpochMs: number
  /** Why the claim is not accepted, for both operators; '' when nothing is wrong. */
  readonly trouble: string
  readonly state: HomeTrancheState
}

export interface ReportedUsage extends UsageTotal {
  readonly ended: Ranges
}

export type HomeTrancheState =
  /** The hold was issued. The host has to answer `held` or `declined` before the deadline. */
  | { readonly kind: 'awarded' }
  | { readonly kind: 'live'; readonly leaseUntilEpochMs: number }
  /** The lease ran out, or the award was not answered. The open tasks were placed again. */
  | { readonly kind: 'lapsed' }
  /** The hold has ended: nothing is owed any more. */
  | { readonly kind: 'settled'; readonly how: SettledHow }

/** `closed`: an operator gave up the host. Later claims are for the operators to settle. */
export type SettledHow = 'accepted' | 'declined' | 'void' | 'local' | 'closed'

/** [RUN-12] The directory that a requeued task has left. It is the input of its next run. */
export interface Checkpoint extends InputTree {
  readonly restarts: number
  /** The inputs of the first run, where they differ from those that the job names. */
  readonly firstInputs?: Hash
}

export interface HomeTask {
  readonly job: JobId
  readonly task: number
  readonly tranche: TrancheId
  readonly contract: ContractId
  readonly host: SiteName
  readonly attempts: number
  readonly state: 'queued' | 'running' | 'returning' | 'done' | 'failed' | 'cancelled' | 'waiting'
  readonly detail: string
  /** Why it failed. Old records have only `detail`: read it with `taskReasonOf`. */
  readonly reason?: TaskReason
  readonly report?: TaskReport
  readonly checkpoint?: Checkpoint
  /** When the host first reported that it runs. */
  readonly runsSinceEpochMs?: number
  /** Failed attempts to fetch the results. */
  readonly tries: number
}
