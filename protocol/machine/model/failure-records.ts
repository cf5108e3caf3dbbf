// Defines the records by which a home and a host attribute failed tasks to the job, a node or a
// site. The tables are volatile: after a restart, new failures are attributed from the beginning.

import type { ContractId, JobId, SiteName } from '../../base/ids.ts'

/** A site, or one of its nodes. */
export interface Place {
  readonly site: SiteName
  readonly node?: string | undefined
}

/** [FAIL-1] The consecutive quick failures of a series at one place. */
export interface Streak extends Place {
  /** 0 once a task has worked there. */
  readonly tasks: number
  readonly firstEpochMs: number
  readonly lastEpochMs: number
  /** When the job of the first failure was submitted. */
  readonly submittedEpochMs: number
  readonly ranMsMax: number
  /** The latest failure. */
  readonly detail: string
  readonly contract: ContractId | ''
  /** Only for a site: the node of all these failures, if the site can exclude it. */
  readonly onlyNode?: string | undefined
  readonly hasWorked?: boolean
  readonly worksElsewhere?: boolean
  /** `suspected` and `faulty` places are avoided. At a `cleared` one, failures are the job's. */
  readonly verdict: 'open' | 'suspected' | 'faulty' | 'cleared'
  /** When the verdict ends. */
  readonly untilEpochMs: number
  /** How often the place was found faulty. */
  readonly times: number
}

/** The tasks of an array, or the single jobs of a user whose names differ only in numbers. */
export interface Series {
  /** The job of the latest failure. */
  readonly job: JobId
  readonly epochMs: number
  readonly streaks: readonly Streak[]
  /** Set while a failure is undecided or a place is suspected. */
  readonly needsReview: boolean
  readonly probes: number
  /** The numbers of repeated tasks that have succeeded, and that have failed again. */
  readonly confirmed: number
  readonly refuted: number
  /** Number of failures at places where other tasks work. */
  readonly ownFailures: number
}

/** A place at which tasks of a job have failed through no fault of the job. */
export interface FailedAt extends Place {
  readonly tasks: number
  readonly detail: string
  /** The job avoids the place until this time. */
  readonly untilEpochMs: number
  /** [FAIL-10] Set if the command did not start. */
  readonly isSetup?: boolean
  /** Set while no other site has shown that the job can start. */
  readonly isUnproven?: boolean
}

/** [FAIL-7] What a home has found at one host. */
export interface HostFailures {
  /** The latest finding for each user, oldest first. `user` is a hash of the name. */
  readonly findings: readonly {
    readonly user: string
    readonly epochMs: number
    readonly untilEpochMs: number
    readonly detail: string
    /** The user had no recent finding, so this one has lowered the reputation. */
    readonly isFirst?: boolean
  }[]
  /** Claims of these periods do not raise the reputation. */
  readonly periods: readonly { readonly fromEpochMs: number; readonly untilEpochMs: number }[]
  /** When a task first succeeded there after a finding. */
  readonly workedEpochMs: number
  readonly suspensions: number
  readonly suspendedUntilEpochMs: number
}

/** [FAIL-11] The tasks of `owner`, as in `ada@b.example`, fail at a node or at the entire host. */
export interface OwnerFault {
  readonly owner: string
  readonly detail: string
  readonly epochMs: number
  readonly untilEpochMs: number
  readonly times: number
}

export interface LocalFaults {
  /** When a task last failed there quickly, and when the latest successful one started. */
  readonly failedEpochMs: number
  readonly workedEpochMs: number
  readonly owners: readonly OwnerFault[]
}

/** [AWARD-13] The consecutive awards that a host has declined. */
export interface Decline {
  /** A job, or `allocation/NAME`. */
  readonly scope: string
  readonly times: number
  /** The contract and the time of the last one. */
  readonly contract: ContractId
  readonly epochMs: number
  readonly pauseMs: number
  readonly detail: string
}

export interface FailureTables {
  /** By host, oldest first. */
  declines: readonly Decline[]
  /** By job, or by `user/name` without numbers. */
  series: Series
  /** By node, or '' for the entire host. */
  localFaults: LocalFaults
}

export const volatileFailureTables = [
  'declines',
  'series',
  'localFaults',
] as const satisfies readonly (keyof FailureTables)[]
