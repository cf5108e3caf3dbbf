// Types of the answers of the local API for the batch commands.

import type { ManifestLink } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { Unreturned } from '../../../protocol/rules/jobs/unreturned.ts'
import type { Wait } from '../../../protocol/rules/jobs/wait-reason.ts'
import type { JobSummary, TaskRow } from './jobs.ts'

/** A job as the batch commands show it. */
export interface BatchRow extends JobSummary {
  readonly array: boolean
  /**
   * Tasks that no site has, as ranges, '' when there is none: those that may be placed (of a job
   * that has ended: never were), those that wait for other jobs or a time, those on hold.
   */
  readonly waiting: string
  readonly parked: string
  readonly onHold: string
  /** Why the `parked` tasks wait; `wait` is about the `waiting` ones first. */
  readonly parkedWait?: Wait
  /** When it was last released, or its dependencies and begin time were met. Absent: at once. */
  readonly eligibleEpochMs?: number
  /** When tasks that are queued at a host start, by its bid; the key is the contract. */
  readonly expectedStarts?: Readonly<Record<string, number>>
  /** The sites to which the job is restricted. Absent: it names none. */
  readonly allowedSites?: readonly string[]
  /** Tasks that were cancelled before a site had them; absent when there is none. */
  readonly dropped?: string
  /** Of a task. */
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  /** Every task has ended by then. */
  readonly deadlineEpochMs?: number
  readonly gpus: number
  readonly nodes: number
  readonly priority: number
  /** Empty when the job names none. */
  readonly queue: string
  readonly project: string
  /** The absolute path of the directory it works in; empty when it has none of its own. */
  readonly seenAt: string
  /** All tasks that are not waiting any more. */
  readonly taskRows: readonly TaskRow[]
}

/** The results of a task: its outputs, and the files `stdout` and `stderr`. */
export interface ResultTree {
  readonly files: readonly {
    readonly path: string
    readonly sizeBytes: number
    readonly executable: boolean
    /** Names the content: SHA-256 over the hashes of its chunks, in text, joined by commas. */
    readonly digest: string
    /** Absent: its host has not sent it. */
    readonly modifiedEpochUs?: number
  }[]
  /** Only the empty ones. */
  readonly directories: readonly string[]
  /** Files at or below a link are copies. Absent: its host does not send links. */
  readonly links?: readonly ManifestLink[]
  readonly unreturned?: Unreturned
  /** Its inputs, if they are not those that were submitted: they have files of earlier jobs. */
  readonly given?: TreeListing
}

export interface TreeListing {
  /** A time of 0 is unknown. */
  readonly files: readonly (readonly [
    path: string,
    digest: string,
    executable: 0 | 1,
    modifiedEpochUs?: number,
  ])[]
  readonly directories: readonly string[]
  readonly links?: readonly ManifestLink[]
}
