// What is to be told to people or programs outside the federation: a message about a job to its
// owner, and the record of a usage to whoever keeps accounts.

import type { JobId, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { NoticeKind } from '../../rules/jobs/constraints.ts'
import type { UsageTotal } from '../../rules/jobs/run.ts'
import type { TaskReason } from '../../rules/jobs/task-reason.ts'
import type { NearlySpent } from '../../rules/jobs/users/allowance.ts'

/** A job as it was then. */
export interface JobNotice {
  readonly kind: NoticeKind
  readonly epochMs: number
  readonly job: JobId
  readonly name: string
  readonly user: string
  /** Comma-separated mail addresses; '' for the one that the site has for this user. */
  readonly to: string
  /** `open` unless the job is over. */
  readonly state: 'open' | 'done' | 'failed' | 'cancelled' | 'expired'
  readonly total: number
  readonly done: number
  readonly failed: number
  readonly cancelled: number
  readonly spent: Microcredits
  readonly budget: Microcredits
  /** One sentence for people. */
  readonly detail: string
  /** With `fail` and `end`: the failed task with the lowest number. */
  readonly failure?: {
    readonly task: number
    readonly reason?: TaskReason
    readonly detail: string
  }
  /** With `budget`: not the job's own is nearly spent, but this; `name`: of a person or project. */
  readonly allowance?: NearlySpent & { readonly name: string; readonly until: string }
}

/** The final usage of a tranche that ran here for another site. */
export interface UsageNotice {
  readonly kind: 'usage'
  readonly epochMs: number
  /** The statement that claims it. */
  readonly usage: Sid
  readonly hold: Sid
  readonly home: SiteName
  readonly job: string
  readonly cores: number
  /** When this site took the work. */
  readonly heldEpochMs: number
  readonly used: UsageTotal
  readonly amount: Microcredits
  /** How many of its tasks failed; absent: unknown. */
  readonly failed?: number
  /** Absent: an OGF usage record. */
  readonly format?: 'apel'
}

export type Notice = JobNotice | UsageNotice

export interface NoticeTables {
  /** key kind/id */
  notices: Notice
}
