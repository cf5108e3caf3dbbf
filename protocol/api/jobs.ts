// Response types of the daemon's local API, whose endpoints are in node/api/endpoints/. The command
// line is its client. It is served on a Unix socket in the data directory (mode 0600, or open to
// the group if configured). Amounts are decimal strings of microcredits, times are epoch
// milliseconds, and sizes are bytes. Every non-2xx response carries an `ApiError`.

import type { FailoverStatus } from './health.ts'
import type { GovernanceView } from './relations.ts'
import type {
  givenBackRow,
  scheduling,
  startEstimate,
  whyResponse,
  whyRow,
} from './schemas/auctions.ts'
import type {
  jobDetail,
  jobEvent,
  jobSummary,
  resultFile,
  submitResponse,
  taskRow,
  tasksPage,
} from './schemas/jobs.ts'
import type { offerRow } from './schemas/prices.ts'
import type { Described } from './schemas/schema.ts'

/** Maximum number of task rows in a job's details. */
export const taskRowsMax = 200
/** Maximum number of task rows requested by number. Such a response fits in one message. */
export const namedRowsMax = 500

export interface ApiError {
  readonly error: {
    /** A key of `apiStatus` in refusal.ts, such as `not_found`. */
    readonly code: string
    /** States the problem and, where possible, the fix. */
    readonly message: string
  }
}

export interface DaemonInfo {
  readonly site: string
  readonly version: string
  readonly federation: string
  readonly federationName: string
  readonly pid: number
  readonly startedEpochMs: number
  readonly scheduler: string
  readonly peersUp: number
  readonly peersKnown: number
  /** Value of `staging.spool_max`. */
  readonly spoolBytesMax: number
  /** The size of one compute node. Absent while the scheduler is unreachable. */
  readonly node?: { readonly cores: number; readonly memoryMib: number }
  /** Present if the site can send notifications to job owners. */
  readonly tellsOwners?: true
  /** Present if `failover.timeout` is set. */
  readonly failover?: FailoverStatus
  /** All users may read all jobs: `console.job_visibility` is "all". */
  readonly showsAllJobs?: true
  /** Why the daemon has stopped issuing statements, and what the operator must do. */
  readonly quarantine?: string
  /** Why the site accepts no work: it was drained, or its scheduler provides no cores. */
  readonly drained?: {
    readonly sinceEpochMs: number
    readonly reason: string
    readonly untilEpochMs?: number
  }
  readonly counters: Readonly<Record<string, number>>
}

// The types of stable responses follow from their schemas, where fields are added and described.
export type SubmitResponse = Described<typeof submitResponse>
export type JobSummary = Described<typeof jobSummary>
export type JobStateName = JobSummary['state']
export type TaskCounts = JobSummary['tasks']
export type TaskRow = Described<typeof taskRow>
export type TasksPage = Described<typeof tasksPage>
export type JobDetail = Described<typeof jobDetail>
export type UsedRow = NonNullable<JobDetail['used']>
export type JobUsage = NonNullable<JobDetail['usage']>
export type UsageAdvice = NonNullable<JobUsage['advice']>
export type ChargeRow = NonNullable<ContractRow['charges']>[number]
export type ContractRow = JobDetail['contracts'][number]
export type FailureGroup = NonNullable<JobDetail['failures']>[number]
export type LogTail = NonNullable<FailureGroup['tail']>
export type GivenBackRow = Described<typeof givenBackRow>
export type AskedRow = NonNullable<JobDetail['asked']>[number]
export type Scheduling = Described<typeof scheduling>
export type QueuedSite = NonNullable<JobDetail['queuedAt']>[number]
export type StartEstimate = Described<typeof startEstimate>
export type WhyRow = Described<typeof whyRow>
export type WhyResponse = Described<typeof whyResponse>
export type JobEvent = Described<typeof jobEvent>
export type ResultFile = Described<typeof resultFile>
export type OfferRow = Described<typeof offerRow>

/** `claimed` covers only the unsettled tranches of a contract, and `accepted` the settled ones. */
export function totalClaimed({ claimed, accepted }: ContractRow): string {
  return String(BigInt(claimed) + BigInt(accepted))
}

export interface PeerTransfer {
  /** `striped` uses parallel connections; `single` is one stream. */
  readonly transport: 'striped' | 'single'
  readonly connections: number
  readonly bytesPerSecond: number
}

export interface PeerRow {
  readonly site: string
  readonly state: 'up' | 'idle' | 'down'
  readonly addresses: readonly string[]
  /** How the link is carried. Absent if there is no link. */
  readonly route?: 'direct' | 'relay' | 'tunnel'
  /** The member that relays the link. */
  readonly via?: string
  /** The URL of the site's tunnel. */
  readonly url?: string
  /** Present if the site relays between other members. */
  readonly relay?: true
  /** Why there is no link, if the site is known to be running or its tunnel failed. */
  readonly unreachable?: {
    readonly code: 'unreachable' | 'no_tunnel' | 'proxy'
    readonly text: string
  }
  readonly admittedBy: string
  /** Absent if the site has not been linked since startup. */
  readonly version?: string
  /** The last transfer of 8 MiB or more from the peer, and to it, since startup. */
  readonly received?: PeerTransfer
  readonly sent?: PeerTransfer
  /** The time since its last link ended. Absent if it is linked, or has not been since startup. */
  readonly disconnectedSeconds?: number
  /** Absent once its offer has expired, which says nothing about when it was last seen. */
  readonly offerAgeSeconds?: number
  /** Credit limits in microcredits: how much the peer may owe this site, and the reverse. */
  readonly creditGiven: string
  readonly creditReceived: string
  readonly balance: string
  /** Statements not yet acknowledged by the peer. */
  readonly undelivered: number
  /**
   * The peer showed other sites a head of its log, and did not prove in time that it is consistent
   * with the head stored here.
   */
  readonly challenged?: true
  /** There is evidence that the peer misbehaved, and it has not been given new credit since. */
  readonly frozen?: true
  /** The peer is unreachable and an operator revoked its credit, so it is not waited for. */
  readonly closed?: true
  /** The peer gets no work and no credit, even if it connects. A retired site is also `closed`. */
  readonly retired?: true
  readonly trouble?: string
  /** The reason code of `trouble`, and its message without the suggested command. */
  readonly problem?: {
    readonly reason: 'link' | 'epoch' | 'claim' | 'clock' | 'protocol'
    readonly text: string
  }
}

export interface FederationResponse {
  readonly federation: string
  readonly name: string
  readonly founder: string
  /** Number of entries in the local ledger. */
  readonly entries: number
  readonly governance: GovernanceView
  /** The federation's policy. Absent until a policy is set. */
  readonly policy?: {
    readonly version: number
    readonly witnesses: readonly string[]
    readonly quorum: number
    readonly authorities: readonly string[]
  }
  readonly grants: readonly {
    readonly sid: string
    readonly name: string
    readonly grantee: string
    readonly authority: string
    readonly amount: string
    /** Present only at the grantee. */
    readonly held?: string
    readonly spent?: string
    readonly free?: string
    readonly startsEpochMs: number
    readonly untilEpochMs: number
  }[]
  /** The newest head of the local ledger that each witness has cosigned. */
  readonly cosigned: readonly {
    readonly site: string
    readonly size: number
    readonly seconds: number
  }[]
  /** Heads of other ledgers that this site has cosigned. */
  readonly held: readonly {
    readonly site: string
    readonly origin: string
    readonly size: number
    readonly seenEpochMs: number
  }[]
}

/** The body of a signed request note (kind `request`, signed with the key of the job's owner). */
export interface SignedRequest {
  readonly verb: 'cancel'
  readonly job: string
  readonly at: number
}
