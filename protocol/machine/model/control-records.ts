// Records of requests on a submitted job, and of the resulting control commands to hosts, which
// stored names call "orders": `jobOrders`, `trancheOrders` and `children` at the home, `hostOrders`
// at the host.
//
// Invariants: a task is in `jobs.waiting` only while it is eligible for placement. Tasks that wait
// for a release, a dependency or a begin time are in `jobs.parked`. A job without a record here has
// no parked tasks.

import type { JobId, SiteName, TrancheId } from '../../base/ids.ts'
import { emptyRanges, type Ranges } from '../../base/ranges.ts'
import type { NoticeKind } from '../../rules/jobs/constraints.ts'
import type { JobAction, JobChange, JobRequest } from '../../rules/jobs/request.ts'
import type { Wait } from '../../rules/jobs/wait-reason.ts'

export interface JobControl {
  /**
   * Tasks whose dependencies and begin time are satisfied. They stay here unless the job is
   * altered.
   */
  readonly ready: Ranges
  /** Tasks that the owner has held. */
  readonly held: Ranges
  /** Tasks to requeue that have not yet ended at their hosts. */
  readonly again: Ranges
  /** Tasks that were cancelled individually rather than with the entire job. */
  readonly dropped: Ranges
  readonly changed: JobChange
  readonly avoid: readonly SiteName[]
  /** Time since which tasks have been parked; 0 if none are. */
  readonly sinceEpochMs: number
  /** Message describing what the parked tasks wait for, or why some were cancelled; '' if none. */
  readonly words: string
  /** Reason code for the parked tasks. */
  readonly wait?: Wait
  /** [RECALL-4] Tasks that are being held at a host in order to be recalled. */
  readonly recalled?: { readonly tasks: Ranges; readonly sinceEpochMs: number }
  /** [LATE-2] Why no site can meet the job's time limits, and how many tasks that has cancelled. */
  readonly missed?: { readonly words: string; readonly tasks: number }
  /** [JOB-14] Notifications already sent that cannot be inferred from the job's counts. */
  readonly noticed?: readonly NoticeKind[]
  /** History of completed requests, oldest first. */
  readonly heard: readonly RequestRecord[]
}

/** A completed request. `told` lists the control commands that it caused. */
export interface RequestRecord {
  readonly nonce: string
  readonly verb: JobAction
  readonly tasks: string
  readonly epochMs: number
  readonly detail: string
  readonly told: readonly CommandDelivery[]
  /** Set if the request was submitted together with the job [JOB-13]. */
  readonly withJob?: true
  /** The operator who made the request; absent if the owner did. */
  readonly operator?: string
}

/** A control command sent to a host because of a request. `words` is the reason if it failed. */
export interface CommandDelivery {
  readonly tranche: TrancheId
  readonly n: number
  readonly host: SiteName
  readonly tasks: string
  readonly state: 'sent' | 'done' | 'refused' | 'void'
  readonly words: string
}

export type HostVerb = 'hold' | 'release' | 'suspend' | 'resume' | 'signal' | 'requeue' | 'cancel'

export interface ControlCommand<Verb = HostVerb | 'connect'> {
  readonly n: number
  /** `connect` lets a task make its first connection [OUTSIDE-4]. */
  readonly verb: Verb
  /** Signal name without the SIG prefix; '' for other commands. */
  readonly signal: '' | NonNullable<JobRequest['signal']>
  readonly tasks: string
}

/** At the home: the control commands of one tranche that its host has not acknowledged yet. */
export interface TrancheCommands {
  readonly last: number
  readonly open: readonly ControlCommand[]
  /** [STAY-7] The host's reason, if it has refused the latest job hold. */
  readonly holdRefusal?: string
}

/** At the host: the control commands of one tranche. */
export interface HostCommands {
  /** Number of the latest command received; `through` is the latest one completed or refused. */
  readonly last: number
  readonly through: number
  /** Pending commands. `begun` is set while the first of them is executing. */
  readonly open: readonly ControlCommand[]
  readonly begun: boolean
  readonly tries: number
  readonly refused: readonly { readonly n: number; readonly words: string }[]
  /** Tasks that were terminated because the home asked to requeue them. */
  readonly requeued: Ranges
}

/** Jobs that depend on a job, or on all earlier jobs with the same name. */
export interface Children {
  readonly jobs: readonly JobId[]
  /** Set if one of them waits for tasks to start, or for individual tasks. */
  readonly eager: boolean
  readonly begunEpochMs: number
  /** `user/name` of singleton jobs, whose owner may have signed them with several keys. */
  readonly singleton?: string
}

export interface ControlTables {
  /** By job: the control state and request history. */
  jobOrders: JobControl
  /** By tranche: unacknowledged control commands at the home. */
  trancheOrders: TrancheCommands
  /** By tranche: control commands at the host. */
  hostOrders: HostCommands
  /** By job, or by `owner key/name` for singleton jobs. */
  children: Children
}

export const requestHistoryMax = 32
export const deliveriesMax = 256
export const commandsOpenMax = 32

export const emptyJobControl: JobControl = {
  ready: emptyRanges,
  held: emptyRanges,
  again: emptyRanges,
  dropped: emptyRanges,
  changed: {},
  avoid: [],
  sinceEpochMs: 0,
  words: '',
  heard: [],
}
