// Types of the answers of the node's local API; its endpoints are in node/api/endpoints/. The
// command line is its client; it is served on a unix socket in the data directory (mode 0600, or
// group-readable by config). Amounts are decimal strings of microcredits, times epoch milliseconds,
// sizes bytes. Any non-2xx answer carries an `ApiError`.

import type { TaskReason } from '../../../protocol/rules/jobs/task-reason.ts'
import type { Unreturned } from '../../../protocol/rules/jobs/unreturned.ts'
import type { Obstacle, Wait } from '../../../protocol/rules/jobs/wait-reason.ts'
import type { PriceRowResponse } from './prices.ts'
import type { AllowanceRow } from './users.ts'

/** The most rows of tasks in an answer about a job. */
export const taskRowsMax = 200
/** The most rows of tasks that are asked for by number. Such an answer fits into a message. */
export const namedRowsMax = 500

export interface ApiError {
  readonly error: {
    /** Such as `not_found`: one of `apiStatus` in refusal.ts. */
    readonly code: string
    /** What was expected, what came, what to do next. */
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
  /** `staging.spool_max`; absent in older versions. */
  readonly spoolBytesMax?: number
  /** What a task gets that takes a whole node. Absent while the scheduler does not answer. */
  readonly node?: { readonly cores: number; readonly memoryMib: number }
  /** Whether owners of jobs can be told of them; absent: no. */
  readonly tellsOwners?: true
  /** All users may read all jobs: `console.others` is "all". */
  readonly showsAllJobs?: true
  /** Why this node issues no statements, and what its operator has to do. */
  readonly quarantine?: string
  /** Why the site takes no work: it was drained, or its scheduler gives no cores. */
  readonly drained?: { readonly sinceEpochMs: number; readonly reason: string }
  readonly counters: Readonly<Record<string, number>>
}

export interface SubmitResponse {
  readonly job: string
  readonly already: boolean
  /** The job is accepted, but no known site can run it. */
  readonly obstacle?: Obstacle
  /** What pays for the job; absent: nothing limits it but its own budget. */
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
  /** One sentence: why it is in this state, and what it waits for. */
  readonly note: string
  /** The note only repeats the counts in `tasks`. */
  readonly noteRepeatsCounts?: true
  /** Why tasks that no site has are waiting, as a code. Absent: none are. */
  readonly wait?: Wait
  readonly submittedEpochMs: number
  readonly endedEpochMs?: number
  readonly tasks: TaskCounts
  /** What was accepted and what is still held, in microcredits. */
  readonly spent: string
  /** The part of the job's cost that was refunded; absent: none. */
  readonly refunded?: string
  readonly held: string
  readonly sites: readonly string[]
  /** Of the home; absent when the job names none. */
  readonly queue?: string
  readonly project?: string
  /** What pays for the job, when that is nearly spent and the job is open. */
  readonly allowance?: AllowanceRow
  /** The number of tasks that left files which were not returned; absent: none. */
  readonly tasksIncomplete?: number
  /** The caller cannot control it. */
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
  /** Why it failed, as a code. `detail` is the text for users. */
  readonly reason?: TaskReason
  readonly detail?: string
  readonly startedEpochMs?: number
  readonly endedEpochMs?: number
  /** What it used, where its site has measured it. */
  readonly cpuMs?: number
  readonly memoryBytesPeak?: number
  /** How often it was requeued with its files; absent: never. */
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
  /** `from` of the next page; absent: there is none. */
  readonly next?: number
}

/** Of the tasks that have ended and whose processor time was measured. */
export interface UsedRow {
  readonly tasks: number
  readonly cpuMs: number
  /** What their cores could have given while they ran. */
  readonly cpuMsMax: number
  /** Of the task that had most; 0: measured of none. */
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
  readonly outputs: readonly string[]
  readonly requirements: string
  /** The numbers of its tasks, as ranges. */
  readonly taskNumbers: string
  /** Every task has ended, and has started, by then. */
  readonly deadlineEpochMs?: number
  readonly startByEpochMs?: number
  /** The job is at no more sites at a time. */
  readonly sitesMax?: number
  /** The most that a bid may ask, in microcredits. */
  readonly atMost?: {
    readonly [category in 'task' | 'core_hour' | 'gib_hour' | 'gpu_hour']?: string
  }
  /** At most 200 that are not waiting, the failed ones first. With ?tasks=RANGES at most 500. */
  readonly taskRows: readonly TaskRow[]
  /** The causes of the failed tasks among the rows. Only for callers that may read the logs. */
  readonly failures?: readonly FailureGroup[]
  readonly contracts: readonly ContractRow[]
  /** Absent: nothing is known yet. */
  readonly used?: UsedRow
  /** When it is done and what it has cost then, if it goes on so; absent: nobody can know. */
  readonly endsAboutEpochMs?: number
  readonly costsAbout?: string
  /** Held by its owner, as ranges; absent: none. */
  readonly heldTasks?: string
  /** Where its script wants standard output and error; absent without a dialect. */
  readonly streams?: {
    readonly dialect: 'slurm' | 'pbs' | 'torque' | 'lsf' | 'grid_engine'
    readonly array: boolean
    /** Patterns of the dialect; '' = by default. */
    readonly out: string
    readonly error: string
    readonly join: boolean
  }
  /** The latest requests about it, oldest first. */
  readonly asked?: readonly AskedRow[]
  readonly givenBack?: readonly GivenBackRow[]
  /** The files that the first of `tasksIncomplete` did not return. */
  readonly unreturned?: Unreturned & { readonly task: number }
  /** Another user's job: its script, output and results are not shown. */
  readonly isSummary?: true
}

/** Failed tasks with the same cause and the same last line on stderr. */
export interface FailureGroup {
  /** As ranges. */
  readonly tasks: string
  readonly count: number
  readonly first: TaskRow
  /** Of the first task. Absent: it printed nothing, or its output is not at the home. */
  readonly tail?: LogTail
}

export interface LogTail {
  /** `stdout` if stderr is empty. */
  readonly stream: 'stdout' | 'stderr'
  readonly lines: readonly string[]
}

/** A site that did not start tasks of the job, or stopped them; the newest last. */
export interface GivenBackRow {
  readonly site: string
  readonly epochMs: number
  readonly words: string
}

/** A request about a job, with the answers of its hosts. */
export interface AskedRow {
  readonly verb: string
  readonly nonce: string
  /** '' for all of them. */
  readonly tasks: string
  readonly epochMs: number
  readonly detail: string
  /** Who asked, if that was not the owner. */
  readonly operator?: string
  readonly sites: readonly {
    readonly site: string
    readonly tasks: string
    /** sent: not answered yet; void: the tasks had ended before. */
    readonly state: 'sent' | 'done' | 'refused' | 'void'
    readonly words: string
  }[]
}

export interface WhyRow {
  readonly site: string
  readonly verdict: 'bid' | 'refused' | 'unfit' | 'silent' | 'not_asked' | 'late'
  /** Code and sentence. A bid has them if a wish of the job rules it out. */
  readonly reason?: string
  readonly detail?: string
  readonly slots?: number
  readonly queueSlots?: number
  readonly startInSeconds?: number
  readonly completionInSeconds?: number
  /** Estimated price of one task running its whole walltime, and the cap. */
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
    /** Of very many sites: those that cannot win and are not in `rows`, by their reasons. */
    readonly unnamed?: readonly { readonly reason: string; readonly sites: number }[]
    /** To whom other policies would have given the same tasks, if to others. */
    readonly otherPolicies?: readonly {
      readonly policy: string
      readonly sites: readonly { readonly site: string; readonly tasks: number }[]
    }[]
  }[]
}

/** What `--wait` shows. Each event has all that its line needs. */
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
  /** `TASK/path` for an array, `path` for a single job; stdout and stderr are among them. */
  readonly path: string
  readonly sizeBytes: number
  readonly executable: boolean
  /** Absent: its host has not sent it. */
  readonly modifiedEpochUs?: number
  /** An empty folder. */
  readonly directory?: boolean
}

export interface OfferRow {
  readonly site: string
  readonly own: boolean
  readonly up: boolean
  /** There is proof that it lied: it is not asked for bids. */
  readonly frozen?: true
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryMibTotal: number
  readonly memoryMibFree: number
  /** Absent at a site without GPUs. */
  readonly gpusTotal?: number
  readonly gpusFree?: number
  /** Absent at a site without licenses. */
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
  readonly tasksQueued: number
  readonly tasksRunning: number
  readonly coresPerTaskMax: number
  readonly memoryMibPerTaskMax: number
  /** The limit for the results of one task; absent at released sites. */
  readonly resultsMibMax?: number
  readonly walltimeSecondsMax: number
  /** No jobs of other sites run there before; left out while they may. */
  readonly guestsFromEpochMs?: number
  /** What one task can have together; left out where it can have the largest of each. */
  readonly largest?: readonly {
    readonly cores: number
    readonly memoryMib: number
    readonly walltimeSeconds: number
  }[]
  readonly speedPermille: number
  /** Microcredits: posted rates. */
  readonly rateTask: string
  readonly rateCoreHour: string
  readonly rateGibHour: string
  /** What it asks now, in thousandths of the posted rates: more when it is loaded. */
  readonly factorPermille: number
  /** What a small task of this site pays there now; of this site, what others pay. */
  readonly askedCoreHour: string
  /** Of the last row of its price list; left out at older sites, as is the list. */
  readonly rateGpuHour?: string
  readonly prices?: readonly PriceRowResponse[]
  readonly scheduler: string
  readonly attributes: Readonly<Record<string, string | number>>
  readonly sequence: number
  readonly expiresInSeconds: number
  /** Of this site only: why its scheduler gives less than was set up, or nothing. */
  readonly reasons?: readonly string[]
}

/** A proof that a site lied. */
export interface EvidenceRow {
  /** Hash of the document, 64 hexadecimal digits. */
  readonly id: string
  readonly accused: string
  /** Of the accused's log. */
  readonly epoch: number
  readonly kind: string
  /** One sentence. */
  readonly what: string
  /** The site that showed it; '' when this node found it itself. */
  readonly from: string
  readonly epochMs: number
  /** Our own statement about it; '' when there is none. */
  readonly sid: string
  /** The accused gets no new credit here. */
  readonly frozen: boolean
}

/** The exact text of the document, as others check it. */
export interface EvidenceDocument {
  readonly id: string
  readonly document: string
}

export interface PeerRow {
  readonly site: string
  readonly state: 'up' | 'idle' | 'down'
  readonly addresses: readonly string[]
  readonly admittedBy: string
  /** Absent if the site was not linked since the start, or is too old to send it. */
  readonly version?: string
  readonly offerAgeSeconds?: number
  /** Microcredits: what it may owe us, and what we may owe it. */
  readonly creditGiven: string
  readonly creditReceived: string
  readonly balance: string
  /** Statements not yet acknowledged by the peer. */
  readonly undelivered: number
  /** It has shown others a head of its log, and has not proven in time that ours fits to it. */
  readonly challenged?: true
  /** There is proof that it lied, and it got no new credit here since. */
  readonly frozen?: true
  /** It is away, and an operator has taken its credit here: it is not waited for. */
  readonly closed?: true
  /** It gets no work and no credit, even if it connects. Such a site is `closed`, too. */
  readonly retired?: true
  readonly trouble?: string
  /** The code of `trouble`, and its text without the command to run. */
  readonly problem?: {
    readonly reason: 'link' | 'epoch' | 'claim' | 'clock'
    readonly text: string
  }
}

export interface FederationResponse {
  readonly federation: string
  readonly name: string
  readonly founder: string
  /** Of this site's ledger. */
  readonly entries: number
  /** Absent while none was set. */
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
    /** At the grantee only. */
    readonly held?: string
    readonly spent?: string
    readonly free?: string
    readonly startsEpochMs: number
    readonly untilEpochMs: number
  }[]
  /** The newest head of this ledger that each witness has signed. */
  readonly cosigned: readonly {
    readonly site: string
    readonly size: number
    readonly seconds: number
  }[]
  /** Heads of other ledgers that this site has signed. */
  readonly held: readonly {
    readonly site: string
    readonly origin: string
    readonly size: number
    readonly seenEpochMs: number
  }[]
}

/** The body of a signed request note (kind `request`, key of the job's owner). */
export interface SignedRequest {
  readonly verb: 'cancel'
  readonly job: string
  readonly at: number
}
