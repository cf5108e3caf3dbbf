// Response types of the daemon's local API, whose endpoints are in node/api/endpoints/. The command
// line is its client. It is served on a Unix socket in the data directory (mode 0600, or open to
// the group if configured). Amounts are decimal strings of microcredits, times are epoch
// milliseconds, and sizes are bytes. Every non-2xx response carries an `ApiError`.

import type { DataSummary } from '../../../protocol/rules/jobs/data/input-text.ts'
import type { Uploads } from '../../../protocol/rules/jobs/data/upload-text.ts'
import type { TaskReason } from '../../../protocol/rules/jobs/task-reason.ts'
import type { Unreturned } from '../../../protocol/rules/jobs/unreturned.ts'
import type { Obstacle, Wait } from '../../../protocol/rules/jobs/wait-reason.ts'
import type { OfferDataFields } from './offer-data.ts'
import type { PriceRowResponse } from './prices.ts'
import type { StagingRow, TransferEstimate } from './transfers.ts'
import type { AllowanceRow } from './users.ts'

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

export interface NodeInfo {
  readonly site: string
  readonly version: string
  readonly federation: string
  readonly federationName: string
  readonly pid: number
  readonly startedEpochMs: number
  readonly scheduler: string
  readonly peersUp: number
  readonly peersKnown: number
  /** Value of `staging.spool_max`; absent in older versions. */
  readonly spoolBytesMax?: number
  /** The size of one compute node. Absent while the scheduler is unreachable. */
  readonly node?: { readonly cores: number; readonly memoryMib: number }
  /** Present if the site can send notifications to job owners. */
  readonly tellsOwners?: true
  /** Present if the daemon accepts jobs with a `data` key. */
  readonly acceptsData?: true
  /** All users may read all jobs: `console.others` is "all". */
  readonly showsAllJobs?: true
  /** Why the daemon has stopped issuing statements, and what the operator must do. */
  readonly quarantine?: string
  /** Why the site accepts no work: it was drained, or its scheduler provides no cores. */
  readonly drained?: { readonly sinceEpochMs: number; readonly reason: string }
  readonly counters: Readonly<Record<string, number>>
}

export interface SubmitResponse {
  readonly job: string
  readonly already: boolean
  /** The job was accepted, but no known site can run it. */
  readonly obstacle?: Obstacle
  /** The allowance that pays for the job. Absent if only the job's budget limits it. */
  readonly allowance?: AllowanceRow
}

export const jobStates = [
  'waiting',
  'held',
  'auctioning',
  'active',
  'done',
  'failed',
  'cancelled',
  'expired',
] as const
export type JobStateName = (typeof jobStates)[number]

export interface JobSummary {
  readonly job: string
  readonly name: string
  readonly user: string
  readonly state: JobStateName
  /** One sentence that explains the state and what the job is waiting for. */
  readonly note: string
  /** The note only repeats the counts in `tasks`. */
  readonly noteRepeatsCounts?: true
  /** Reason code for the unplaced tasks. Absent if there are none. */
  readonly wait?: Wait
  readonly staging?: StagingRow
  readonly submittedEpochMs: number
  readonly endedEpochMs?: number
  readonly tasks: TaskCounts
  /** Microcredits accepted so far. `held` is the amount still reserved. */
  readonly spent: string
  /** The refunded part of the job's cost. Absent if there is none. */
  readonly refunded?: string
  readonly held: string
  readonly sites: readonly string[]
  /** The queue at the home. Absent if the job specifies none. */
  readonly queue?: string
  readonly project?: string
  /** The allowance that pays for the job, if it is nearly exhausted and the job is open. */
  readonly allowance?: AllowanceRow
  /** Number of tasks with output files that were not returned. Absent if there are none. */
  readonly tasksIncomplete?: number
  /** A task has uploaded its outputs to `out_to`, or has failed to. */
  readonly hasUploads?: true
  /** The job belongs to another user, and the caller cannot control it. */
  readonly isOthers?: true
}

export interface TaskCounts {
  readonly total: number
  readonly waiting: number
  readonly queued: number
  readonly running: number
  readonly returning: number
  readonly done: number
  readonly failed: number
  readonly cancelled: number
}

export interface TaskRow {
  readonly task: number
  readonly state:
    | 'waiting'
    | 'held'
    | 'queued'
    | 'running'
    | 'suspended'
    | 'returning'
    | 'done'
    | 'failed'
    | 'cancelled'
  readonly site: string
  readonly contract: string
  readonly exitCode?: number
  /** Reason code of the failure. `detail` is the message for users. */
  readonly reason?: TaskReason
  readonly detail?: string
  readonly startedEpochMs?: number
  readonly endedEpochMs?: number
  /** Resource usage, if the host measured it. */
  readonly cpuMs?: number
  readonly memoryBytesPeak?: number
  /** Number of times that the task was requeued with its files. Absent if never. */
  readonly restarts?: number
}

export const taskStates = [
  'waiting',
  'held',
  'queued',
  'running',
  'suspended',
  'returning',
  'done',
  'failed',
  'cancelled',
] as const satisfies readonly TaskRow['state'][]

export interface TasksPage {
  readonly rows: readonly TaskRow[]
  /** `from` of the next page. Absent on the last page. */
  readonly next?: number
}

/** Resource usage of the finished tasks whose CPU time was measured. */
export interface UsedRow {
  readonly tasks: number
  readonly cpuMs: number
  /** CPU time that their cores could have provided while they ran. */
  readonly cpuMsMax: number
  /** Highest peak of any task; 0 if none was measured. */
  readonly memoryBytesPeak: number
}

export interface ContractRow {
  readonly contract: string
  readonly site: string
  readonly slots: number
  readonly tasks: number
  readonly held: string
  readonly claimed: string
  readonly accepted: string
  readonly leaseUntilEpochMs?: number
  readonly state: string
}

export interface JobDetail extends JobSummary {
  /** '' with ?tasks=RANGES. */
  readonly script: string
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  readonly policy: string
  readonly budget: string
  readonly inputsBytes: number
  /** The image, remote inputs and data sets, if the job has any. */
  readonly data?: DataSummary
  readonly outputs: readonly string[]
  readonly requirements: string
  /** Task numbers, as ranges. */
  readonly taskNumbers: string
  /** Time by which every task must have finished. `startByEpochMs` is the same for starting. */
  readonly deadlineEpochMs?: number
  readonly startByEpochMs?: number
  /** Maximum number of sites that run the job at one time. */
  readonly sitesMax?: number
  /** Maximum prices that a bid may ask, in microcredits. */
  readonly atMost?: {
    readonly [category in 'task' | 'core_hour' | 'gib_hour' | 'gpu_hour']?: string
  }
  /** At most 200 non-waiting tasks, failed ones first; at most 500 with ?tasks=RANGES. */
  readonly taskRows: readonly TaskRow[]
  /** The causes of the failed tasks among the rows. Only for callers that may read the logs. */
  readonly failures?: readonly FailureGroup[]
  readonly contracts: readonly ContractRow[]
  /** Resource usage. Absent until usage has been measured. */
  readonly used?: UsedRow
  /** Estimated completion time and final cost at the current rate. Absent if unknown. */
  readonly endsAboutEpochMs?: number
  readonly costsAbout?: string
  /** Tasks under a job hold by the owner, as ranges. Absent if there are none. */
  readonly heldTasks?: string
  /** Where the script's directives send standard output and error. Absent without a dialect. */
  readonly streams?: {
    readonly dialect: 'slurm' | 'pbs' | 'torque' | 'lsf' | 'grid_engine'
    readonly array: boolean
    /** File name patterns of the dialect; '' for the default. */
    readonly out: string
    readonly error: string
    readonly join: boolean
  }
  /** The most recent control commands for the job, oldest first. */
  readonly asked?: readonly AskedRow[]
  readonly givenBack?: readonly GivenBackRow[]
  /** The files that the first of `tasksIncomplete` did not return. */
  readonly unreturned?: Unreturned & { readonly task: number }
  /** For a job with `out_to`: what its finished tasks have uploaded. */
  readonly uploads?: Uploads
  /** Another user's job: its script, output and results are not shown. */
  readonly isSummary?: true
}

/** Failed tasks with the same cause and the same last line on stderr. */
export interface FailureGroup {
  /** As ranges. */
  readonly tasks: string
  readonly count: number
  readonly first: TaskRow
  /** From the first task. Absent if it printed nothing, or if its output is not at the home. */
  readonly tail?: LogTail
}

export interface LogTail {
  /** Source of the lines: `stdout` if stderr is empty. */
  readonly stream: 'stdout' | 'stderr'
  readonly lines: readonly string[]
}

/** A site that returned or stopped tasks of the job, newest last. `words` is the reason. */
export interface GivenBackRow {
  readonly site: string
  readonly epochMs: number
  readonly words: string
}

/** A control command for a job, with the responses of its hosts. `words` is a host's message. */
export interface AskedRow {
  readonly verb: string
  readonly nonce: string
  /** '' for all tasks. */
  readonly tasks: string
  readonly epochMs: number
  readonly detail: string
  /** The operator who issued the command, if the owner did not. */
  readonly operator?: string
  readonly sites: readonly {
    readonly site: string
    readonly tasks: string
    /** State of the command. `sent`: no response yet. `void`: the tasks had already finished. */
    readonly state: 'sent' | 'done' | 'refused' | 'void'
    readonly words: string
  }[]
}

export interface WhyRow extends TransferEstimate {
  readonly site: string
  readonly verdict: 'bid' | 'refused' | 'unfit' | 'silent' | 'not_asked' | 'late'
  /** Reason code and message. A bid has them if a constraint of the job excludes it. */
  readonly reason?: string
  readonly detail?: string
  readonly slots?: number
  readonly queueSlots?: number
  readonly startInSeconds?: number
  readonly completionInSeconds?: number
  /** Estimated price of one task at its full walltime, which is also the cap. */
  readonly taskPrice?: string
  readonly awardedTasks?: number
  readonly rank?: number
}

export interface WhyResponse {
  readonly job: string
  readonly note: string
  readonly wait?: Wait
  readonly givenBack?: readonly GivenBackRow[]
  readonly rounds: readonly {
    readonly round: number
    readonly openedEpochMs: number
    readonly closedEpochMs?: number
    readonly policy: string
    readonly rows: readonly WhyRow[]
    /** Counts by reason of the sites that cannot win and are omitted from long `rows`. */
    readonly unnamed?: readonly { readonly reason: string; readonly sites: number }[]
    /** The sites to which other policies would have awarded the same tasks, where they differ. */
    readonly otherPolicies?: readonly {
      readonly policy: string
      readonly sites: readonly { readonly site: string; readonly tasks: number }[]
    }[]
  }[]
}

/** The events that `--wait` prints. Each contains all the data for its line. */
export type JobEvent =
  | { readonly kind: 'state'; readonly summary: JobSummary }
  | {
      readonly kind: 'transfer'
      readonly direction: 'in' | 'out'
      readonly site: string
      readonly bytesDone: number
      readonly bytesTotal: number
    }
  | {
      readonly kind: 'award'
      readonly site: string
      readonly contract: string
      readonly tasks: string
    }
  | { readonly kind: 'end'; readonly summary: JobSummary }

export interface ResultFile {
  /** The host has uploaded the file to this URL, so the home does not have it. */
  readonly url?: string
  /** The checksum of an uploaded file. */
  readonly sha256?: string
  /** `TASK/path` for an array, `path` for a single job. Includes stdout and stderr. */
  readonly path: string
  readonly sizeBytes: number
  readonly executable: boolean
  /** Modification time. Absent if the host did not send it. */
  readonly modifiedEpochUs?: number
  /** The entry is an empty directory. */
  readonly directory?: boolean
}

export interface OfferRow extends OfferDataFields {
  readonly site: string
  readonly own: boolean
  readonly up: boolean
  /** There is evidence that the site misbehaved, so it is not invited to bid. */
  readonly frozen?: true
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryMibTotal: number
  readonly memoryMibFree: number
  /** Number of GPUs. Absent at a site without GPUs. */
  readonly gpusTotal?: number
  readonly gpusFree?: number
  /** Software licenses. Absent at a site without licenses. */
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
  readonly tasksQueued: number
  readonly tasksRunning: number
  readonly coresPerTaskMax: number
  readonly memoryMibPerTaskMax: number
  /** Size limit for the results of one task. Absent at older sites. */
  readonly resultsMibMax?: number
  readonly walltimeSecondsMax: number
  /** When guest jobs may next run there. Absent while they may run. */
  readonly guestsFromEpochMs?: number
  /** The largest resource combinations for one task. Absent if all maxima can be combined. */
  readonly largest?: readonly {
    readonly cores: number
    readonly memoryMib: number
    readonly walltimeSeconds: number
  }[]
  readonly speedPermille: number
  /** Posted rates, in microcredits. */
  readonly rateTask: string
  readonly rateCoreHour: string
  readonly rateGibHour: string
  /** Current price factor, in thousandths of the posted rates. It rises with the load. */
  readonly factorPermille: number
  /**
   * Current core-hour price there for a small task from this site. In this site's own row, the
   * price for other sites.
   */
  readonly askedCoreHour: string
  /** From the last row of the price list. Absent at older sites, as is the list. */
  readonly rateGpuHour?: string
  readonly prices?: readonly PriceRowResponse[]
  readonly scheduler: string
  readonly attributes: Readonly<Record<string, string | number>>
  readonly sequence: number
  readonly expiresInSeconds: number
  /** Only for this site: why its scheduler provides less capacity than configured, or none. */
  readonly reasons?: readonly string[]
}

export interface PeerTransfer {
  /** `striped` uses parallel connections; `single` is one stream, as with older versions. */
  readonly transport: 'striped' | 'single'
  readonly connections: number
  readonly bytesPerSecond: number
}

export interface PeerRow {
  readonly site: string
  readonly state: 'up' | 'idle' | 'down'
  readonly addresses: readonly string[]
  readonly admittedBy: string
  /** Absent if the site has not been linked since startup, or is too old to send its version. */
  readonly version?: string
  /** The last transfer of 8 MiB or more from the peer, and to it, since startup. */
  readonly received?: PeerTransfer
  readonly sent?: PeerTransfer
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
    readonly reason: 'link' | 'epoch' | 'claim' | 'clock'
    readonly text: string
  }
}

export interface FederationResponse {
  readonly federation: string
  readonly name: string
  readonly founder: string
  /** Number of entries in the local ledger. */
  readonly entries: number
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
