// Response types of the local API for the batch commands.

import type { Hash } from '../base/ids.ts'
import type { Lookup } from '../rules/jobs/data/lookups.ts'
import type { Uploads } from '../rules/jobs/data/upload-text.ts'
import type { DirectoryMode, ManifestLink } from '../rules/jobs/file-attributes.ts'
import type { AppendEvidence } from '../rules/jobs/redirections.ts'
import type { Unreturned } from '../rules/jobs/unreturned.ts'
import type { Wait } from '../rules/jobs/wait-reason.ts'
import type { JobSummary, Scheduling, TaskRow } from './jobs.ts'

export type BatchFilter = {
  state?: 'open' | 'all'
  user?: string
  limit?: number
  before?: string
  since?: number
  /** Omits the jobs that the site's scheduler lists completely by itself. */
  beside?: 0 | 1
  /** Adds this user's jobs that have left the scheduler and ended within `placeholderMsMax`. */
  recent?: string
}

/** A job's placeholders are cancelled after it has finished, and stay listed for some minutes. */
export const placeholderMsMax = 10 * 60_000

/** A job as the batch commands show it. */
export interface BatchRow extends JobSummary {
  readonly array: boolean
  /** With `firstTaskNumber`: the indices of all tasks, as ranges. */
  readonly taskIndices?: string
  /**
   * Unplaced tasks as ranges, '' if none. `waiting`: eligible for placement (in a finished job:
   * never placed). `parked`: waiting for other jobs or a begin time. `onHold`: under a job hold.
   */
  readonly waiting: string
  readonly parked: string
  readonly onHold: string
  /** Why the `parked` tasks are pending. `wait` describes the `waiting` tasks first. */
  readonly parkedWait?: Wait
  /**
   * When the job was last released, or its dependencies and begin time were met. Absent if it was
   * eligible immediately.
   */
  readonly eligibleEpochMs?: number
  /** Expected start of the tasks queued at a host, by contract. */
  readonly expectedStarts?: Readonly<Record<string, number>>
  /** Expected start of the first `waiting` task. Absent while other tasks are queued. */
  readonly waitingStartEpochMs?: number
  /** The sites to which the job is restricted. Absent if it is unrestricted. */
  readonly allowedSites?: readonly string[]
  /** Tasks that were cancelled before placement. Absent if there are none. */
  readonly dropped?: string
  /** Why tasks were cancelled, if the files of their parents could not be merged. */
  readonly mergeFailure?: string
  /** [MISS-2] The tasks whose results wait for their owner's check. */
  readonly unchecked?: string
  /** [COMMIT-1] Those of them whose scripts have succeeded. */
  readonly uncommitted?: string
  /** [OUTSIDE-3] The job has `--network=allow`. */
  readonly hasNetwork?: true
  /** Resources per task. */
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  /** Time by which every task must have finished. */
  readonly deadlineEpochMs?: number
  readonly gpus: number
  readonly nodes: number
  readonly priority: number
  /** Positive, and sorts like the home's order. Absent in a finished job or without priorities. */
  readonly effectivePriority?: number
  readonly scheduling?: Scheduling
  /** Empty if the job specifies none. */
  readonly queue: string
  readonly project: string
  /**
   * Absolute path of the job's working directory, as its tasks see it. Empty if it has none of its
   * own.
   */
  readonly seenAt: string
  /** The conditions whose jobs have not finished. Absent unless tasks are parked or held. */
  readonly dependencies?: {
    /** `id` is the id that users see, or '' for `singleton`. */
    readonly list: readonly {
      readonly kind: string
      readonly id: string
      readonly delaySeconds: number
    }[]
    readonly isAny: boolean
  }
  /** The jobs of the home's scheduler in which the daemon runs tasks. `id` lasts while they run. */
  readonly schedulerJobs?: readonly { readonly name: string; readonly id?: string }[]
  /** All tasks that are no longer waiting. `tranche` identifies a run that is not in place. */
  readonly taskRows: readonly (TaskRow & { readonly tranche?: string })[]
}

/** The limit on the tasks in one request for trees, or in one report of commits. */
export const tasksPerRequestMax = 64

/** [COMMIT-5] */
export interface ResultTrees {
  /** The first of the requested tasks. Without `tree`, a request for that task alone says why. */
  readonly tasks: readonly { readonly task: number; readonly tree?: ResultTree }[]
  /** Some of the small files that the tasks have written: base64 by digest. */
  readonly contents: Readonly<Record<string, string>>
}

/** The results of a task: its outputs, and the files `stdout` and `stderr`. */
export interface ResultTree {
  /** [MISS-9] Set for a kept run, which always has `given`. `root` is the path of its tree. */
  readonly kept?: { readonly root: string; readonly tranche: string }
  readonly files: readonly {
    readonly path: string
    readonly sizeBytes: number
    readonly executable: boolean
    /** Identifies the content: SHA-256 of the comma-separated text of its chunk hashes. */
    readonly digest: string
    /** Those hashes, if there are several. */
    readonly chunks?: readonly Hash[]
    /** Modification time. Absent if the host did not send it. */
    readonly modifiedEpochUs?: number
    readonly modifiedExtraNs?: number
    /** Status change time by the host's clock, and permission bits. Absent likewise. */
    readonly changedEpochUs?: number
    readonly mode?: number
    readonly isReadDenied?: true
    /** Files with the same number are hard links of each other. */
    readonly linkGroup?: number
    /** How the task writes to the file, if its script or its record shows that. */
    readonly redirection?: AppendEvidence
    /** For a changed file that the task inherited: `linesDigestOf` the version in `given`. */
    readonly givenLines?: string
  }[]
  readonly directoryModes?: readonly DirectoryMode[]
  /** Empty directories only. */
  readonly directories: readonly string[]
  /** Files at or below a link are copies. Absent if the host does not send links. */
  readonly links?: readonly ManifestLink[]
  readonly unreturned?: Unreturned
  /** Absent if the host has not reported deletions. Nothing may then be deleted. */
  readonly changes?: {
    /** Every write of the task is in the tree, and nothing but the task has changed its files. */
    readonly complete: boolean
    /** The input files, links and directories that no longer exist. */
    readonly deleted: readonly string[]
  }
  readonly uploads?: Uploads
  /** [MISS-1] Absent if the job has not asked for them, or the host has not recorded them. */
  readonly lookups?: TaskLookups
  /**
   * The task's actual inputs, if they differ from the submitted ones because they include files
   * from earlier jobs.
   */
  readonly given?: TreeListing
}

/** Stands for the digest of a private input, which is identified by its size and time. */
export const withheldDigest = 'withheld'

export interface TreeListing {
  /** A time or mode of 0 means unknown. */
  readonly files: readonly (readonly [
    path: string,
    digest: string,
    executable: 0 | 1,
    modifiedEpochUs?: number,
    sizeBytes?: number,
    mode?: number,
  ])[]
  readonly directoryModes?: readonly DirectoryMode[]
  readonly directories: readonly string[]
  readonly links?: readonly ManifestLink[]
}

export interface TaskLookups {
  /** Its host has killed the task at its time limit. */
  readonly isTimedOut?: true
  /** [OUTSIDE-4] It waits before its first connection. `entries` then has the lines of all its nodes. */
  readonly isWaiting?: true
  readonly entries: readonly Lookup[]
  /** 0 while the task runs, and -1 if it was killed at a limit. */
  readonly exitCode: number
  /** As in `ResultTree`. Only the route for lookups has it. */
  readonly given?: TreeListing
}
