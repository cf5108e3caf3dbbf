// Response types of the local API for jobs that their owners have submitted to the home's scheduler.

import type { HostVerb } from '../../machine/model/control-records.ts'
import type { TaskRow } from '../jobs.ts'

/** A job that needs its owner's agent. All tasks are ranges. */
export interface NativeWork {
  readonly job: string
  /** The job's ID in the scheduler. */
  readonly id: number
  readonly user: string
  readonly array: boolean
  /** Set if the scheduler numbers these tasks by their positions. */
  readonly taskIndices?: string
  readonly submittedEpochMs: number
  /** The unfinished tasks in the scheduler, and those of them that may leave now. */
  readonly here: string
  readonly ready: string
  /** The tasks that have left. */
  readonly away: string
  /** The numbers of tasks that run in the scheduler, and that have left and not finished. */
  readonly running: number
  readonly unfinishedAway: number
  /** When tasks last left or made progress. */
  readonly progressEpochMs: number
  /** When the scheduler expects to start the job. */
  readonly expectedEpochMs?: number
  /** [NATIVE-13] */
  readonly fence: number
  readonly copies: NativeCopies
  /** A task has left, so the job's inputs can no longer be replaced. */
  readonly isSent: boolean
  /** The daemon cannot see the job in the scheduler. */
  readonly isHidden: boolean
  readonly commands: readonly {
    readonly n: number
    readonly verb: HostVerb
    readonly signal: string
    readonly tasks: string
  }[]
}

/** [NATIVE-12] */
export interface NativeCopies {
  /** [NATIVE-17] When a site expects to start a sibling for which it has idle cores now. */
  readonly gapEndsEpochMs?: number
  /** The id of the signed job that copies get. Absent if they need a new snapshot. */
  readonly snapshot?: string
  /** The daemon would call for copies now. */
  readonly isDue: boolean
  /** One of the sites that it would call has a free slot. */
  readonly hasSlot?: boolean
  readonly isQueued: boolean
  /** The tasks with a copy that has cores, and will keep them long enough for a hold, and the next block [NATIVE-19]. */
  readonly atGate: string
  /** The hosts of the copies record lookups, and a task can run again after a miss. */
  readonly isChecked: boolean
}

export interface NativeTask {
  readonly job: string
  readonly task: number
}

/** A request of the daemon for the output of a task. */
export interface OutputRead {
  readonly n: number
  readonly job: string
  readonly row: TaskRow
  readonly stream: 'stdout' | 'stderr'
  readonly offset: number
}

export interface NativeJobs {
  /** The value of `scheduler.kind`. */
  readonly scheduler: string
  /** The ids of all unfinished native jobs of the owner. */
  readonly open: readonly string[]
  /** Oldest first. Only the first jobs that merely have `ready` tasks are included. */
  readonly work: readonly NativeWork[]
}
