// Types of the questions and answers of the local API that the web console has for itself.

import type { JobSummary, ResultFile, TaskRow } from './jobs.ts'
import type { AllowanceRow } from './users.ts'

export interface LoginResponse {
  readonly site: string
  /** Of the web server before the console; '' without one. */
  readonly url: string
  /** So long an auditor may look. */
  readonly auditSeconds?: number
}

/** What everybody is told who can reach the console. */
export interface DoorResponse {
  readonly site: string
  readonly federationName: string
  readonly nowEpochMs: number
  /** No node is behind the page: `gridnode open --offline`. */
  readonly isOffline?: true
}

export interface SessionResponse {
  /** For the header `x-gridnode-session` of each request. */
  readonly session: string
  readonly user: string
  readonly isAdmin: boolean
  /** Jobs of others, too, or some of what there is of them. */
  readonly seesOthers: boolean
  readonly isAuditor?: true
  readonly renewInSeconds: number
  /** For the first question for changes: what the page asks later is from then, or newer. */
  readonly at?: string
  /** How the person wants the console to look; auditors have none. */
  readonly choices?: Readonly<Record<string, string>>
}

export interface TicketResponse {
  /** `d/TICKET/NAME` is the file, once and for a minute. */
  readonly ticket: string
}

export interface JobsPage {
  readonly rows: readonly JobSummary[]
  /** Of all jobs that the viewer may see and that have the name that was asked for. */
  readonly counts: Readonly<Record<'open' | 'failed' | 'done' | 'cancelled', number>>
  /** More are behind these. */
  readonly more: boolean
  /** Handed in after `until`. */
  readonly newer: number
  /** Other jobs would stand here by now, or in another order, than those that were `shown`. */
  readonly isOld?: true
}

/** By what jobs can be chosen: what most have stands first. */
export type JobValues = Readonly<
  Record<
    'site' | 'queue' | 'project',
    readonly {
      readonly value: string
      readonly jobs: number
    }[]
  >
>

/** All tasks of a job in at most so many fields as were asked for. */
export interface TaskMap {
  /** Of each field but perhaps the last. */
  readonly tasksEach: number
  readonly fields: readonly {
    /** The numbers of its tasks, as ranges. */
    readonly tasks: string
    /** The worst of their states. */
    readonly state: Exclude<TaskRow['state'], 'held' | 'suspended'>
  }[]
}

/** Results of a job, those of an array task by task. */
export interface ResultsPage {
  readonly files: readonly ResultFile[]
  /** Further tasks have results from this one on; absent: there are none. */
  readonly nextTask?: number
  /** Files of the last task here that are left out. */
  readonly leftOut: number
}

export interface LogPart {
  /** Which run of the task this is; another one begins at its first byte. */
  readonly run: string
  /** Where `bytes` begin. */
  readonly from: number
  /** Base64. */
  readonly bytes: string
  /** Nothing more will come. */
  readonly end: boolean
}

export interface ChangesResponse {
  /** For the next question. */
  readonly at: string
  /** Absent: more than can be named, or all of them for somebody who asks for the first time. */
  readonly jobs?: ChangedJobs
}

/** Ids of the jobs that have changed, as far as the viewer may see them. */
export interface ChangedJobs {
  readonly own: readonly string[]
  readonly others: readonly string[]
}

/** How a site was, oldest first. Moments of which nothing is known are left out. */
export interface HistoryResponse {
  readonly site: string
  /** 300, or 3600 for what is older than two days: each point is then the mean of its hour. */
  readonly stepSeconds: number
  readonly points: readonly HistoryPoint[]
}

export interface HistoryPoint {
  readonly epochMs: number
  /** Cores that were busy, in thousandths. */
  readonly loadPermille: number
  readonly coresFree: number
  /** Microcredits: what it asked for a core-hour of a small task. */
  readonly coreHour: string
}

/** Several sites side by side, at the same moments. */
export interface MarketResponse {
  readonly stepSeconds: number
  readonly sites: readonly { readonly site: string; readonly points: readonly HistoryPoint[] }[]
  /** Prices that these sites have said on the ledger, the oldest first. */
  readonly tariffs: readonly TariffRow[]
  readonly own: readonly OwnPoint[]
}

export interface TariffRow {
  readonly site: string
  /** Of its entry in the log of this site. */
  readonly index: number
  readonly epochMs: number
}

/** What only this site knows of itself: the most that waited in a step, and what came of others. */
export interface OwnPoint {
  readonly epochMs: number
  /** Of its own users, without a place. */
  readonly tasksWaiting: number
  /** Bids for calls of other sites. */
  readonly callsWon: number
  readonly callsLost: number
  /** Ended: those of its own users anywhere, and those of others here. */
  readonly tasksOwn: number
  readonly tasksOfOthers: number
  /** With a host that was silent for too long; they were placed again. */
  readonly tasksLost: number
}

/** How the site is now, and what there was since midnight. */
export interface TodayResponse {
  /** Midnight, UTC. */
  readonly fromEpochMs: number
  /** Microcredits, between this site and others. */
  readonly earned: string
  readonly spent: string
  readonly tasksOwn: number
  readonly tasksOfOthers: number
  readonly tasksLost: number
  /** Tasks of its own users without a place, now. */
  readonly tasksWaiting: number
  /** Of the job that waits longest for one. */
  readonly waitsSinceEpochMs?: number
  /** Seconds: the longest that the scheduler took lately. */
  readonly schedulerSeconds: number
  /** Since when it does not answer; absent: it does. */
  readonly silentSinceEpochMs?: number
  /** Of the last twelve hours. */
  readonly points: readonly OwnPoint[]
}

/** How another site has kept its word to this one. Amounts are microcredits. */
export interface PromisesRow {
  readonly site: string
  /** 0 to 1,000; 500 for a site that nothing is known of. */
  readonly standing: number
  /** Of this site, that it has run and been paid for. */
  readonly tasks: number
  readonly accepted: string
  /** What it had claimed beyond that, and did not get. */
  readonly refused: string
}

/** What somebody did for the whole site, in the words of the command line. */
export interface ActRow {
  readonly epochMs: number
  readonly who: string
  readonly what: string
  /** Of the ledger of this site, where it says so; absent: it does not. */
  readonly entry?: number
}

export interface ActsPage {
  readonly rows: readonly ActRow[]
  readonly more: boolean
}

/** What a drain would mean now. */
export interface DrainPreview {
  readonly site: string
  /** Tasks here, which go on. */
  readonly running: number
  /** Tasks in the scheduler's queue, which go on, too. */
  readonly queued: number
  /** Tasks of the site's own users that no site has yet. */
  readonly waiting: number
  /** All that run now have ended by then; absent: none runs. */
  readonly lastEndEpochMs?: number
}

/** A job of this site with tasks that no site has yet. */
export interface QueueRow {
  readonly job: string
  readonly name: string
  readonly user: string
  /** What it waits for. */
  readonly note: string
  readonly tasks: number
  /** Absent where there are no queues, as is what follows. */
  readonly queue?: string
  /** When the queue places tasks again; absent: it does now. */
  readonly opensEpochMs?: number
  readonly points?: number
  readonly parts?: Readonly<Record<'queue' | 'owner' | 'waited' | 'priority' | 'used', number>>
}

export interface QueuePage {
  /** Of which the first 200 are in `rows`. */
  readonly jobs: number
  readonly rows: readonly QueueRow[]
}

/** What another site and this one have paid one another lately. Amounts are microcredits. */
export interface TradeRow {
  readonly site: string
  /** For its jobs here, and for ours there. */
  readonly earned: string
  readonly spent: string
  /** When it was admitted; absent where the log does not say. */
  readonly sinceEpochMs?: number
}

export interface TradeResponse {
  /** 30 days, today included. */
  readonly fromEpochMs: number
  readonly rows: readonly TradeRow[]
}

/** What a person may still spend, and what of it jobs hold. Amounts are microcredits. */
export interface MoneyResponse {
  readonly user: string
  /** As `gridnode account` has them; empty where nobody's spending is limited. */
  readonly allowances: readonly AllowanceRow[]
  /** For jobs that are open, by project; '' is none. */
  readonly held: readonly { readonly project: string; readonly amount: string }[]
  readonly dearest: readonly JobSummary[]
  /** The last 30 days, today included, in UTC. A job counts on the day of its last task's end. */
  readonly days: readonly { readonly day: string; readonly amount: string }[]
  /** What of it was for tasks that have failed, about; and for which jobs the most. */
  readonly lost: string
  readonly lostBy: readonly LostRow[]
}

export interface LostRow {
  readonly job: string
  readonly name: string
  readonly tasks: number
  readonly failed: number
  readonly spent: string
  readonly lost: string
  /** How it stands; absent of a job that is forgotten. */
  readonly note?: string
  /** Why its first failed task failed. */
  readonly cause?: string
}
