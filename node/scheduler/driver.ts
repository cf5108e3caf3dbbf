// Defines the scheduler driver interface: submit, find, query, cancel, forget. A driver represents
// one local scheduler. Only the daemon calls it, and nothing here is visible to other sites.
//
// Invariants: a tranche is submitted at most once, no matter how often `submit` is called with its
// tag. An unknown outcome is thrown as a SchedulerFailure and never reported as an 'ended' task. A
// finished task is reported until `forget` is called. `stop` does not terminate running tasks.

import type { Finding, HealthCheck } from '../../protocol/api/health.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import type { RequestVerdict } from '../../protocol/machine/model/request-records.ts'
import type { LiveMetrics, TaskMetrics } from '../../protocol/rules/jobs/metrics/task-metrics.ts'
import type { NodeSelector } from '../../protocol/rules/jobs/platform/node-selectors.ts'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { QueueCalendar } from '../../protocol/rules/market/calendar.ts'
import { Failure } from '../system/failure.ts'
import type { Capacity } from './capacity.ts'
import type { Isolation } from './isolation.ts'
import type { AccountJobs, LocalAccount } from './job-account.ts'

export type { Isolation }

export type { LocalAccount }

/** Resources that one task requests. */
export interface Resources {
  readonly coresPerTask: number
  readonly memoryBytesPerTask: number
  readonly walltimeSeconds: number
  /** Total number of GPUs. Undefined means none. */
  readonly gpusPerTask?: number
  /**
   * Distribution of the task over nodes. The chunks add up to the cores, memory and GPUs above.
   * Undefined means a single node.
   */
  readonly chunks?: readonly Chunk[]
  /**
   * Processes that the task's own launcher starts, distributed evenly over these nodes. Set for
   * schedulers whose launcher reads them from the allocation; otherwise undefined.
   */
  readonly processes?: { readonly count: number; readonly coresEach: number }
  /** [VAR-3] The processes on each node of a group, if the job states them. */
  readonly slots?: readonly { readonly nodes: number; readonly processes: number }[]
  /** Requested GPU model, if any. */
  readonly gpuModel?: string
  /** Required node features; `a|b` accepts either. A driver gets those that its nodes declare. */
  readonly features?: readonly string[]
  /** Validated selectors of one of the site's own jobs. A driver applies those of its scheduler. */
  readonly nodeSelectors?: readonly NodeSelector[]
  /** [FAIL-11] Nodes that the driver has reported. It uses them only if no other node fits. */
  readonly excludedNodes?: readonly string[]
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
}

/** A group of nodes that each provide the same resources to the task. */
export interface Chunk {
  readonly nodes: number
  readonly coresPerNode: number
  readonly memoryBytesPerNode: number
  readonly gpusPerNode: number
}

export interface TaskRun {
  readonly taskIndex: number
  /**
   * Absolute path of the task's working directory, which must exist. Standard output and error are
   * written to `stdout` and `stderr` in `<directory>/.gridnode/`, which the driver creates.
   */
  readonly directory: string
}

/** An unpacked container image [IMAGE-2]. */
export interface TaskImage {
  readonly runtime: 'bubblewrap' | 'apptainer'
  /** Absolute path of the root file system. */
  readonly root: string
  /** The image's own variables. */
  readonly environment: Readonly<Record<string, string>>
}

/**
 * A root of a task [ROOT-3]. `source` depends on `kind`: a path relative to the task's directory
 * (`task`), an entry of the cache (`layer`), a path of this site (`original`), or the target of a
 * symbolic link (`link`).
 */
export interface TaskMount {
  readonly kind: 'task' | 'layer' | 'original' | 'link'
  readonly source: string
  /** The absolute path at which the task sees it. */
  readonly path: string
  readonly isFile?: boolean
}

export interface Submission {
  /** Tranche ID (16 hexadecimal digits), by which the submission is looked up. */
  readonly tag: string
  readonly jobName: string
  readonly tasks: readonly TaskRun[]
  /** argv, run in the task's directory without a shell. */
  readonly command: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /**
   * Shell code that creates a directory of programs in a task's directory and prepends it to PATH.
   * Only batch drivers run it, once for all tasks of a scheduler job.
   */
  readonly pathSetup?: string
  /** [FAIL-10] The task needs the directory in its variable MODULESHOME. */
  readonly loadsModules?: true
  /** [FED-1] A gateway site has submitted the job. */
  readonly hasPassedGateway?: true
  /** [VAR-11] The task cannot start under a Slurm that lacks this MPI plugin. */
  readonly mpiPlugin?: string
  readonly resources: Resources
  readonly queue?: string
  /** Scheduler account to charge. Overrides an account in the configured arguments. */
  readonly chargeAccount?: string
  /** Default: the daemon's user. */
  readonly account?: LocalAccount
  /**
   * Absolute path at which the task also sees its directory, for scripts that refer to their
   * submission directory. Requires `abilities.seenAt`.
   */
  readonly seenAt?: string
  /** The value of `abilities.apptainer`. */
  readonly apptainer?: ApptainerMode
  /** Real paths that the task's links point into. A sandbox, view or image shows them read-only. */
  readonly readOnly?: readonly string[]
  /** Requires `seenAt`, and a sandbox or view. A sandbox mounts no originals. */
  readonly roots?: readonly TaskMount[]
  /** [STAGE-13] The tasks share the inputs in `files`, and copy them when they start (input-check.ts). */
  readonly inputTree?: { readonly files: string }
  /** [FILE-3] The tasks may have to copy their linked inputs before they start. */
  readonly hasLargeInputs?: true
  /** The value of HOME, in a sandbox too. Set with `roots`. */
  readonly home?: string
  /** [OWNER-1] The tasks have no sandbox. A session's command follows `innerPrefix`. */
  readonly asOwner?: { readonly innerPrefix: readonly string[] }
  /** The image in which the task runs. */
  readonly image?: TaskImage
  /** The image that the scheduler itself pulls, by digest. Only if its `images` are `pulled`. */
  readonly imageReference?: string
  /** Owner of the job, shown in the scheduler's job comment if set. */
  readonly owner?: { readonly user: string; readonly home: string }
  /** For the site's history of scheduler jobs. */
  readonly origin?: { readonly job: string; readonly project: string }
  /** [ACCOUNT-5] Batch jobs remove from their node what the account left before this time. */
  readonly assignedEpochMs?: number
  /**
   * Marks a job from another site. It is queued behind local jobs if the scheduler lets users
   * request that, which all except LSF do.
   */
  readonly guest?: true
  /** [ISOLATE-2] The owner has granted the network to this guest. */
  readonly mayConnect?: true
  /** [GUEST-5] The time of the submission, and for how long a guest yields to later local jobs. */
  readonly queued?: { readonly epochMs: number; readonly yieldSeconds: number | undefined }
  /** [COPY-2] Marks a copy: with its cores, its only task waits at most this long for `openGate`. */
  readonly gateSeconds?: number
  /**
   * Marks a rental: all tasks start at this time by the site's clock, and not earlier [RENT-10].
   * The driver reserves their resources until the walltime ends, or refuses the submission, and
   * releases them at `forget` [RENT-7].
   */
  readonly startsEpochMs?: number
  /**
   * Only with `startsEpochMs`. The administrator guarantees that `queue` starts the tasks
   * immediately, so the driver makes no reservation [RENT-7].
   */
  readonly dedicatedQueue?: true
  /**
   * Marks interruptible tasks. When the site preempts one, this is the time between SIGTERM and
   * SIGKILL [SPARE-3].
   */
  readonly noticeSeconds?: number
  /**
   * Only for forwarded tasks, whose results are copied back: the patterns of all files that the caller will
   * collect. Default: the new and changed files.
   */
  readonly outputs?: readonly string[]
  /** Only for forwarded tasks, which the other federation would otherwise repeat if lost. */
  readonly isRerunnable?: false
}

/**
 * How a task finished.
 * - `exited`: the command exited, or was killed by a signal from itself or an operator.
 * - `walltime`, `memory`: the scheduler killed it for exceeding a limit.
 * - `cancelled`: `cancel` was called.
 * - `stopped`: a user at the site cancelled it directly in the scheduler, or it was interruptible
 *   and the scheduler preempted it.
 * - `lost`: it is provably not running and will never report a result, for example because its
 *   machine rebooted or its supervisor died.
 */
export type EndedHow = 'exited' | 'walltime' | 'memory' | 'cancelled' | 'stopped' | 'lost'

export interface EndedTask extends TaskMetrics {
  readonly kind: 'ended'
  readonly how: EndedHow
  /** 0-255, or 128 + the signal number if killed. -1 if the task never started or was lost. */
  readonly exitCode: number
  /** Equal to `endedEpochMs` if the task never started. */
  readonly startedEpochMs: number
  readonly endedEpochMs: number
  /** [UNIT-3] The task's share of the core time that the scheduler allocated, if known. */
  readonly coreMs?: number
  /** The scheduler's termination reason, if the command did not exit on its own. */
  readonly words?: string
  /** The task's only node, if the driver supports `excludedNodes`. */
  readonly node?: string
  /** [FAIL-10] Only with `lost`: the command provably did not start. */
  readonly isSetupFailure?: true
}

interface QueuedTask {
  readonly kind: 'queued'
  /** The task has not started, and cannot start until it is released. */
  readonly held?: true
  /** [COPY-2] The task has its cores, and waits for `openGate`. */
  readonly isAtGate?: true
  /** The scheduler's estimated start time, if it reports one. */
  readonly startsEpochMs?: number
  /** The scheduler's pending reason. */
  readonly words?: string
  /** [RUN-16] The reason is more than an ordinary wait, so it is reported to the home. */
  readonly isDelayed?: true
}

export type TaskStatus =
  | QueuedTask
  | {
      readonly kind: 'running'
      readonly startedEpochMs: number
      readonly suspended?: true
      readonly node?: string
    }
  | EndedTask

export interface Observation {
  readonly tag: string
  readonly taskIndex: number
  readonly status: TaskStatus
  /** Set if the submission has `startsEpochMs`. */
  readonly isRental?: true
}

/**
 * Capabilities of a scheduler as configured. A driver declares only those that it really supports.
 * What depends only on its kind is in `SchedulerTraits`.
 */
export interface Abilities {
  readonly hold: boolean
  readonly signal: boolean
  readonly suspend: boolean
  /** Finished tasks include `cpuMs`, and `memoryBytesPeak` where it is measured. */
  readonly accounting: boolean
  /** A task that exceeds its memory request is terminated with `memory`. */
  readonly memoryEnforced: boolean
  readonly requeue: boolean
  /** The driver reserves resources for a submission with `startsEpochMs`. */
  readonly reservations: boolean
  readonly gpus: boolean
  readonly licences: boolean
  /** A task can span several identical nodes. */
  readonly nodes: boolean
  /** A task can combine chunks of different sizes. */
  readonly chunks: boolean
  /** Tasks can run as an account other than the daemon's. */
  readonly accounts: boolean
  readonly seenAt: boolean
  /** Apptainer provides `seenAt`, instead of bubblewrap. */
  readonly apptainer?: ApptainerMode
}

/** How Apptainer obtains the right to mount: in a user namespace, or as a setuid program. */
export type ApptainerMode = 'userns' | 'setuid'

/** Control actions other than cancellation. All except `signal` and `requeue` are idempotent. */
export type ControlAction =
  | { readonly kind: 'hold' | 'release' | 'suspend' | 'resume' | 'requeue' }
  /** Signal name without SIG, such as USR1. The signal is sent to all processes of the task. */
  | { readonly kind: 'signal'; readonly name: string }

/**
 * `unable`: the scheduler does not support the action. `state`: the tasks are in the wrong state.
 * `words` is the error message.
 */
export type ControlRefusal =
  | { readonly reason: 'unable'; readonly words: string }
  | { readonly reason: 'state'; readonly words: string }
  | { readonly reason: 'refused'; readonly words: string }

/**
 * Reasons for rejecting a submission, in order of precedence. `words` is the error message, from
 * the scheduler or the driver. `rejected`: a test has shown that the scheduler rejects this request
 * and accepts another.
 */
export type SubmitRefusal =
  | RefusalFor<'queueUnknown'>
  | RefusalFor<'tooLarge'>
  | RefusalFor<'full'>
  | RefusalFor<'rejected'>
  | RefusalFor<'refused'>

interface RefusalFor<Reason> {
  readonly reason: Reason
  readonly words: string
  /** The scheduler may accept the tasks in smaller arrays. */
  readonly isArrayLimit?: true
  /** No other form of the submission can run these tasks. */
  readonly isFinal?: true
}

/** What a submit command requests for one task. */
export type TaskRequest = Pick<
  Submission,
  'resources' | 'queue' | 'chargeAccount' | 'account' | 'guest' | 'owner'
>

export interface TestedRequest {
  readonly verdict: RequestVerdict
  /** The number of scheduler commands that the test took. */
  readonly commands: number
}

/**
 * After any of these failures, the outcome of the call is unknown.
 * - `unreachable`: the scheduler does not respond.
 * - `timeout`: it did not respond in time.
 * - `aborted`: the caller's signal aborted the call.
 * - `malformed`: its output cannot be parsed.
 * - `missing`: its commands are not installed.
 * - `stopped`: the driver is not started.
 */
export type SchedulerFailureCode =
  | 'unreachable'
  | 'timeout'
  | 'aborted'
  | 'malformed'
  | 'missing'
  | 'stopped'

export class SchedulerFailure extends Failure<SchedulerFailureCode> {
  override readonly name = 'SchedulerFailure'
}

export type DriverKind = SchedulerKind | 'fake'

/** Describes how to start a process inside a running task, on its node and with its resources. */
export interface TaskEntry {
  /** Arguments to prepend to the command. */
  readonly prefix: readonly string[]
  /**
   * Arguments that follow `prefix` and enter the task's image or view. Programs between the two are
   * those of the host.
   */
  readonly innerPrefix?: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /** A variable that makes `prefix` pass on output without waiting for a complete line. */
  readonly unbufferedVariable?: string
  /** `sandbox`: the process sees only the task's processes. `pod`: also only its sockets. */
  readonly isolation?: 'sandbox' | 'pod'
  readonly cwd: string
}

/** A problem, and how the administrator can fix it. */
export type DriverFinding = Pick<Finding, 'text' | 'todo'> &
  Partial<Pick<Finding, 'count' | 'sinceEpochMs'>>

/** The health checks to which drivers contribute. */
export type DriverCheck = Extract<
  HealthCheck,
  | 'submissions'
  | 'kubernetes'
  | 'test_pod'
  | 'federation'
  | 'federation_costs'
  | `overflow_${string}`
>

export type DriverFindings = { readonly [Check in DriverCheck]?: DriverFinding | undefined }

export interface SchedulerOutage {
  readonly sinceEpochMs: number
  readonly words: string
}

/** What a driver's health checks need to know about the site. */
export interface SiteFacts {
  /** A reload replaces this object, which invalidates cached findings. */
  readonly config: object
  /** The architecture in the site's offer. */
  readonly arch: string
  readonly outage: SchedulerOutage | undefined
  /** Returns the total that the site has charged other sites, in microcredits. */
  charged(): bigint
}

/** What a price row promises to interruptible tasks. */
export interface PreemptionTerms {
  /** Undefined for the default queue. */
  readonly queue: string | undefined
  readonly noticeSeconds: number
}

export interface Driver {
  /** Absent if tasks cannot submit jobs to the scheduler under their account. */
  readonly accountJobs?: AccountJobs | undefined
  readonly kind: DriverKind
  readonly abilities: Abilities
  /** Available after `start`. */
  readonly isolation?: Isolation | undefined
  start(): Promise<void>
  /** Does not terminate running tasks. */
  stop(): Promise<void>
  capacity(signal: AbortSignal): Promise<Capacity>
  /**
   * Includes these queues in subsequent `capacity` results and allows submissions to request them.
   * Absent if the scheduler has no queues.
   */
  trackQueues?(queues: readonly string[]): void
  /** [RENT-16] Covers the default and the tracked queues. Only if other users share the nodes. */
  calendar?(signal: AbortSignal): Promise<readonly QueueCalendar[]>
  /** Reports the driver's own health checks. Never rejects, and returns within a few seconds. */
  findings?(site: SiteFacts): Promise<DriverFindings>
  /** [VAR-11] The MPI plugin that srun uses by default, as of the last capacity query. */
  mpiDefault?(): string | undefined
  /** [ISOLATE-1] Whether the driver's sandbox shows this path. Absent if it has none. */
  showsToTasks?(path: string): boolean
  /** [SPARE-5] Checks the scheduler's settings. Absent if the driver cannot read them. */
  checkPreemption?(terms: PreemptionTerms, signal: AbortSignal): Promise<DriverFinding | undefined>
  /** [BID-15] Submits nothing. Absent if the scheduler has no such test. */
  test?(request: TaskRequest, signal: AbortSignal): Promise<TestedRequest>
  /** Idempotent by tag. `localId` is the job ID that the scheduler's own commands use. */
  submit(
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>>
  find(tag: string, signal: AbortSignal): Promise<string | undefined>
  /**
   * Returns all of the driver's tasks, with a single scheduler query. Finished tasks are included
   * until `forget` is called. A tranche is listed whole or not at all.
   */
  query(signal: AbortSignal): Promise<readonly Observation[]>
  /** Returns the latest usage of a running task, if known. Never calls a batch scheduler. */
  metrics?(tag: string, taskIndex: number, signal: AbortSignal): Promise<LiveMetrics | undefined>
  /** Idempotent. An unknown tag or a finished task is not an error. */
  cancel(tag: string, taskIndexes: readonly number[] | 'all', signal: AbortSignal): Promise<void>
  /** Ignores finished tasks and unknown tags. */
  control(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    action: ControlAction,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>>
  /** [COPY-3] Idempotent, and valid before the task has cores. Absent if there are no gates. */
  openGate?(tag: string, signal: AbortSignal): Promise<void>
  /** Starts a process inside a running task. Absent if the driver does not support this. */
  enter?(
    tag: string,
    taskIndex: number,
    signal: AbortSignal,
  ): Promise<Outcome<TaskEntry, ControlRefusal>>
  /**
   * Stops reporting the tag after the caller has stored the results. Does not terminate running
   * tasks, except those in a reservation or a Kubernetes Job, which it deletes.
   */
  forget(tag: string): Promise<void>
  /**
   * Registers a listener that is called when a query is likely to show a change. Calls may be
   * missed or spurious. An urgent hint asks for a query without the usual pause; a driver issues
   * only a few for each submission.
   */
  onHint(listener: (isUrgent?: boolean) => void): void
}

/** Returns the requested distribution over nodes, or a single node by default. */
export function chunksOf(resources: Resources): readonly Chunk[] {
  if (resources.chunks && resources.chunks.length > 0) return resources.chunks
  const { coresPerTask, memoryBytesPerTask, gpusPerTask = 0 } = resources
  return [
    {
      nodes: 1,
      coresPerNode: coresPerTask,
      memoryBytesPerNode: memoryBytesPerTask,
      gpusPerNode: gpusPerTask,
    },
  ]
}
