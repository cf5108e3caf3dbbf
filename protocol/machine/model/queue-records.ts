// Defines the records of the home's queue. All except `startRecords` are volatile and are rebuilt
// from the jobs and tranches at startup, so a job that only waits causes no writes.

import type { JobId, SiteName, TrancheId } from '../../base/ids.ts'
import type { Wait } from '../../rules/jobs/wait-reason.ts'
import type { HostFailures } from './failure-records.ts'

/** The resources of one task. */
export interface TaskSize {
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  readonly gpus: number
}

/** The fields of a job that determine its priority, apart from its age. */
export interface PriorityInputs {
  readonly user: string
  /** The configured project or the allocation that shares usage; absent if there is none. */
  readonly project?: string | undefined
  readonly queue?: string | undefined
  readonly priority: number
  readonly cores: number
}

/** A job with eligible tasks. The jobs of a class form a doubly linked list, oldest first. */
export interface PendingJob {
  readonly jobClass: string
  readonly previous?: JobId | undefined
  readonly next?: JobId | undefined
  /** When [JOB-7] is checked next. */
  readonly expiresEpochMs: number
}

/** Why a site was of no use to a class, as of the dispatcher's `version`. */
export interface Exclusion {
  readonly version: number
  /** Set if free capacity or funds do not change the outcome. */
  readonly isLasting: boolean
}

/**
 * How a class is evaluated in its next turn. The README of home/ has the transitions.
 * - `parked`: all remembered refusals apply.
 * - `due`: it is new or altered, so only the refusals for lack of capacity apply.
 * - `deferred`: its retry has let the classes before it call first. No refusal applies.
 */
export type ClassState = 'parked' | 'due' | 'deferred'

/**
 * What a class was last found to wait for.
 * - `turn`: capacity or other jobs, as the offers showed without a round.
 * - `freeSlot`: a free slot or its retry, because its last round left sites uncalled.
 * - `change`: any change at a site.
 */
export type Awaited = 'turn' | 'freeSlot' | 'change'

/** [QUEUE-9] Pending jobs that are equal in priority and in everything that a bid depends on. */
export interface JobClass extends PriorityInputs, TaskSize {
  readonly key: string
  /** Set if no job may join the class, because its job has state of its own, such as contracts. */
  readonly isExclusive: boolean
  /** Equal for the classes that differ only in memory, walltime and budget. */
  readonly family: string
  readonly first: JobId
  readonly last: JobId
  readonly jobs: number
  readonly state: ClassState
  readonly awaits: Awaited
  /** The earliest time of its next round. */
  readonly notBeforeEpochMs: number
  /** Number of retries since it last placed a task, and the time of the next one. */
  readonly retries: number
  readonly retryEpochMs: number
  readonly excluded?: Readonly<Record<string, Exclusion>>
  /** The sites that did not take its tasks in the last round, although they were not busy. */
  readonly declinedBy?: readonly SiteName[]
  /** When it last placed a task or waited for a reason that [JOB-7] does not count. */
  readonly excusedEpochMs: number
  /** When the rules of its queue last kept it from placing tasks. */
  readonly barredEpochMs?: number
  /** What its jobs wait for, once that is known. */
  readonly why?: { readonly note: string; readonly wait: Wait } | undefined
}

/** [QUEUE-10] A refusal, which also applies to all larger tasks in its scope. */
export interface RememberedRefusal extends TaskSize {
  readonly isLasting: boolean
}

export interface SiteState {
  /** The dispatcher's `version` when the site last gained capacity, and last changed its terms. */
  readonly version: number
  readonly termsVersion: number
  /** By scope: `slot` (no free slot), `queue` (no queue slot either) or a family of classes. */
  readonly refusals: Readonly<Record<string, readonly RememberedRefusal[]>>
}

/** What jobs with more points leave to a round at one site. */
export interface SiteLimit {
  /** Maximum number of free slots; unlimited if absent. */
  readonly slots?: number
  readonly mayQueue: boolean
  /** [QUEUE-13] [QUEUE-14] Set if one task may be queued beyond its user's share. */
  readonly isAssured?: true
}

/** A round whose bids may still reserve slots. */
export interface OpenRound extends TaskSize {
  readonly job: JobId
  /** The queue, or queue and user, whose task limit applies; absent if there is no limit. */
  readonly limitedBy?: string | undefined
  readonly tasks: number
  readonly version: number
  /** [QUEUE-12] Set if the timer of the class caused the round. */
  readonly isRetry?: boolean
  /** Sites that are called first, because they have capacity for the job. */
  readonly preferred: readonly SiteName[]
  /** Sites that are not called. */
  readonly skipped: readonly SiteName[]
  readonly limits: Readonly<Record<string, SiteLimit>>
  /** [RECALL-1] Present if the round is for queued tasks: their tranches and reserved amount. */
  readonly revises?: { readonly tranches: readonly TrancheId[]; readonly reserved: bigint }
  /** Set once that round has recalled tasks. Its bids are then kept until the tasks return. */
  readonly hasRecalled?: boolean
}

/** A tranche with tasks that have not started and that their owner has not held. */
export interface QueuedTranche extends PriorityInputs, TaskSize {
  readonly tranche: TrancheId
  readonly job: JobId
  readonly host: SiteName
  readonly tasks: number
  readonly awardedEpochMs: number
  /** When the last of the tasks should start. Staging and other starts move it forward. */
  readonly dueEpochMs: number
  /** [RECALL-5] When the bid said that the first task would start; absent once that is counted. */
  readonly promisedEpochMs?: number | undefined
  /** The earliest time at which other sites are called for these tasks. */
  readonly reviseEpochMs: number
  /** The same, if none of them offers a free slot. Absent before the first such call. */
  readonly pollEpochMs?: number
  /** [RECALL-3] Set once the tasks ahead of it have been examined. */
  readonly isChecked?: boolean
}

/** The open jobs of a user, a project or the site, and the cores of their placed tasks. */
export interface ShareUse {
  readonly jobs: number
  readonly cores: number
  /** Total length of the jobs' signed documents. */
  readonly characters: number
  /** Moving average of the run time of a user's tasks. */
  readonly taskSeconds?: number
  /** [QUEUE-13] The user's latest job that was placed as a starving one. */
  readonly promoted?: { readonly job: JobId; readonly epochMs: number }
}

export interface Dispatcher {
  /** Increases with every event that may let a parked class place a task. */
  readonly version: number
  /** The `version` when funds were last released, and when the site's own rules last changed. */
  readonly fundsVersion: number
  readonly rulesVersion: number
  /** [QUEUE-12] The earliest time of the next pass. */
  readonly notBeforeEpochMs: number
  /** A leaky bucket: each retry and each of its calls moves this time forward. */
  readonly retriesUntilEpochMs: number
  /** [QUEUE-7] The urgent job that blocks other jobs, if any. */
  readonly urgent?: JobId | undefined
  /** [QUEUE-14] Since when the site's scheduler has had jobs that the daemon did not submit. */
  readonly nativeSinceEpochMs?: number | undefined
}

/** [RECALL-5] Decayed numbers of promised starts, in thousandths. */
export interface StartRecord {
  readonly kept: number
  readonly missed: number
  readonly epochMs: number
  readonly failures?: HostFailures
}

export interface QueueTables {
  /** By job. */
  pendingJobs: PendingJob
  /** By key. */
  jobClasses: JobClass
  /** By site. */
  siteStates: SiteState
  /** By job. */
  openRounds: OpenRound
  /** By tranche. */
  queuedTranches: QueuedTranche
  /** By `host/user`: the cores of the user's tasks in `queuedTranches`. */
  backlogs: number
  /** By user, `project/NAME`, or `/` for the site. */
  shareUse: ShareUse
  /** Key 'own'. */
  dispatcher: Dispatcher
  /** Key 'own': the time and `sequence` of the latest submission. */
  lastSubmitted: { readonly epochMs: number; readonly sequence: number }
  /** By `user/name`: the latest submission time, unless it is past. */
  submissionTimes: number
  /** By host. */
  startRecords: StartRecord
}

export const volatileQueueTables = [
  'pendingJobs',
  'jobClasses',
  'siteStates',
  'openRounds',
  'queuedTranches',
  'backlogs',
  'shareUse',
  'dispatcher',
  'lastSubmitted',
  'submissionTimes',
] as const satisfies readonly (keyof QueueTables)[]
