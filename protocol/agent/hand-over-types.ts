// Defines the inputs and outputs of the hand-over. README.md has its states.

import type { NativeWork } from '../api/native/native-jobs.ts'
import type { Ranges } from '../base/ranges.ts'
import type { NativeUpdate } from '../rules/jobs/native/native-job.ts'

export type HandOverState =
  | 'home'
  | 'prepared'
  | 'claimed'
  | 'away'
  | 'returning'
  | 'delivering'
  | 'closed'

/** What the agent may have changed in the home's scheduler. It is stored before each change. */
export interface Claim {
  /** The tasks that may be held. */
  readonly tasks: Ranges
  /** The array's own limit on concurrent tasks, and the one that the scheduler has, or 0 if unknown. */
  readonly throttle?: { readonly own: number; readonly set: number } | undefined
  /** [NATIVE-16] Since then, the entire array may be paused. */
  readonly pausedEpochMs?: number | undefined
  /** Until then, a command without a response may still take effect. */
  readonly doubtEpochMs?: number | undefined
}

/** Only `claim` outlives the agent. Without the rest, the hand-over repeats some actions. */
export interface HandOver {
  readonly claim?: Claim | undefined
  /** The action whose outcome is awaited, and the doubt from before it. */
  readonly pending?: Action | undefined
  readonly earlierDoubtEpochMs?: number | undefined
  /** Whether this agent excludes the user's others from holding and releasing tasks. */
  readonly isLocked?: boolean
  /** The snapshot whose files were current for a copy at its gate. */
  readonly compared?: string | undefined
  /** The daemon has given up these tasks, and accepts no earlier report of their hold. */
  readonly fenced?: Ranges | undefined
  /** Since when copies have been wanted, and since when the results have been awaited. */
  readonly wantedEpochMs?: number
  readonly endedEpochMs?: number
  /** The earliest times of the next request for copies, comparison, and repair or finish. */
  readonly askEpochMs?: number
  readonly reviewEpochMs?: number
  readonly repairEpochMs?: number
  /** The consecutive requests for copies, and repairs, that have come to nothing. */
  readonly failedAsks?: number
  readonly failedRepairs?: number
  /** [NATIVE-18] The consecutive snapshots that have failed, other than in an outage. */
  readonly failedSnapshots?: number
}

/** What the submission has stored. */
export interface Plan {
  /** The job does not leave before this time. */
  readonly beginEpochMs: number
  /** The array's limit on concurrent tasks. */
  readonly throttle: number | undefined
  /** [NATIVE-16] The scheduler can keep back only all pending tasks of the array together. */
  readonly needsPause?: boolean
  /** [MISS-4] No run has shown yet whether the script finds its files elsewhere. */
  readonly isUntried: boolean
  /** The job has been changed in the scheduler. */
  readonly isChanged: boolean
}

export interface Observation {
  /** Whether the daemon lists the job as unfinished. It is current after `lock` and `report`. */
  readonly isOpen: boolean
  readonly work: NativeWork | undefined
  /** Absent if the job must stay. */
  readonly plan: Plan | undefined
  /** No copy-back is in progress. [COMMIT-6] `finish` requires evidence that the results are in place. */
  readonly isDelivered: boolean
  /** That of the pending action, once it has ended. */
  readonly outcome?: Outcome | undefined
}

/** Each can be repeated. `observe`, `claim`, `release` and `finish` are those of the placeholder. */
export type Action =
  | { readonly kind: 'lock' | 'unlock' }
  /** Gets a quote, uploads a snapshot, and asks for copies. */
  | { readonly kind: 'prepare'; readonly tasksMax: number }
  /** Ends a pending `prepare`, which then has an outcome. */
  | { readonly kind: 'abort' }
  /** Compares the snapshot with the job's files. A review also checks that the job may still leave. */
  | { readonly kind: 'compare'; readonly snapshot: string; readonly isReview: boolean }
  | { readonly kind: 'report'; readonly update: NativeUpdate }
  /** The outcome has those of the tasks that wait only for resources. */
  | { readonly kind: 'observe'; readonly tasks: Ranges }
  /** The outcome has those of the tasks that are now held and have not started. */
  | { readonly kind: 'claim'; readonly tasks: Ranges }
  /** Stores what the copy-back needs, and reports the tasks as held. */
  | { readonly kind: 'leave'; readonly tasks: Ranges; readonly fence: number }
  | { readonly kind: 'release'; readonly tasks: Ranges }
  | { readonly kind: 'throttle'; readonly tasks: number }
  | { readonly kind: 'finish'; readonly tasks: Ranges }
  /** Removes the agent's other records of the job. */
  | { readonly kind: 'close' }

export type Outcome =
  | { readonly kind: 'done'; readonly tasks?: Ranges }
  /** Of `compare`: this file has changed. */
  | { readonly kind: 'stale'; readonly path: string; readonly isRepeated?: boolean }
  /** Of `prepare`: no site is worth a snapshot now. A reason that may last is reported. Of `release` and `finish`: not yet. */
  | { readonly kind: 'waits'; readonly reason?: string | undefined }
  /** Of `prepare` and `compare`: the daemon is still listing the site's software. */
  | { readonly kind: 'pending' }
  /** The job cannot run at another site. All of the action's commands have ended. */
  | { readonly kind: 'stays'; readonly reason: string }
  /** The action may have taken effect, or may still do so. Only `prepare` needs the details. */
  | { readonly kind: 'failed'; readonly reason?: string; readonly isOutage?: boolean }

export interface Step {
  readonly record: HandOver
  /** The agent stores `record.claim` first. */
  readonly action?: Action
  /** Without an action: when to call again, even if nothing has changed. */
  readonly dueEpochMs?: number
}
