// Stores what the user's agent needs to know about the jobs that the user has submitted
// to the home's scheduler. A plan contains the user's environment, so all files are private.
//
// Invariant: tasks are listed as held before the scheduler holds them, and until it no longer does.

import type { Claim } from '../../../protocol/agent/hand-over-types.ts'
import type { TreeListing } from '../../../protocol/api/batch.ts'
import type { Ranges } from '../../../protocol/base/ranges.ts'
import type {
  DefaultedLimits,
  NativeRegistration,
} from '../../../protocol/rules/jobs/native/native-job.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { openTable, type Table } from '../../base/state-table.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { JobRecord, PendingRescan } from '../../results/records.ts'
import type { BatchJob } from '../batch-plan.ts'
import type { FileVersions } from './file-versions.ts'

/** A job as it was submitted, so that it can be sent to another site later. */
export interface TravelPlan {
  readonly batch: BatchJob
  readonly env: Terminal['env']
  readonly cwd: string
  /** These come from the submitting process. */
  readonly variables: JobOptions
  readonly umask: number
  /** The job does not leave before this time. */
  readonly beginEpochMs: number
  /** [NATIVE-17] Set if the job states no time limit. */
  readonly unstatedLimit?: {
    /** What its home gives it. Absent if that is unlimited. */
    readonly seconds?: number | undefined
    /** The scheduler does not show it, so the job may get more. */
    readonly isGuess?: true
  }
  /** [NATIVE-17] Whether the limit in `batch` may be shorter than that at the home. */
  readonly isShortened?: boolean
  /** The limits that it could have instead, the longest first. */
  readonly shorterLimits?: readonly number[]
  /** [FORWARD-2] What the daemon does not know of a job from Slurm's own sbatch. */
  readonly forwarded?: {
    readonly submittedEpochMs: number
    /** The job also has a compute partition. */
    readonly hasHome: boolean
    /** It is a task of an array. */
    readonly isTask: boolean
    readonly arrayId?: string
    readonly isThrottled?: boolean
    /** Its output files, if their names have its ID. */
    readonly outputs: readonly string[]
    readonly defaulted: DefaultedLimits
  }
}

export interface NativeRecord {
  /** Present until the daemon has accepted it. */
  readonly registration?: NativeRegistration
  /** Why it must stay. It is reported after the registration. */
  readonly cause?: StayCause
  /** Absent if the job must stay. */
  readonly plan?: TravelPlan
  /** The job has been changed in the scheduler, so the plan is outdated. */
  readonly isChanged?: true
  /** The generated script, if the scheduler has no copy of it. */
  readonly scriptPath?: string
}

/** The files that were last uploaded for a job, and what their copy-back would need. */
export interface Snapshot {
  readonly idAtHosts: string
  /** The paths, without their numbers, that differ from the previous snapshot, and also did then. */
  readonly changed?: readonly string[]
  readonly volatile?: readonly string[]
  /** [NATIVE-17] Those of its plan, and the longest limit of the job's next snapshots. */
  readonly shorterLimits?: readonly number[] | undefined
  readonly secondsMax?: number | undefined
  readonly files: FileVersions
  readonly record: JobRecord
  readonly listing: TreeListing
  readonly rescan: PendingRescan
}

/** What a job waits for that its scheduler cannot express. */
export interface AwaitedParents {
  readonly id: number
  readonly parents: readonly { readonly job: string; readonly kind: string }[]
  readonly beginEpochMs: number
  /** Since when the daemon has lacked a parent. */
  readonly lostEpochMs?: number | undefined
  /** When the scheduler last refused to release or cancel the job. */
  readonly refusedEpochMs?: number
}

export interface HeldTasks extends Claim {
  readonly id: number
  readonly array: boolean
  /** Set if the scheduler numbers these tasks by their positions. */
  readonly taskIndices?: string | undefined
}

/** [NATIVE-10] A job whose outcome the scheduler does not have. */
export interface SettledParent {
  readonly id: number
  readonly user: string
  readonly taskIndices?: string | undefined
  readonly unsuccessful: Ranges
  readonly isRemoved?: boolean
  readonly epochMs: number
}

/** What the names of a job's output files depend on. */
export interface OutputNames extends Pick<JobRecord, 'dialect' | 'name' | 'streams' | 'directory'> {
  readonly number: number
  readonly user: string
  readonly array: boolean
  /** Set if the tasks run in place with gridnode's numbers. */
  readonly firstTaskNumber?: number | undefined
  readonly taskIndices?: string
}

export interface NativeRecords {
  /** By job id: the unfinished jobs. */
  readonly jobs: Table<NativeRecord>
  /** By job id, for unfinished jobs. `settings` are those in the scheduler before the first snapshot. */
  readonly snapshots: Table<Snapshot>
  readonly settings: Table<readonly string[]>
  /** By job id: the placeholders in the scheduler. */
  readonly held: Table<HeldTasks>
  /** By job id: the jobs that are ineligible until their parents have ended. */
  readonly awaiting: Table<AwaitedParents>
  /** By the scheduler's ID. */
  readonly settled: Table<SettledParent>
  /** `notices`: the latest ones about dependent jobs, so that none is repeated. */
  readonly notified: Table<readonly string[]>
  /** By job id. The entries outlive their jobs, up to a limit. */
  readonly outputs: Table<OutputNames>
  /**
   * `scheduler`: the kind of scheduler that took the last job, for when the daemon is down.
   * `server`: the PBS server in that job's ID.
   */
  readonly site: Table<string>
}

const outputsMax = 20_000

/** The agents of other login nodes must not see forwarded jobs, which they cannot move. */
export function openNativeRecords(
  context: Context,
  kind: 'native' | 'forwarding' = 'native',
): NativeRecords {
  return {
    jobs: openTable(context, kind),
    snapshots: openTable(context, 'native-snapshots'),
    settings: openTable(context, 'native-settings'),
    held: openTable(context, `${kind}-held`),
    awaiting: openTable(context, 'native-awaiting'),
    settled: openTable(context, 'native-settled'),
    notified: openTable(context, 'native-notified'),
    outputs: openTable(context, 'native-outputs', outputsMax),
    site: openTable(context, 'native-sites'),
  }
}
