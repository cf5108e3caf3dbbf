// Defines the inputs and outputs of the step for a proxy.

import type { BatchRow } from '../api/batch.ts'
import type { TaskRow } from '../api/jobs.ts'
import type { StayCause } from '../rules/jobs/stay-reasons.ts'
import type { Forwarded, OutputStream, Return } from './proxy-record.ts'

/** What the step needs of Slurm's record. */
export interface SeenJob {
  readonly state: 'pending' | 'running' | 'completing' | 'ended'
  /** The first of its partitions, and whether any of them has proxy nodes. */
  readonly partition: string
  readonly isOnProxyNodes: boolean
  readonly restarts: number
  readonly startEpochMs: number
  /** Undefined if the job has no time limit. */
  readonly minutes: number | undefined
  readonly mayRequeue: boolean

  readonly isHeld: boolean
  readonly isArrayTask: boolean
}

/** A proxy's directory in the spool. */
export interface SeenProxy {
  readonly pid: number
  readonly isAlive: boolean
  /** It has exited with the code that it was given. */
  readonly isDone: boolean
  /** An earlier proxy has completed the job, which has been requeued since. */
  readonly isRerun: boolean
  /** The streams whose files were empty when the proxy started. */
  readonly empty: readonly OutputStream[]
  /** [FORWARD-10] `agent` or `proxy`. */
  readonly claimant: string | undefined
  /** Those that have not been handled. */
  readonly signals: readonly string[]
}

export type RunTask = Pick<
  TaskRow,
  | 'state'
  | 'site'
  | 'reason'
  | 'detail'
  | 'exitCode'
  | 'startedEpochMs'
  | 'endedEpochMs'
  | 'cpuMs'
  | 'memoryBytesPeak'
>

/** The job at the daemon. */
export interface Run extends Pick<
  BatchRow,
  'state' | 'note' | 'endedEpochMs' | 'isPurged' | 'proxy' | 'progress' | 'staging' | 'copyBack'
> {
  readonly task: RunTask | undefined
}

/** Each release of a claim begins another wait for a copy. */
export type Wait = `copy ${number}` | 'phase' | 'timeout' | 'withdrawn' | 'orphaned'

/** Only `stored` outlives the agent. Without the rest, the step repeats some actions. */
export interface Tending {
  readonly stored?: Forwarded | undefined
  /** Slurm's record, and the circumstances under which it was read. */
  readonly job?: SeenJob | undefined
  readonly seenAt?: string | undefined
  /** The start of the current wait of each kind, in the agent's working time. */
  readonly since?: { readonly [Kind in Wait]?: number | undefined }
  readonly phase?: string
  readonly hasStarted?: boolean
  /** The latest proxy that Slurm has signalled. */
  readonly signalledPid?: number
  /** The comment shows how the run has ended. */
  readonly hasOutcome?: boolean
  /** The start of the proxy that was given the outcome. */
  readonly deliveryStartEpochMs?: number
  /** The action whose outcome is awaited, and the outcomes of the pass so far. */
  readonly pending?: ProxyAction | undefined
  readonly done?: { readonly [Kind in ProxyAction['kind']]?: ProxyOutcome }
}

export interface ProxyObservation {
  /** As it was when the pass began. */
  readonly proxy: SeenProxy | undefined
  /** Null if the daemon does not have the stored job, and undefined until it has responded. */
  readonly run: Run | null | undefined
  /** A record or a report shows that the results are in place, or those of a discarded run are removed. */
  readonly isCopiedBack: boolean
  /** According to the record of the copy-back. Undefined if that is lost, or not stored yet. */
  readonly copiedTasks: number | undefined
  /** Where `stored` is kept. */
  readonly recordDirectory: string
  /** [EARLY-2] Where the files of the running job are. */
  readonly provisionalDirectory: string | undefined
  /** [ADMIT-3] The service has moved the job, and is not returning it. */
  readonly hasGrant: boolean
  /** What the proxy was started with has been read. */
  readonly hasLaunch: boolean
  /** [FORWARD-10] How long the agent has worked. */
  readonly activeMs: number
  /** That of the pending action. Without one, a new pass begins. */
  readonly outcome?: ProxyOutcome | undefined
}

/** Each can be repeated. One that fails ends the pass. */
export type ProxyAction =
  /** Shows the proxy that the agent has seen it, and reads Slurm's record. `query` only reads it. */
  | { readonly kind: 'observe'; readonly at: string }
  | { readonly kind: 'query' }
  | { readonly kind: 'readBoot' }
  /** These concern the proxy of the pass, and never a later one. */
  | { readonly kind: 'readDigest' | 'readLaunch' | 'claim' | 'signal' | 'stopExtending' | 'remove' }
  | { readonly kind: 'extend'; readonly minutes: number }
  /** Appends to the job's error file, if the proxy still lives. */
  | { readonly kind: 'note'; readonly lines: readonly string[] }
  /** Without a code, the job has no outcome. `kill` is for one that is being requeued. */
  | { readonly kind: 'end'; readonly code?: number }
  | { readonly kind: 'kill' }
  /** Cancels the job at the daemon. `withdraw` also discards its results. */
  | { readonly kind: 'cancelRun' | 'copyBack'; readonly job: string }
  | { readonly kind: 'withdraw'; readonly job: string; readonly why: string }
  | { readonly kind: 'restoreOutput'; readonly emptied: readonly OutputStream[] }
  /** [COMMIT-6] Lets the copy-back fail the run if its record is lost. */
  | { readonly kind: 'replaceRecord' }
  | { readonly kind: 'cancelJob' }
  /** These are requests to the service [ADMIT-14]. */
  | {
      readonly kind: 'comment'
      readonly phase: string
      readonly mark?: 'reattaching'
      readonly isOutcome?: true
    }
  | { readonly kind: 'cause'; readonly cause: StayCause | { readonly job: string } }
  | ({ readonly kind: 'return' } & Pick<Return, 'why' | 'isTemporary'>)
  | { readonly kind: 'requeue' }
  | { readonly kind: 'lowerLimit'; readonly minutes: number }
  /** Has no outcome. The comment shows the message if the failure lasts. */
  | { readonly kind: 'fail'; readonly message: string }

export interface ProxyOutcome {
  readonly refusal?: string | undefined
  /** Of `observe` and `query`, unless Slurm no longer has the job. */
  readonly job?: SeenJob | undefined
  readonly bootEpochMs?: number
  /** Absent if the proxy has died. */
  readonly digest?: string
  /** Of `return`: the service has cancelled the job, because it can run nowhere. */
  readonly isStranded?: boolean
}

/** When the next pass is due. `soon`: it waits for something that nothing reports, and that takes little time. */
export type NextPass = 'soon' | 'later' | 'never'

export interface ProxyStep {
  /** The agent stores `record.stored` before it acts. */
  readonly record: Tending
  readonly next: ProxyAction | NextPass
}
