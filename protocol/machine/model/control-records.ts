// Records of requests about a job after its submission, and of the orders to hosts that follow from
// them: `jobOrders`, `trancheOrders` and `children` at the home, `hostOrders` at the host.
//
// Invariants: a task is in `jobs.waiting` only while it may be placed. Tasks that wait for their
// owner, for other jobs or for a time are in `jobs.parked`. A job without a record here has no
// parked tasks.

import type { JobId, SiteName, TrancheId } from '../../base/ids.ts'
import { emptyRanges, type Ranges } from '../../base/ranges.ts'
import type { NoticeKind } from '../../rules/jobs/constraints.ts'
import type { JobChange, JobRequest, Verb } from '../../rules/jobs/request.ts'
import type { Wait } from '../../rules/jobs/wait-reason.ts'

export interface JobOrders {
  /** Tasks that wait for no job and no time any more. They stay here unless the job is altered. */
  readonly ready: Ranges
  /** Tasks that the owner holds back. */
  readonly held: Ranges
  /** Tasks to place again that have not ended yet at their hosts. */
  readonly again: Ranges
  /** Tasks to cancel, where not the whole job is cancelled. */
  readonly dropped: Ranges
  readonly changed: JobChange
  readonly avoid: readonly SiteName[]
  /** Since when tasks are parked; 0 when none are. */
  readonly sinceEpochMs: number
  /** What the parked tasks wait for, or why some were ended; '' for nothing. */
  readonly words: string
  /** The code for what the parked tasks wait for. Old records have only `words`. */
  readonly wait?: Wait
  /** [LATE-1] Tasks that are held at a host, to be taken back because they would start too late. */
  readonly recalled?: { readonly tasks: Ranges; readonly sinceEpochMs: number }
  /** [LATE-2] Why no site can keep the times of the job any more, and how many tasks it ended. */
  readonly missed?: { readonly words: string; readonly tasks: number }
  /** [JOB-14] What was told of the job, where its numbers do not show that. */
  readonly noticed?: readonly NoticeKind[]
  /** The requests that were done, the newest last. */
  readonly heard: readonly Heard[]
}

/** One request that was done. */
export interface Heard {
  readonly nonce: string
  readonly verb: Verb
  readonly tasks: string
  readonly epochMs: number
  readonly detail: string
  readonly told: readonly Told[]
  /** It came with the job itself [JOB-13]. */
  readonly withJob?: true
  /** The operator who asked; absent: the owner asked. */
  readonly operator?: string
}

/** An order that a host got because of a request. */
export interface Told {
  readonly tranche: TrancheId
  readonly n: number
  readonly host: SiteName
  readonly tasks: string
  readonly state: 'sent' | 'done' | 'refused' | 'void'
  readonly words: string
}

export type HostVerb = 'hold' | 'release' | 'suspend' | 'resume' | 'signal' | 'requeue' | 'cancel'

export interface Order {
  readonly n: number
  readonly verb: HostVerb
  /** Without SIG; '' for other verbs. */
  readonly signal: '' | NonNullable<JobRequest['signal']>
  readonly tasks: string
}

/** At the home: the orders of one tranche that its host has not answered yet. */
export interface TrancheOrders {
  readonly last: number
  readonly open: readonly Order[]
}

/** At the host: the orders of one tranche. */
export interface HostOrders {
  /** Numbers of the newest order received, and of the newest one done or refused. */
  readonly last: number
  readonly through: number
  /** Orders that are not done. `begun`: the first of them is being done. */
  readonly open: readonly Order[]
  readonly begun: boolean
  readonly tries: number
  readonly refused: readonly { readonly n: number; readonly words: string }[]
  /** Tasks that were ended because their owner asked for it. */
  readonly requeued: Ranges
}

/** Jobs that wait for a job, or for all earlier jobs of one name. */
export interface Children {
  readonly jobs: readonly JobId[]
  /** One of them waits for the begin of tasks, or for single tasks. */
  readonly eager: boolean
  readonly begunEpochMs: number
}

export interface OrderTables {
  /** key job */
  jobOrders: JobOrders
  /** key tranche */
  trancheOrders: TrancheOrders
  /** key tranche */
  hostOrders: HostOrders
  /** key job, or owner's key/name for jobs that run one at a time */
  children: Children
}

export const heardMax = 32
export const toldMax = 256
export const ordersOpenMax = 32

export const noOrders: JobOrders = {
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
