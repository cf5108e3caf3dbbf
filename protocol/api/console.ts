// Request and response types of the local API endpoints for the web console.

import type { Vouch } from '../rules/jobs/users/vouch.ts'
import type { JobSummary, ResultFile, TaskRow } from './jobs.ts'
import type { AllowanceRow } from './users.ts'

export interface LoginResponse {
  readonly site: string
  /** URL of the reverse proxy in front of the console; '' for none. */
  readonly url: string
  /** Duration of an auditor's access. */
  readonly auditSeconds?: number
}

/** Public information, available to every client that can reach the console. */
export interface LoginInfoResponse {
  readonly site: string
  readonly federationName: string
  readonly nowEpochMs: number
  /** No daemon serves this page (`gridnode open --offline`). */
  readonly isOffline?: true
}

export interface SessionResponse {
  /** Value for the `x-gridnode-session` header of each request. */
  readonly session: string
  readonly user: string
  readonly isAdmin: boolean
  /** Whether the user can see other users' jobs, at least in summary. */
  readonly seesOthers: boolean
  readonly isAuditor?: true
  readonly renewInSeconds: number
  /**
   * Cursor for the first request for changes. All data that the page loads afterward is at least
   * this recent.
   */
  readonly at?: string
  /** The user's console preferences. Auditors have none. */
  readonly choices?: Readonly<Record<string, string>>
  /** [LOGIN-4] The vouch notes with which the browser lets the user's commands enter its tasks. */
  readonly missingVouches?: readonly Pick<Vouch, 'to' | 'until_ms'>[]
}

export interface TicketResponse {
  /** The file is served at `d/TICKET/NAME`, once and within one minute. */
  readonly ticket: string
}

export interface JobsPage {
  readonly rows: readonly JobSummary[]
  /** Counts of all jobs that the viewer may see and that match the requested name. */
  readonly counts: Readonly<Record<'open' | 'failed' | 'done' | 'cancelled', number>>
  /** Whether more rows follow. */
  readonly more: boolean
  /** Number of jobs submitted after `until`. */
  readonly newer: number
  /** Number of older finished jobs that the search or the sort order does not cover. */
  readonly unsearched?: number
  /** The page is stale: it would now contain different jobs than `shown`, or a different order. */
  readonly isOld?: true
}

/** Values by which jobs can be filtered, most frequent first. */
export type JobValues = Readonly<
  Record<
    'site' | 'queue' | 'project',
    readonly {
      readonly value: string
      readonly jobs: number
    }[]
  >
>

/** All tasks of a job, grouped into at most the requested number of cells (`fields`). */
export interface TaskMap {
  /** Tasks per cell. The last cell may have fewer. */
  readonly tasksEach: number
  readonly fields: readonly {
    /** Task numbers, as ranges. */
    readonly tasks: string
    /** The worst state among these tasks. */
    readonly state: Exclude<TaskRow['state'], 'held' | 'suspended'>
  }[]
}

/** The results of a job. For an array they are listed task by task. */
export interface ResultsPage {
  readonly files: readonly ResultFile[]
  /** First task of the next page. Absent on the last page. */
  readonly nextTask?: number
  /** Number of files of the last task on this page that were omitted. */
  readonly leftOut: number
}

export interface LogPart {
  /** Identifies the run of the task. The log of a new run starts again at byte 0. */
  readonly run: string
  /** Offset of `bytes`. */
  readonly from: number
  /** Base64. */
  readonly bytes: string
  /** Whether the log is complete. */
  readonly end: boolean
  /** With `count_lines`, instead of bytes: the number of lines before `from`, if it is known. */
  readonly linesBefore?: number
}

export interface ChangesResponse {
  /** Cursor for the next request. */
  readonly at: string
  /** Absent if too many jobs changed to list them, or on a first request. */
  readonly jobs?: ChangedJobs
}

/** Ids of the changed jobs that the viewer may see. */
export interface ChangedJobs {
  readonly own: readonly string[]
  readonly others: readonly string[]
}

/** The load and price history of a site, oldest first. Times without data are omitted. */
export interface HistoryResponse {
  readonly site: string
  /** 300, or 3600 for data older than two days, where each point is an hourly mean. */
  readonly stepSeconds: number
  readonly points: readonly HistoryPoint[]
}

export interface HistoryPoint {
  readonly epochMs: number
  /** Fraction of busy cores, in thousandths. */
  readonly loadPermille: number
  readonly coresFree: number
  /** Price of a core-hour for a small task, in microcredits. */
  readonly coreHour: string
}

/** The histories of several sites, sampled at the same times. */
export interface MarketResponse {
  readonly stepSeconds: number
  readonly sites: readonly { readonly site: string; readonly points: readonly HistoryPoint[] }[]
  /** Tariffs that these sites published on the ledger, oldest first. */
  readonly tariffs: readonly TariffRow[]
  readonly own: readonly OwnPoint[]
}

export interface TariffRow {
  readonly site: string
  /** Index of the entry in the local ledger. */
  readonly index: number
  readonly epochMs: number
}

/**
 * Local statistics for one interval: the peak number of pending tasks, and the outcomes of bids and
 * tasks.
 */
export interface OwnPoint {
  readonly epochMs: number
  /** Unplaced tasks of local users. */
  readonly tasksWaiting: number
  /** Outcomes of this site's bids on calls from other sites. */
  readonly callsWon: number
  readonly callsLost: number
  /** Finished tasks: those of local users at any site, and guest tasks at this site. */
  readonly tasksOwn: number
  readonly tasksOfOthers: number
  /** Tasks that were placed again because their host stopped responding. */
  readonly tasksLost: number
}

/** The site's current status and its activity since midnight. */
export interface TodayResponse {
  /** Midnight, UTC. */
  readonly fromEpochMs: number
  /** Payments between this site and others, in microcredits. */
  readonly earned: string
  readonly spent: string
  readonly tasksOwn: number
  readonly tasksOfOthers: number
  readonly tasksLost: number
  /** Current number of unplaced tasks of local users. */
  readonly tasksWaiting: number
  /** Since when the oldest job with unplaced tasks has been pending. */
  readonly waitsSinceEpochMs?: number
  /** Longest recent response time of the scheduler. */
  readonly schedulerSeconds: number
  /** Since when the scheduler has not responded. Absent if it is responding. */
  readonly silentSinceEpochMs?: number
  /** Covers the last twelve hours. */
  readonly points: readonly OwnPoint[]
}

/** The reliability of another site as a host for this one. Amounts are microcredits. */
export interface PromisesRow {
  readonly site: string
  /** Reputation from 0 to 1,000; 500 for a site without history. */
  readonly standing: number
  /** Number of this site's tasks that it ran and was paid for. */
  readonly tasks: number
  /** Number of tasks of retained jobs that finished there. */
  readonly finished: number
  /** Number of such tasks that were placed again because it stopped responding. */
  readonly lost: number
  readonly accepted: string
  /** Amount that it claimed beyond `accepted` and was not paid. */
  readonly refused: string
}

/** An entry of the admin log. `who` is the user, and `what` is the action as a command line. */
export interface ActRow {
  readonly epochMs: number
  readonly who: string
  readonly what: string
  /** Index of the corresponding entry in the local ledger, if there is one. */
  readonly entry?: number
}

export interface ActsPage {
  readonly rows: readonly ActRow[]
  readonly more: boolean
}

/** The effect that draining the site would have now. */
export interface DrainPreview {
  readonly site: string
  /** Tasks running here, which would continue. */
  readonly running: number
  /** Tasks in the scheduler's queue, which would also continue. */
  readonly queued: number
  /** Unplaced tasks of local users. */
  readonly waiting: number
  /** Time by which all running tasks will have finished. Absent if none is running. */
  readonly lastEndEpochMs?: number
}

/** A local job with unplaced tasks. */
export interface QueueRow {
  readonly job: string
  readonly name: string
  readonly user: string
  /** Why the job is pending. */
  readonly note: string
  readonly tasks: number
  /** Absent if the site has no named queues. */
  readonly queue?: string
  /** When the queue next opens. Absent if it is open. */
  readonly opensEpochMs?: number
  /** Absent, as is `parts`, if jobs are served oldest first. */
  readonly points?: number
  readonly parts?: Readonly<Record<'queue' | 'owner' | 'waited' | 'priority' | 'used', number>>
  readonly isUrgent?: true
  readonly isOverAllowance?: true
}

export interface QueuePage {
  /** Total number of pending jobs. `rows` contains the first 200. */
  readonly jobs: number
  readonly rows: readonly QueueRow[]
}

/** Recent payments between another site and this one. Amounts are microcredits. */
export interface TradeRow {
  readonly site: string
  /** `earned` is for its jobs here, `spent` for this site's jobs there. */
  readonly earned: string
  readonly spent: string
  /** When the site was admitted. Absent if the ledger does not record it. */
  readonly sinceEpochMs?: number
}

export interface TradeResponse {
  /** Start of the 30-day period that includes today. */
  readonly fromEpochMs: number
  readonly rows: readonly TradeRow[]
}

/**
 * A user's allowances, reserved credit and recent spending. `dearest` lists the most expensive
 * jobs. Amounts are microcredits.
 */
export interface MoneyResponse {
  readonly user: string
  /** As shown by `gridnode account`. Empty if spending is not limited. */
  readonly allowances: readonly AllowanceRow[]
  /** Credit reserved for open jobs, by project; '' means no project. */
  readonly held: readonly { readonly project: string; readonly amount: string }[]
  readonly dearest: readonly JobSummary[]
  /**
   * The last 30 days including today, in UTC. A job is assigned to the day on which its last task
   * finished.
   */
  readonly days: readonly { readonly day: string; readonly amount: string }[]
  /**
   * Estimated part of that amount spent on failed tasks. `lostBy` lists the jobs that contributed
   * most.
   */
  readonly lost: string
  readonly lostBy: readonly LostRow[]
}

export interface LostRow {
  readonly job: string
  readonly number?: number
  readonly name: string
  readonly tasks: number
  readonly failed: number
  readonly spent: string
  readonly lost: string
  /** The job's status message. Absent if the job has been purged. */
  readonly note?: string
  /** Why the first failed task failed. */
  readonly cause?: string
}
