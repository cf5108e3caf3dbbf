// Defines the notifications for recipients outside the federation: job notifications for owners,
// and usage records for accounting systems.

import type { JobId, Sid, SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { NoticeKind } from '../../rules/jobs/constraints.ts'
import type { Preemptions } from '../../rules/jobs/preemption-text.ts'
import type { UsageTotal } from '../../rules/jobs/run.ts'
import type { TaskReason } from '../../rules/jobs/task-reason.ts'
import type { NearlySpent } from '../../rules/jobs/users/allowance.ts'
import type { LostWork } from '../../rules/market/lost-work.ts'

/** A snapshot of a job at the time of the notification. */
export interface JobNotice {
  /** `lost` cannot be requested by itself; it is sent to owners who requested `fail`. */
  readonly kind: NoticeKind | 'lost'
  readonly epochMs: number
  readonly job: JobId
  readonly number?: number
  readonly name: string
  readonly user: string
  /** Comma-separated email addresses; '' for the address that the site has for this user. */
  readonly to: string
  /** Job state: `open` unless the job has ended. */
  readonly state: 'open' | 'done' | 'failed' | 'cancelled' | 'expired'
  readonly total: number
  readonly done: number
  readonly failed: number
  readonly cancelled: number
  readonly spent: Microcredits
  readonly budget: Microcredits
  /** One-line status shown to users. */
  readonly detail: string
  /** [SPARE-3] Absent if no task was preempted. */
  readonly preempted?: Preemptions
  /** [ADOPT-7] Absent if no work was lost. */
  readonly lostWork?: LostWork
  /** For `fail`: a rental has fallen through, or one of its machines is not running. */
  readonly rental?: 'fell_through' | 'incomplete'
  /** For `fail` and `end`: the failed task with the lowest number. */
  readonly failure?: {
    readonly task: number
    readonly reason?: TaskReason
    /** Present if the script itself exited with this code. */
    readonly exitCode?: number
    readonly detail: string
  }
  /**
   * For `budget`: the user or project allowance that is nearly spent, if not the job's own budget.
   */
  readonly allowance?: NearlySpent & { readonly name: string; readonly until: string }
}

/** The final usage of a tranche that this site ran for another site. */
export interface UsageNotice {
  readonly kind: 'usage'
  readonly epochMs: number
  /** The statement that claims the usage. */
  readonly usage: Sid
  readonly hold: Sid
  readonly home: SiteName
  readonly job: string
  readonly cores: number
  /** The GPUs and the metered cores of one task; absent without GPUs. */
  readonly gpu?: { readonly gpus: number; readonly cores: number }
  /** When this site accepted the work. */
  readonly heldEpochMs: number
  readonly used: UsageTotal
  readonly amount: Microcredits
  /** Number of failed tasks; absent if unknown. */
  readonly failed?: number
  /** Record format. Absent for an OGF usage record. */
  readonly format?: 'apel'
}

export type Notice = JobNotice | UsageNotice

export interface NoticeTables {
  /** By `kind/id`. */
  notices: Notice
}
