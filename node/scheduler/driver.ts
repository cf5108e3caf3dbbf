// The interface of a scheduler to the node: submit, find, query, cancel, forget. One driver stands
// for one local scheduler. Only the node calls it, and no other site sees any of it.
//
// Invariants: a tranche is submitted at most once, however often `submit` is called with its tag.
// An unknown outcome is a thrown SchedulerFailure, never an 'ended' task. An ended task is reported
// until `forget`. `stop` ends no running task.

import type { Outcome } from '../../protocol/base/outcome.ts'
import { Failure } from '../system/failure.ts'

/** The resources that one task asks for. */
export interface Resources {
  readonly coresPerTask: number
  readonly memoryBytesPerTask: number
  readonly walltimeSeconds: number
  /** Graphics processors in all; undefined: none. */
  readonly gpusPerTask?: number
  /**
   * How the task is spread over nodes. The sums are the three numbers above. Undefined: all on one
   * node.
   */
  readonly chunks?: readonly Chunk[]
  /**
   * How many processes the task's own launcher starts on these nodes, spread evenly. For a
   * scheduler whose launcher has to find them in its allocation. Undefined: the scheduler need not
   * know.
   */
  readonly processes?: { readonly count: number; readonly coresEach: number }
  /** The model of its graphics processors, if it asked for one. */
  readonly gpuModel?: string
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
}

/** Several nodes that each give the task the same resources. */
export interface Chunk {
  readonly nodes: number
  readonly coresPerNode: number
  readonly memoryBytesPerNode: number
  readonly gpusPerNode: number
}

/**
 * The local account that a task runs under. A daemon that is not root reaches it through sudo, on
 * batch schedulers only.
 */
export interface LocalAccount {
  readonly name: string
  readonly uid: number
  readonly gid: number
  /** All of its groups, `gid` among them. */
  readonly groups: readonly number[]
  readonly home: string
}

export interface TaskRun {
  readonly taskIndex: number
  /**
   * An absolute path: the task's working directory, which must exist. Its standard output and error
   * go to the files `stdout` and `stderr` of `<directory>/.gridnode/`, which the driver makes.
   */
  readonly directory: string
}

export interface Submission {
  /** The tranche's id, 16 hexadecimal digits. The submission is looked up by it. */
  readonly tag: string
  readonly jobName: string
  readonly tasks: readonly TaskRun[]
  /** argv, run in the task's directory without a shell. */
  readonly command: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  readonly resources: Resources
  readonly queue?: string
  /** The scheduler's account to charge. It overrides one in the configured arguments. */
  readonly chargeAccount?: string
  /** Undefined: the node's own. */
  readonly account?: LocalAccount
  /**
   * An absolute path under which the task sees its directory, beside the real one. For scripts that
   * name the directory they were submitted from. Only where `abilities.seenAt`.
   */
  readonly seenAt?: string
  /** The owner of the job, for the comment that the scheduler shows; undefined: not shown. */
  readonly owner?: { readonly user: string; readonly home: string }
  /**
   * A job of another site. It waits behind the jobs of this site, where the scheduler lets users
   * ask for that. Only LSF does not.
   */
  readonly guest?: true
}

/**
 * `exited`: the command ended by itself, or by a signal that it or an operator sent. `walltime`,
 * `memory`: the scheduler killed it at a limit. `cancelled`: by `cancel`. `stopped`: by a person at
 * the site, in the scheduler itself. `lost`: there is proof that it does not run and will never
 * report (its machine was restarted, its supervisor is gone).
 */
export type EndedHow = 'exited' | 'walltime' | 'memory' | 'cancelled' | 'stopped' | 'lost'

export interface EndedTask {
  readonly kind: 'ended'
  readonly how: EndedHow
  /** 0-255; 128 + signal when it was killed. -1 when there is none: never started, or lost. */
  readonly exitCode: number
  /** Equal to `endedEpochMs` when it never started. */
  readonly startedEpochMs: number
  readonly endedEpochMs: number
  readonly cpuMs?: number
  readonly memoryBytesPeak?: number
  /** The scheduler's reason for an end that was not the command's own. */
  readonly words?: string
}

export interface QueuedTask {
  readonly kind: 'queued'
  readonly held?: true
  /** When the scheduler expects to start it; only where `abilities.startEstimate`. */
  readonly startsEpochMs?: number
  /** The scheduler's reason why it waits. */
  readonly words?: string
}

export type TaskStatus =
  | QueuedTask
  | { readonly kind: 'running'; readonly startedEpochMs: number; readonly suspended?: true }
  | EndedTask

export interface Observation {
  readonly tag: string
  readonly taskIndex: number
  readonly status: TaskStatus
}

export interface QueueCapacity {
  readonly name: string
  readonly coresTotal: number
  readonly coresFree: number
  readonly walltimeSecondsMax: number
  readonly memoryBytesPerNodeMax: number
  readonly coresPerNodeMax: number
  /** The largest nodes, if no single one has both the most cores and the most memory. */
  readonly nodes?: readonly NodeCapacity[]
}

export interface NodeCapacity {
  readonly cores: number
  readonly memoryBytes: number
}

/** The number of cores that most nodes have, and the memory of such a node if it is known. */
export function commonNode(nodes: readonly NodeCapacity[]): Pick<Capacity, 'node'> {
  const known = nodes.filter(({ cores, memoryBytes }) => cores > 0 && memoryBytes > 0)
  const alike = Map.groupBy(known, ({ cores }) => cores)
  const [most] = [...alike].toSorted(([a, left], [b, right]) => right.length - left.length || b - a)
  if (!most) return {}
  const [cores, group] = most
  const memoryBytes = Math.min(...group.map((node) => node.memoryBytes))
  return { node: { cores, memoryBytes } }
}

export interface NamedQueue {
  readonly name: string
  readonly capacity: Capacity
}

export interface Capacity {
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryBytesTotal: number
  readonly memoryBytesFree: number
  /** Of all users of the scheduler, as far as it shows them. */
  readonly tasksQueued: number
  readonly tasksRunning: number
  readonly queues: readonly QueueCapacity[]
  /** 1 when left out. */
  readonly nodesTotal?: number
  /** As most of its nodes are; left out where there is one. */
  readonly node?: NodeCapacity
  /** Graphics processors; none when left out. */
  readonly gpusTotal?: number
  readonly gpusFree?: number
  /** The kinds that the scheduler can be asked for, in its own words. */
  readonly gpuModels?: readonly string[]
  /** That the scheduler counts, as many as there are in all. */
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
  /** Each of the queues that `lookAt` has named, as if tasks went there alone. */
  readonly named?: readonly NamedQueue[]
  /**
   * Why there is less than was set up, or nothing: plain sentences for who runs the site, such as
   * "Slurm has no partition nosuch; it has main, long".
   */
  readonly reasons?: readonly string[]
}

/** What a scheduler can do; a driver declares, it never pretends. */
export interface Abilities {
  readonly arrays: boolean
  readonly hold: boolean
  readonly signal: boolean
  readonly suspend: boolean
  readonly startEstimate: boolean
  /** Ended tasks carry `cpuMs` (and `memoryBytesPeak` where it is measured). */
  readonly accounting: boolean
  /** A task that uses more memory than it asked for is ended with `memory`. */
  readonly memoryEnforced: boolean
  readonly walltimeEnforced: boolean
  readonly requeue: boolean
  /** The scheduler knows advance reservations. */
  readonly reservations: boolean
  readonly gpus: boolean
  readonly licences: boolean
  /** A task may take several nodes of one kind. */
  readonly nodes: boolean
  /** A task may take chunks of several kinds. */
  readonly chunks: boolean
  /** Tasks can run under another account than the node's. */
  readonly accounts: boolean
  readonly seenAt: boolean
}

/**
 * How tasks are confined, where the driver itself runs them and does not leave that to a scheduler.
 */
export interface Isolation {
  /** What hides the node, other tasks and home directories from a task. */
  readonly sandbox: 'bubblewrap' | 'none'
  /** Why there is no sandbox although bubblewrap is installed. */
  readonly sandboxFault?: string
  /** What ends a task that uses more memory than it asked for. */
  readonly memoryKeptBy: 'cgroups' | 'sampling'
  /** A task reaches the network. */
  readonly connected: boolean
  /** How many processes and threads the kernel lets a task have at once; undefined: no limit. */
  readonly processesMax?: number
  /** For one process. */
  readonly openFilesMax?: number
  /** For one file. */
  readonly fileBytesMax?: number
}

/** What may be done to tasks besides cancelling. All but `signal` and `requeue` are idempotent. */
export type ControlVerb =
  | { readonly kind: 'hold' | 'release' | 'suspend' | 'resume' | 'requeue' }
  /** A name without SIG, such as USR1. It goes to all processes of the task. */
  | { readonly kind: 'signal'; readonly name: string }

/** `unable`: this scheduler cannot do it. `state`: the tasks are in the wrong state. */
export type ControlRefusal =
  | { readonly reason: 'unable'; readonly words: string }
  | { readonly reason: 'state'; readonly words: string }
  | { readonly reason: 'refused'; readonly words: string }

/**
 * In order of precedence. `words` come from the scheduler, or say what was expected and what came.
 */
export type SubmitRefusal =
  | { readonly reason: 'queueUnknown'; readonly words: string }
  | { readonly reason: 'tooLarge'; readonly words: string }
  | { readonly reason: 'full'; readonly words: string }
  | { readonly reason: 'refused'; readonly words: string }

/**
 * `unreachable`: the scheduler does not answer. `timeout`: it did not answer in time. `aborted`: by
 * the caller's signal. `malformed`: its output cannot be read. `missing`: its commands are not
 * installed. `stopped`: the driver is not started. After any of these, the outcome of the call is
 * unknown.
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

export type DriverKind =
  | 'embedded'
  | 'slurm'
  | 'grid-engine'
  | 'pbs'
  | 'torque'
  | 'lsf'
  | 'htcondor'
  | 'fake'

/** How to start a process beside a running task, in its place and with its resources. */
export interface Entered {
  /** The arguments before the command's own. */
  readonly prefix: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  readonly cwd: string
}

export interface Driver {
  readonly kind: DriverKind
  readonly abilities: Abilities
  /** Known after \`start\`. */
  readonly isolation?: Isolation | undefined
  start(): Promise<void>
  /** Ends no running task. */
  stop(): Promise<void>
  capacity(signal: AbortSignal): Promise<Capacity>
  /**
   * From now on `capacity` has these queues, too, and submissions may name them. Absent where there
   * are none.
   */
  lookAt?(queues: readonly string[]): void
  /** Idempotent by tag. `localId` is the id that the scheduler's own commands use. */
  submit(
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>>
  find(tag: string, signal: AbortSignal): Promise<string | undefined>
  /** All our tasks, by a single query of the scheduler. Ended tasks are included until `forget`. */
  query(signal: AbortSignal): Promise<readonly Observation[]>
  /** Idempotent; an unknown tag or a task that has ended is no error. */
  cancel(tag: string, taskIndexes: readonly number[] | 'all', signal: AbortSignal): Promise<void>
  /** Tasks that have ended, and tags that are not known, are passed over. */
  control(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    verb: ControlVerb,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>>
  /** Absent where no process can be started beside a running task. */
  enter?(
    tag: string,
    taskIndex: number,
    signal: AbortSignal,
  ): Promise<Outcome<Entered, ControlRefusal>>
  /**
   * The caller has stored the results, so the tag is no longer reported. No running task is ended.
   */
  forget(tag: string): Promise<void>
  /**
   * Called when something has changed and a query is worth while. Some calls may be missing, or
   * needless.
   */
  onHint(listener: () => void): void
}
