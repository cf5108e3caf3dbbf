// The state of a node: records by key in named tables. Stored tables survive a crash. Volatile
// tables are empty after a start. Cold tables are stored, but not held in memory.
//
// Invariant: each record that waits for something has a timer in `timers`, so no state waits for
// ever.

import type { FederationId, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Signer } from '../../base/note.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Past } from '../../rules/jobs/inherit.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { Ability, LargestTask, License } from '../../rules/jobs/needs.ts'
import type { QueueRules, QueueUse, Used } from '../../rules/jobs/queue.ts'
import type { AccountRules } from '../../rules/jobs/users/account-map.ts'
import type { UsersRules } from '../../rules/jobs/users/allowance.ts'
import type { BillingRules } from '../../rules/jobs/users/billing-rules.ts'
import {
  coldLedgerTables,
  type LedgerSigner,
  type LedgerTables,
} from '../../rules/ledger/ledger.ts'
import type { InputTree, OpenBid } from '../../rules/market/contract.ts'
import type { GuestRules } from '../../rules/market/guests.ts'
import type { ClusterOffer, KeptOffer } from '../../rules/market/offer.ts'
import type { HostPrices } from '../../rules/market/prices.ts'
import type { OrderTables } from './control-records.ts'
import type { Auction, HomeContract, HomeTask, HomeTranche, Job } from './home-records.ts'
import type {
  AnsweredCall,
  HostContract,
  HostTask,
  HostTranche,
  OpenQuestion,
  SubmitRefusals,
} from './host-records.ts'
import { coldLogTables, volatileLogTables, type LogTables } from './log-records.ts'
import type { NoticeTables } from './notice-records.ts'
import type { Quote } from './quote-records.ts'
import { volatileTrustTables, type TrustTables } from './trust-records.ts'
import type { UsersTables } from './user-records.ts'

/** The identity and the config of this node; constant between a start and the next. */
export interface Self {
  readonly site: SiteName
  readonly federation: FederationId
  readonly signer: LedgerSigner
  /** Cosigns the heads of other logs. */
  readonly witness: Signer
  readonly scheduler: string
  readonly tariff: {
    readonly task: Microcredits
    readonly coreHour: Microcredits
    readonly gibHour: Microcredits
    /** Absent: 0. */
    readonly gpuHour?: Microcredits
    readonly speedPermille: number
    readonly loadFactorMaxPermille: number
  }
  /** When and on how many cores jobs of other sites may run; absent: always, on all. */
  readonly guests?: GuestRules | undefined
  /** The rows that count before the tariff; absent: none. */
  readonly prices?: HostPrices
  readonly market: {
    readonly windowMs: number
    readonly bidValidSeconds: number
    readonly leaseSeconds: number
    readonly acceptSeconds: number
    /** How often a running tranche is claimed; then how much may be claimed and not accepted. */
    readonly interimSeconds: number
    readonly exposurePermille: number
    /** Share of a hold that the clause may take while we stay silent; 0: nothing. */
    readonly autoPermille: number
    readonly arbiter: SiteName | ''
    readonly awardWithinSeconds: number
    readonly shortlistSites: number
    /** How much work is taken beyond free cores, in thousandths of all cores. */
    readonly queueAheadPermille: number
    readonly roundRetryMsMin: number
    readonly roundRetryMsMax: number
    /**
     * What becomes of a call when the site's own program for prices does not answer: a refusal, or
     * the posted price. Absent: there is no such program.
     */
    readonly bidderFails?: 'refuse' | 'posted' | undefined
  }
  readonly credit: {
    readonly defaultLimit: Microcredits
    readonly limits: ReadonlyMap<SiteName, Microcredits>
    /** By authority, or `*`: the most unpaid work on its allocations [GRANT-5]. */
    readonly allocations?: ReadonlyMap<string, Microcredits>
  }
  readonly offers: { readonly validSeconds: number; readonly heartbeatMs: number }
  readonly attributes: readonly { readonly name: string; readonly value: string | number }[]
  readonly keepResultsSeconds: number
  /** The limit for the results of one task, which the offer publishes. */
  readonly resultsMibMax?: number
  /** Undefined: all tasks run under the node's own account. */
  readonly accounts?: AccountRules | undefined
  /** Undefined: all jobs are equal, and the oldest goes first. */
  readonly queues?: QueueRules | undefined
  /** Undefined: nobody's spending is limited. */
  readonly people?: UsersRules | undefined
  readonly jobsOpenMax: number
  /** The largest budget of a job that sets none; absent: `defaultBudgetMin`. */
  readonly defaultBudgetMax?: Microcredits
  /** Whether each final usage of other sites' work is noted for who keeps accounts. */
  readonly usageRecords?: boolean
  readonly billing?: BillingRules
  /** Whether owners can be told of their jobs. */
  readonly tellsOwners?: boolean
  readonly draining: boolean
  /** Absent: `limits.linkedToAll`. All members must have the same value [LINK-1]. */
  readonly linkedToAll?: number
}

export interface MemberRecord {
  readonly site: SiteName
  readonly genesis: string
  /** '' for the founder. */
  readonly policy: string
  readonly addresses: readonly string[]
  /** The geneses of its later epochs and its changes of keys, in order. */
  readonly renewals: readonly string[]
}

/** What the scheduler has beyond cores and memory. */
export interface CapacityMore {
  readonly abilities: readonly Ability[]
  readonly nodesTotal: number
  readonly gpusTotal: number
  readonly gpusFree: number
  readonly licences: readonly License[]
  /** Names of the scheduler's queues. */
  readonly queues: readonly string[]
  /** Attributes that the scheduler reports; those in the config override them. */
  readonly attributes: Self['attributes']
}

export interface QueueFigures
  extends
    Pick<
      CapacityRecord,
      | 'coresTotal'
      | 'coresFree'
      | 'memoryMibTotal'
      | 'memoryMibFree'
      | 'coresPerTaskMax'
      | 'memoryMibPerTaskMax'
      | 'walltimeSecondsMax'
      | 'largest'
    >,
    Pick<CapacityMore, 'nodesTotal' | 'gpusTotal' | 'gpusFree'> {
  readonly name: string
}

/** The newest figures of the local scheduler and the spool. */
export interface CapacityRecord {
  readonly observedEpochMs: number
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryMibTotal: number
  readonly memoryMibFree: number
  readonly tasksQueued: number
  readonly tasksRunning: number
  readonly coresPerTaskMax: number
  readonly memoryMibPerTaskMax: number
  readonly walltimeSecondsMax: number
  readonly spoolBytesFree: number
  readonly reachable: boolean
  /** Size of most nodes; undefined: there is one node, and a task may have it whole. */
  readonly node?: { readonly cores: number; readonly memoryMib: number }
  /** What a task can have together; undefined: the largest of each. */
  readonly largest?: readonly LargestTask[]
  /** Undefined: nothing beyond cores and memory. */
  readonly more?: CapacityMore
  /** Of queues that rows of the price list name; the figures above are without them. */
  readonly queues?: readonly QueueFigures[]
  /** Sentences for this site's operator: why there is less than was set up, or nothing. */
  readonly reasons?: readonly string[]
}

export interface CoreTables
  extends LedgerTables, LogTables, NoticeTables, OrderTables, UsersTables, TrustTables {
  federationNote: string
  members: MemberRecord
  invites: { readonly expiresEpochMs: number; readonly usedBy: string }
  /** key peer */
  delivery: { readonly acked: number }
  /** key peer/number: statements that were not acknowledged yet */
  outbox: string
  /** key peer: why its statements are refused */
  troubles: { readonly detail: string; readonly epochMs: number }
  /** key 'own' */
  offerSequence: number
  /** key sid: notes of tariffs, sent with bids */
  tariffNotes: string
  ownTariff: Sid
  /** volatile: key the rates: our tariff that has them */
  tariffsByRates: Sid
  /** volatile: key 'own': tariffs for graphics processors of the last hour [PRICE-3] */
  tariffsAsked: readonly { readonly home: SiteName; readonly epochMs: number }[]
  jobs: Job
  /** key job: written once */
  jobNotes: { readonly note: string; readonly document: JobDocument }
  /** key job: inputs that the home has made for jobs that inherit */
  inherited: InheritedInputs
  /** key job/round */
  auctions: Auction
  /** key auction id: the auction's key in `auctions` */
  auctionKeys: string
  homeContracts: HomeContract
  homeTranches: HomeTranche
  /** key job/task */
  homeTasks: HomeTask
  /** key home/auction */
  openBids: OpenBid & { readonly slots: number; readonly note: string }
  hostContracts: HostContract
  /** key contract: written once */
  hostJobs: { readonly note: string; readonly document: JobDocument; readonly job: JobId }
  hostTranches: HostTranche
  /** key tranche/task */
  hostTasks: HostTask
  /** key home/job: jobs of other sites that the administrator has ended here */
  guestsEnded: { readonly words: string }
  /** key host: until when the leases of our tranches there last [PULSE-1] */
  pulsesHeard: number
  /** key home: our newest pulse that it has answered */
  pulsesAnswered: { readonly sentEpochMs: number; readonly leaseUntilEpochMs: number }
  /** key kind/id: epoch ms */
  timers: number

  /** volatile: key 'own': names of `members` in order; key 'last': the site of the last exchange */
  roster: readonly SiteName[]
  exchanged: SiteName
  /** volatile: key site */
  links: {
    readonly up: true
    readonly sentThrough: number
    /** Its counter fits our log, so statements are delivered. */
    readonly heard: boolean
    /** Its counter has arrived, whatever it is. */
    readonly told: boolean
  }
  /** volatile: key site: failed attempts to link to it; none is made until then [LINK-3] */
  unreached: { readonly tries: number; readonly untilEpochMs: number; readonly epochMs: number }
  /** volatile: key auction id: rounds without a job */
  quotes: Quote
  /** volatile: key site: auctions whose calls are sent when it is linked */
  callsWaiting: readonly string[]
  /** volatile: key site: its counter has arrived since the process started [DELIVER-5] */
  heardPeers: { readonly epochMs: number }
  /** volatile: key 'own': when the process started and first heard from a peer, 0 = not yet */
  begun: { readonly epochMs: number; readonly isNew: boolean; readonly heardEpochMs: number }
  /** volatile: key tranche: its host, whose pulses renew the lease */
  liveTranches: SiteName
  /** volatile: key site: how far we have read its copy of the statements between us */
  histories: { readonly cursor: string; readonly isRead: boolean; readonly isAhead: boolean }
  /** volatile: key site */
  offers: KeptOffer
  /** volatile: key 'own' */
  capacity: CapacityRecord
  /** volatile: key 'own': where the offer is for guests, what our own jobs go by [GUEST-4] */
  ownFigures: OwnFigures
  /** key queue/, or queue/user */
  queueUse: QueueUse
  /** key user: recent use, for fair shares */
  used: Used
  /** key 'own': an operator has drained the site */
  drained: { readonly sinceEpochMs: number; readonly reason: string }
  /** volatile: key 'own' */
  submitRefusals: SubmitRefusals
  /** volatile: key home/auction: the last calls of other sites */
  answeredCalls: AnsweredCall
  /** volatile: key home/auction */
  openQuestions: OpenQuestion
  /** volatile: key 'own': what the site's own program has said for the offer; absent: nothing */
  offerFactor: { readonly askedEpochMs: number; readonly factorPermille?: number }
  /** volatile: key 'own' */
  offerState: {
    readonly publishedEpochMs: number
    readonly digest: string
    readonly pace: Pace
  }
  /** volatile: key 'own' */
  addresses: readonly string[]
  /** volatile: key name */
  counters: number
}

export type OwnFigures = Pick<
  ClusterOffer,
  | 'cores_total'
  | 'cores_free'
  | 'cores_per_task_max'
  | 'memory_mib_per_task_max'
  | 'walltime_seconds_max'
>

/** How often a site publishes its offer. */
export interface Pace {
  readonly gapMs: number
  readonly heartbeatMs: number
  readonly validSeconds: number
}

export interface InheritedInputs {
  /** Grows when the owner alters the dependencies. Trees that were requested before are ignored. */
  readonly wish: number
  readonly inputs?: InputTree
  readonly past: Past
  /** Tasks whose files are in the inputs. */
  readonly from: readonly { readonly job: JobId; readonly tasks: Ranges }[]
  /** Size of the inputs as calls name it. */
  readonly bytesCalled: number
  readonly tries: number
}

export const coldTables: ReadonlySet<string> = new Set([...coldLedgerTables, ...coldLogTables])
export const volatileTables: ReadonlySet<string> = new Set<keyof CoreTables>([
  'links',
  'offers',
  'capacity',
  'offerState',
  'addresses',
  'counters',
  'heardPeers',
  'histories',
  'queueUse',
  'spending',
  'roster',
  'exchanged',
  'liveTranches',
  'unreached',
  'callsWaiting',
  'begun',
  'ownFigures',
  'answeredCalls',
  'openQuestions',
  'offerFactor',
  'quotes',
  'submitRefusals',
  'tariffsByRates',
  'tariffsAsked',
  ...volatileLogTables,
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
