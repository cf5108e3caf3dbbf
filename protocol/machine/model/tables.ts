// Defines the state of a site as keyed records in named tables. Stored tables survive a crash.
// Volatile tables are empty after startup. Cold tables are stored but not held in memory.
//
// Invariant: every record that waits for something has a timer in `timers`, so no state waits
// forever.

import type { ArchiveTables } from '../../base/archive.ts'
import type { FederationId, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Signer } from '../../base/note.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { InheritedData } from '../../rules/jobs/data/inherited-sources.ts'
import type { Past } from '../../rules/jobs/inherit.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { ModuleList } from '../../rules/jobs/platform/module-list.ts'
import type { QueueRules, QueueUse, Used } from '../../rules/jobs/queue.ts'
import type { AccountRules } from '../../rules/jobs/users/account-map.ts'
import type { UsersRules } from '../../rules/jobs/users/allowance.ts'
import type { BillingRules } from '../../rules/jobs/users/billing-rules.ts'
import {
  coldLedgerTables,
  type LedgerSigner,
  type LedgerTables,
} from '../../rules/ledger/ledger.ts'
import type { RentalRules } from '../../rules/market/bookings.ts'
import type { InputTree, OpenBid } from '../../rules/market/contract.ts'
import type { GuestRules } from '../../rules/market/guests.ts'
import type { StoredOffer } from '../../rules/market/offer.ts'
import type { HostPrices } from '../../rules/market/prices.ts'
import type { DataRules } from '../../rules/market/site-data.ts'
import type { AccountTables } from './account-records.ts'
import type { JobArchiveTables } from './archive-records.ts'
import type { CalendarRecord } from './calendar-records.ts'
import type { CapacityRecord, LocalCapacity } from './capacity-records.ts'
import type { ControlTables } from './control-records.ts'
import { volatileFailureTables, type FailureTables } from './failure-records.ts'
import type {
  Auction,
  HomeContract,
  HomeTask,
  HomeTranche,
  Job,
  SuppliedFiles,
} from './home-records.ts'
import type {
  AnsweredCall,
  GuestLoss,
  HostContract,
  HostTask,
  HostTranche,
  OpenQuery,
  SubmitRefusals,
} from './host-records.ts'
import type { LocalityTables } from './locality-records.ts'
import { coldLogTables, volatileLogTables, type LogTables } from './log-records.ts'
import type { NoticeTables } from './notice-records.ts'
import { volatileQueueTables, type QueueTables } from './queue-records.ts'
import type { Quote } from './quote-records.ts'
import type { RequestTables } from './request-records.ts'
import { spoolTables, type SpoolTables } from './spool-records.ts'
import { volatileTrustTables, type TrustTables } from './trust-records.ts'
import type { UsersTables } from './user-records.ts'

/** The identity and configuration of this site. It changes only at startup or on a reload. */
export interface Self {
  readonly site: SiteName
  readonly federation: FederationId
  /** [PROTOCOL-1] Defaults to `protocolNumber`. The simulator gives some sites another one. */
  readonly protocol?: number
  /** The version of the daemon. */
  readonly version: string
  readonly signer: LedgerSigner
  /** Cosigns the heads of other logs. */
  readonly witness: Signer
  readonly scheduler: string
  readonly tariff: {
    readonly task: Microcredits
    readonly coreHour: Microcredits
    readonly gibHour: Microcredits
    /** Defaults to 0. */
    readonly gpuHour?: Microcredits
    readonly speedPermille: number
    readonly loadFactorMaxPermille: number
  }
  /** The hours and cores available to guest jobs; unrestricted if absent. */
  readonly guests?: GuestRules | undefined
  /** [RENT-2] Absent if the site offers no rentals. */
  readonly rentals?: RentalRules | undefined
  /** Price rows that override the tariff, if any. */
  readonly prices?: HostPrices
  /** The permitted origins and the data sets; none if absent. */
  readonly data?: DataRules
  readonly market: {
    readonly windowMs: number
    readonly bidValidSeconds: number
    readonly leaseSeconds: number
    readonly acceptSeconds: number
    /**
     * Interval between interim claims, followed by the share that may be claimed but not accepted.
     */
    readonly interimSeconds: number
    readonly exposurePermille: number
    /**
     * Share of a credit hold that the host may take under the clause if this site does not respond.
     */
    readonly autoPermille: number
    readonly arbiter: SiteName | ''
    readonly awardWithinSeconds: number
    readonly shortlistSites: number
    /** Amount of work accepted beyond the free cores, in thousandths of all cores. */
    readonly queueAheadPermille: number
    readonly roundRetryMsMin: number
    readonly roundRetryMsMax: number
    /**
     * The fallback if the pricing program does not respond: refuse the call, or bid the list price.
     * Absent if there is no pricing program.
     */
    readonly bidderFails?: 'refuse' | 'posted' | undefined
  }
  readonly credit: {
    readonly defaultLimit: Microcredits
    readonly requireApproval?: boolean
    readonly limits: ReadonlyMap<SiteName, Microcredits>
    /** By authority, or `*`: the limit on unpaid work on its allocations [GRANT-5]. */
    readonly allocations?: ReadonlyMap<string, Microcredits>
  }
  readonly offers: { readonly validSeconds: number; readonly heartbeatMs: number }
  readonly attributes: readonly { readonly name: string; readonly value: string | number }[]
  readonly keepResultsSeconds: number
  /** The size limit for the results of one task, which is published in the offer. */
  readonly resultsMibMax: number
  /** If undefined, all tasks run under the daemon's account. */
  readonly accounts?: AccountRules | undefined
  /** If undefined, all jobs have equal priority and the oldest goes first. */
  readonly queues?: QueueRules | undefined
  /** The rules for users and projects. If undefined, spending is unlimited. */
  readonly people?: UsersRules | undefined
  readonly jobsOpenMax: number
  /** Defaults to `limits.finishedJobsResident`. */
  readonly finishedJobsResident?: number | undefined
  /** Maximum budget of a job that sets none. Defaults to `defaultBudgetMin`. */
  readonly defaultBudgetMax?: Microcredits
  /** Finished ledger and usage records of each kind that stay in memory. Defaults to 1,000. */
  readonly ledgerResident?: number
  /** Whether a usage record is exported for the final usage of each guest tranche. */
  readonly usageRecords?: boolean
  readonly billing?: BillingRules
  /** Whether job notifications can be sent to owners. */
  readonly notifiesOwners?: boolean
  readonly draining: boolean
  /** Defaults to `limits.linkedToAll`. All members must use the same value [LINK-1]. */
  readonly linkedToAll?: number
  /** The configured routes. Without `via`, the site uses all relays. */
  readonly routes?: MemberRoutes
}

/** [RELAY-5] The routes to a member besides its addresses. */
export interface MemberRoutes {
  /** The URL of its tunnel. */
  readonly url?: string
  readonly relay?: boolean
  /** The relays to which it stays linked. */
  readonly via?: readonly SiteName[]
}

export interface MemberRecord extends MemberRoutes {
  readonly site: SiteName
  readonly genesis: string
  /** '' for the founder. */
  readonly policy: string
  readonly addresses: readonly string[]
  /** The geneses of its later epochs and its key rotations, in order. */
  readonly renewals: readonly string[]
}

export interface CoreTables
  extends
    AccountTables,
    SpoolTables,
    ArchiveTables,
    JobArchiveTables,
    LedgerTables,
    LogTables,
    NoticeTables,
    ControlTables,
    QueueTables,
    RequestTables,
    FailureTables,
    UsersTables,
    TrustTables,
    LocalityTables {
  federationNote: string
  members: MemberRecord
  invites: {
    readonly expiresEpochMs: number
    readonly usedBy: string
    readonly note?: string
    /** The key of the login or browser that created it. The admin socket has none. */
    readonly issuer?: string
  }
  /** By peer. */
  delivery: { readonly acked: number }
  /** By `peer/number`: statements that have not been acknowledged yet. */
  outbox: string
  /** By peer: why its statements are refused. */
  troubles: { readonly detail: string; readonly epochMs: number }
  /** Counters by key: 'own' for offers, the last job number, and the start of the epoch. */
  offerSequence: number
  /** By sid: the signed notes of tariffs, which are sent with bids. */
  tariffNotes: string
  ownTariff: Sid
  /** Volatile. By rates: the local tariff that has them. */
  tariffsByRates: Sid
  /** Volatile. Key 'own': the on-demand tariffs published in the last hour [PRICE-3]. */
  tariffsAsked: readonly { readonly home: SiteName; readonly epochMs: number }[]
  jobs: Job
  /** By job. Written once. */
  jobNotes: { readonly note: string; readonly document: JobDocument }
  /** By job: the inputs that the home has merged for jobs that inherit files. */
  inherited: InheritedInputs
  /** By `job/round`. */
  auctions: Auction
  /** By auction id: the auction's key in `auctions`. */
  auctionKeys: string
  homeContracts: HomeContract
  homeTranches: HomeTranche
  /** By contract for the inputs of the signed job, and by tranche for its own. */
  suppliedFiles: SuppliedFiles
  /** By `job/task`. */
  homeTasks: HomeTask
  /** By `home/auction`. */
  openBids: OpenBid & { readonly slots: number; readonly note: string }
  hostContracts: HostContract
  /** By contract. Written once. */
  hostJobs: { readonly note: string; readonly document: JobDocument; readonly job: JobId }
  hostTranches: HostTranche
  /** By `tranche/task`. */
  hostTasks: HostTask
  /** By `home/job`: guest jobs that the administrator has cancelled. `words` is the reason. */
  guestsEnded: { readonly words: string }
  /** Key 'own': the latest losses of guest work, oldest first. */
  guestLosses: readonly GuestLoss[]
  /** By host: when the leases renewed by its last heartbeat expire [PULSE-1]. */
  pulsesHeard: number
  /** By home: the latest heartbeat that it has acknowledged. */
  pulsesAnswered: { readonly sentEpochMs: number; readonly leaseUntilEpochMs: number }
  /** By `kind/id`: the due time in epoch milliseconds. */
  timers: number

  /** Volatile. Key 'own': the sorted member names. */
  roster: readonly SiteName[]
  /** Volatile. Key 'last': the peer of the last exchange. */
  exchanged: SiteName
  /** Volatile. By site. */
  links: {
    /** When the link came up, or the ledger last resumed after a snapshot [DAY-3]. */
    readonly sinceEpochMs: number
    readonly sentThrough: number
    /** Set if the peer's counter is consistent with the local log, so statements are delivered. */
    readonly heard: boolean
    /** Set once the peer's counter has arrived, whatever its value. */
    readonly told: boolean
    /** How far the peer's clock was at least ahead when it linked; negative if it was behind. */
    readonly clockAheadMs?: number
  }
  /** Volatile. By site: failed connection attempts, and the end of the backoff [LINK-3]. */
  unreached: { readonly tries: number; readonly untilEpochMs: number; readonly epochMs: number }
  /** Volatile. By auction id: rounds for quotes, which have no job. */
  quotes: Quote
  /** Volatile. By site: auctions whose calls are sent once it is linked. */
  callsWaiting: readonly string[]
  /** Volatile. By site: peers whose counter has arrived since the daemon started [DELIVER-5]. */
  heardPeers: { readonly epochMs: number }
  /**
   * Volatile. Key 'own': when the daemon started and first received a peer's counter (0 if not
   * yet).
   */
  begun: { readonly epochMs: number; readonly isNew: boolean; readonly heardEpochMs: number }
  /** Volatile. By tranche: the host whose heartbeats renew its lease. */
  liveTranches: SiteName
  /** Volatile. By site: progress in reading its copy of the statements between the two sites. */
  histories: { readonly cursor: string; readonly isRead: boolean; readonly isAhead: boolean }
  /** Volatile. By site. */
  offers: StoredOffer
  /** Volatile. By site, for those whose latest message or offer has another protocol number. */
  otherProtocols: OtherProtocol
  /** Volatile. By site: its module list, and the digest of a list in request [PLATFORM-3]. */
  moduleLists: {
    readonly modules?: ModuleList
    readonly requested?: string
    readonly requestedEpochMs: number
  }
  /** Volatile. Key 'own'. */
  capacity: CapacityRecord
  /** Volatile. Key 'own'. */
  calendar: CalendarRecord
  /**
   * Volatile. Key 'own': the capacity for local jobs, if the offer describes guest capacity
   * [GUEST-4].
   */
  ownFigures: LocalCapacity
  /** By `queue/` or `queue/user`. */
  queueUse: QueueUse
  /** By user or `project/NAME`: recent usage, for fair share. */
  used: Used
  /** Key 'own': present while an operator has drained the site. */
  drained: {
    readonly sinceEpochMs: number
    readonly reason: string
    /** [ADOPT-2] The end of the announced downtime. */
    readonly untilEpochMs?: number
  }
  /** Volatile. Key 'own'. */
  submitRefusals: SubmitRefusals
  /** Volatile. By home: the total size of its signed jobs in `hostJobs`, once it has been summed. */
  hostJobCharacters: number
  /** Volatile. By home: its last payment score, if its history is long. */
  payerScores: { readonly epochMs: number; readonly score: number }
  /** Volatile. By `home/auction`: recent calls from other sites. */
  answeredCalls: AnsweredCall
  /** Volatile. By `home/auction`: open queries to the pricing program. */
  openQuestions: OpenQuery
  /** Volatile. Key 'own': the pricing program's factor for the offer, if it has set one. */
  offerFactor: { readonly askedEpochMs: number; readonly factorPermille?: number }
  /** Volatile. Key 'own'. */
  offerState: {
    readonly publishedEpochMs: number
    readonly digest: string
    readonly pace: Pace
  }
  /** Volatile. Key 'own'. */
  addresses: readonly string[]
  /** Volatile. By name. */
  counters: number
}

export interface OtherProtocol {
  readonly protocol: number
  /** Both are from its latest offer, if one with this number has arrived. */
  readonly version?: string | undefined
  readonly sequence?: number
}

/** How often a site publishes its offer. */
export interface Pace {
  readonly gapMs: number
  /** The minimum interval before an offer with no more free capacity and the same terms. */
  readonly loadGapMs: number
  readonly heartbeatMs: number
  readonly validSeconds: number
}

export interface InheritedInputs {
  /**
   * Generation, incremented when the owner alters the dependencies. Older merge results are
   * ignored. The field keeps its stored name.
   */
  readonly wish: number
  readonly inputs?: InputTree
  readonly past: Past
  /** Tasks whose files are in the inputs. */
  readonly from: readonly { readonly job: JobId; readonly tasks: Ranges }[]
  /** [PLACE-4] The totals of the inherited sources. Absent if there are none. */
  readonly sources?: InheritedData
  /** The input size announced in calls for bids. */
  readonly bytesCalled: number
  readonly tries: number
  /** Why tasks were cancelled because the merge failed. */
  readonly failure?: string
  /** [INHERIT-11] The number of the job's own tasks that had finished when `wish` last changed. */
  readonly series?: { readonly finished: number; readonly isMerged: boolean }
}

export const coldTables: ReadonlySet<string> = new Set([
  ...coldLedgerTables,
  ...coldLogTables,
  'accountHistory',
  ...spoolTables,
])
export const volatileTables: ReadonlySet<string> = new Set<keyof CoreTables>([
  'links',
  'offers',
  'otherProtocols',
  'moduleLists',
  'capacity',
  'calendar',
  'requestTests',
  'requestTesting',
  'offerState',
  'addresses',
  'counters',
  'heardPeers',
  'histories',
  'queueUse',
  'spending',
  'tokenUse',
  'roster',
  'exchanged',
  'liveTranches',
  'unreached',
  'callsWaiting',
  'begun',
  'ownFigures',
  'hostJobCharacters',
  'payerScores',
  'answeredCalls',
  'openQuestions',
  'offerFactor',
  'quotes',
  'submitRefusals',
  'tariffsByRates',
  'tariffsAsked',
  'stagings',
  ...volatileLogTables,
  ...volatileQueueTables,
  ...volatileFailureTables,
  ...volatileTrustTables,
])

const taskDigits = 9

export function taskKey(owner: JobId | TrancheId, task: number): string {
  return `${owner}/${String(task).padStart(taskDigits, '0')}`
}

export function auctionKey(job: JobId, round: number): string {
  return `${job}/${String(round).padStart(6, '0')}`
}

export function openBidKey(home: SiteName, auction: string): string {
  return `${home}/${auction}`
}

export function outboxKey(peer: SiteName, number: number): string {
  return `${peer}/${String(number).padStart(12, '0')}`
}
