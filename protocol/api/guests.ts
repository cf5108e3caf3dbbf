// Response types of the local API for guest jobs.

/** The tasks of one job under one contract, while at least one of them has not finished. */
import type { LostWork } from '../rules/market/lost-work.ts'

export interface GuestRow {
  /** The site where the job was submitted. */
  readonly home: string
  readonly owner: string
  /** The job's project. Absent if the job specifies none. */
  readonly project?: string
  readonly job: string
  readonly name: string
  readonly running: number
  /** Tasks at this site that have not started yet. */
  readonly waiting: number
  /** How many of them are copies, which are cancelled if another site starts them first. */
  readonly copies?: number
  /** Total cores of the running tasks. */
  readonly cores: number
  /** When the first of these tasks arrived. */
  readonly sinceEpochMs: number
  /** For a rental: its agreed start and end, and the cores of its machines here. */
  readonly rental?: {
    readonly startEpochMs: number
    readonly endEpochMs: number
    readonly cores: number
  }
  /** Their ids in the scheduler, at most 100. Empty until they are submitted. */
  readonly localIds: readonly string[]
  /** The local account. Absent for the daemon's own account. */
  readonly account?: string
  /** Microcredits that the home has reserved for these tasks. */
  readonly held: string
}

export interface GuestsResponse {
  readonly guests: readonly GuestRow[]
  /** Number of all guest jobs, including those beyond the limit. */
  readonly total: number
  /** The newest stray jobs that still exist or were found within a day. Absent if there are none. */
  readonly strays?: readonly StrayJobRow[]
  /** Guest work that was discarded without payment in the last week. Absent if there is none. */
  readonly lost?: readonly LostWorkRow[]
}

/** `site` is the job's home. */
interface LostWorkRow extends LostWork {
  readonly job: string
}

/** A scheduler job of a pool account that the daemon did not submit. */
export interface StrayJobRow {
  readonly localId: string
  readonly account: string
  /** With `user`, the account's holder. Both are '' if it had none. */
  readonly home: string
  readonly user: string
  /** When the daemon found the job. */
  readonly epochMs: number
  /** A local user's job stays `active` until the account is reassigned. */
  readonly state: 'active' | 'cancelling' | 'ended'
}

/** A period in which a user held a pool account. */
export interface AssignmentRow {
  readonly account: string
  readonly home: string
  readonly user: string
  readonly fromEpochMs: number
  /** Absent while the user holds it. */
  readonly untilEpochMs?: number
}

export interface SchedulerJobRow {
  readonly localId: string
  /** Absent for the daemon's own account. */
  readonly account?: string
  readonly home: string
  readonly user: string
  readonly project?: string
  /** Absent for a stray job. */
  readonly job?: string
  /** When the daemon submitted the job, or found a stray one. */
  readonly epochMs: number
  readonly isStray: boolean
}

/** Each list has the newest 200 matches, oldest first. */
export interface AccountHistory {
  readonly assignments: readonly AssignmentRow[]
  readonly jobs: readonly SchedulerJobRow[]
  /** Number of all matches. */
  readonly total: number
}

/** A guest job, or a job of this site that was placed here. */
export interface HostedJobRow extends GuestRow {
  readonly contract: string
  /** The resources of one task. */
  readonly task: {
    readonly cores: number
    readonly memoryMib: number
    readonly gpus: number
    readonly walltimeSeconds: number
  }
}

export interface HostedJobsResponse {
  /** Guest jobs first, then oldest first; at most 1,000. */
  readonly jobs: readonly HostedJobRow[]
  /** This and the following totals include the jobs beyond the limit. */
  readonly total: number
  readonly running: number
  readonly waiting: number
  readonly cores: number
  readonly guestCores: number
  /** Only with `?who=`. */
  readonly history?: AccountHistory
}

export interface GuestsEnded {
  readonly home: string
  readonly owner: string
  readonly job: string
  readonly tasks: number
}
