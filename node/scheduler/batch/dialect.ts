// Defines the interface between the batch engine (driver.ts) and a command-line scheduler. A
// dialect converts requests to argument lists and parses output into rows. It is stateless and
// starts no processes. The engine stores submissions, looks each one up before retrying it, and
// polls all tasks with a single query.
//
// Invariant: unparsable or ambiguous output causes a SchedulerFailure. A failure never marks a task
// as finished.

import type { Outcome } from '../../../protocol/base/outcome.ts'
import type { RequestVerdict } from '../../../protocol/machine/model/request-records.ts'
import type { CalendarNode, NodeUse } from '../../../protocol/rules/market/calendar.ts'
import type { Capacity, Route } from '../capacity.ts'
import type {
  Abilities,
  ControlAction,
  ControlRefusal,
  DriverKind,
  LocalAccount,
  DriverFinding,
  DriverFindings,
  PreemptionTerms,
  Resources,
  Submission,
  SubmitRefusal,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import type { ScriptDialect } from './job-script.ts'
import type { RentalTiming } from './rentals/timing.ts'

/** A scheduler command. */
export interface BatchCommand {
  /** The first element is the program name, without a directory. */
  readonly argv: readonly string[]
  /** Standard input. Default: empty. */
  readonly input?: string
  /** Overrides the dialect's `environment`. Inherited variables are always set. */
  readonly environment?: Readonly<Record<string, string>>
  /**
   * Account to run as instead of the daemon's user. The engine sets it for commands that operate on
   * a submission.
   */
  readonly account?: LocalAccount | undefined
  /**
   * Runs as the daemon's user even for another account's submission, because the command requires
   * operator privileges.
   */
  readonly asDaemon?: true
}

/**
 * Runs commands with the dialect's environment, the configured program directory and the timeout.
 */
export interface BatchShell {
  /** Environment of the commands. */
  readonly environment: Readonly<Record<string, string>>
  path(program: string): string

  /**
   * Runs a command and returns its result, regardless of the exit code.
   *
   * @throws SchedulerFailure `missing`, `timeout`, `aborted`, `malformed` (output limit exceeded)
   */
  run(command: BatchCommand, signal: AbortSignal): Promise<RunResult>
  /**
   * Runs a read-only command and returns its standard output.
   *
   * @throws SchedulerFailure as `run` does, and also on a nonzero exit code
   */
  output(argv: readonly string[], signal: AbortSignal): Promise<string>
}

/**
 * State of a task in the scheduler.
 * - `held`: pending until it is released.
 * - `stuck`: pending in an error state that only an operator can clear. The engine cancels the task
 *   and reports it as lost.
 * - `exited`: the script finished, with any exit code.
 * - `cancelled`: cancelled by any user.
 * - `lost`: its node failed.
 */
export type BatchPhase =
  | 'queued'
  | 'held'
  | 'stuck'
  | 'running'
  | 'suspended'
  | 'exited'
  | 'walltime'
  | 'memory'
  | 'cancelled'
  | 'lost'

/** Parsed scheduler output for a job, an array task, or a group of array tasks. */
export interface BatchRow {
  readonly tag: string
  /**
   * ID of the job or of the entire array, in exactly the form that `readSubmitted` returns, so that
   * the two can be compared.
   */
  readonly jobId: string
  /**
   * Zero-based positions in `Submission.tasks`, regardless of the scheduler's first array index.
   * Undefined means all tasks of the submission that no other row covers; this applies to non-array
   * jobs and to arrays whose indexes are no longer reported.
   */
  readonly positions: readonly number[] | undefined
  readonly phase: BatchPhase
  /** Start time, or the estimated start time while pending. 0 if not reported. */
  readonly startEpochMs: number
  /** 0 if not reported. */
  readonly endEpochMs: number
  /** 0-255, or 128 + the signal number. Undefined if not reported. */
  readonly exitCode: number | undefined
  /** The scheduler's pending reason or termination reason. May be empty. */
  readonly reason: string
  /** The nodes of a job that has started, as the scheduler lists them. */
  readonly node?: string
  /** See `QueuedTask`. */
  readonly isDelayed?: true
  /**
   * The job was cancelled after nodes were allocated, and there is no evidence that it ran. If it
   * has no start record, the node failed to launch it, so the site terminated it and not its owner.
   */
  readonly startFailed?: true
  /**
   * The job script itself was killed by SIGKILL, and the scheduler reports neither a cancellation
   * nor an exceeded limit.
   */
  readonly scriptKilled?: true
  /** The scheduler has preempted the job, or will when its grace time is over. */
  readonly preempted?: true
  /**
   * Only for `lost`. The job may have been removed after its task had finished, so an end record
   * takes precedence unless it shows an interruption.
   */
  readonly yieldsToRecord?: true
  /** Set by the engine if the job may have finished earlier, in an outage that began at this time. */
  readonly outageFromEpochMs?: number
  /**
   * Time for which a finished job was suspended in favor of local jobs. This time is not charged.
   */
  readonly suspendedMs?: number
  /** The cores that the job has or had. While it is pending, those that it requests. */
  readonly cores?: number
  /** Usage so far, on all nodes. Absent if the scheduler has not measured it. */
  readonly cpuMs?: number
  readonly memoryBytesPeak?: number
  /** `memoryBytesPeak` covers only the job script's processes, not job steps or other nodes. */
  readonly isScriptMemory?: true
}

/** A submission whose job id is known. */
export interface KnownJob {
  readonly tag: string
  readonly jobId: string
  /** Number of tasks. The job is an array if this is greater than 1. */
  readonly tasks: number
}

export interface QueryParams {
  /** Users that own the driver's jobs, including the daemon's user. Never empty. */
  readonly users: readonly string[]
  /** All jobs not known to have finished, for schedulers that are queried by job ID. */
  readonly jobs: readonly KnownJob[]
  /** Only this submission is required. The query may omit the others. */
  readonly onlyTag?: string
}

/** A submission that the query no longer returns and that was not observed to finish. */
export interface MissingJob extends KnownJob {
  readonly positions: readonly number[]
  readonly user: string
}

export interface Target extends KnownJob {
  readonly resources: Resources
  /** Task positions, ascending and not empty. `all` selects every unfinished task. */
  readonly positions: readonly number[] | 'all'
  /**
   * `positions` includes every task that the control action applies to. Any other active tasks are
   * in other states.
   */
  readonly allApplicable?: true
}

export interface JobScript {
  readonly text: string
  /**
   * Path of the script file, for schedulers that cannot read it from standard input. The file is
   * visible on the compute nodes, and the account can read and execute it. The engine writes it
   * only if the dialect sets `scriptFile`.
   */
  readonly path: string
}

/** A submission as the scheduler receives it. Its walltime is the time limit of the job. */
export interface JobRequest extends Submission {
  /** Earliest start of the job. The submit command then runs with UTC as its time zone. */
  readonly beginsEpochMs?: number
  /** The reservation in which the job runs. */
  readonly reservationId?: string
  readonly route?: Route
}

export interface Reservation {
  readonly name: string
  /** The operand by which the scheduler's commands select the reservation. */
  readonly id: string
  /** The queue to which its job must be submitted, if any. */
  readonly queue?: string
}

export interface ReservationRequest {
  readonly name: string
  /** The only user whose jobs may run in the reservation. */
  readonly user: string
  readonly submission: Submission
  readonly timing: RentalTiming
}

export interface ReservationRefusal {
  readonly message: string
  /** The daemon's user may not create reservations. */
  readonly lacksRights?: true
  /** The resources are in use at that time. */
  readonly isBusy?: true
}

export interface ListedUse extends NodeUse {
  /** The name of the reservation. Absent for a job. */
  readonly reservation?: string
}

export interface ListedNode extends CalendarNode {
  readonly name: string
  readonly uses: readonly ListedUse[]
}

/**
 * Manages advance reservations as the daemon's user. Each method throws a SchedulerFailure if its
 * outcome is unknown.
 */
export interface ReservationDialect {
  /** Returns the reservations that `user` created. May include those of other users. */
  list(shell: BatchShell, user: string, signal: AbortSignal): Promise<readonly Reservation[]>
  /** [RENT-16] Returns the nodes of the dialect's queues. Omits jobs within a reservation. */
  calendar(shell: BatchShell, signal: AbortSignal): Promise<readonly ListedNode[]>
  /** Returns undefined on success. Not idempotent. */
  reserve(
    shell: BatchShell,
    request: ReservationRequest,
    signal: AbortSignal,
  ): Promise<ReservationRefusal | undefined>
  /** Cancels the jobs in the reservation and deletes it. Idempotent. */
  unreserve(shell: BatchShell, reservation: Reservation, signal: AbortSignal): Promise<void>
  /** Returns the command with which an administrator allows `user` to create reservations. */
  grantCommand(user: string): string
}

/**
 * For a scheduler that runs each task in a container, with a script that writes the same records as
 * the job script. Such a scheduler may replace a container that it has removed, cannot cancel a
 * task whose container does not exist yet, and keeps a job until it is deleted.
 */
export interface ContainerDialect {
  /** Writes the script. Returns the job's description, which `submit` receives as its script. */
  prepare(
    shell: BatchShell,
    params: {
      readonly submission: Submission
      readonly graceSeconds: number
      readonly capacity: Capacity
    },
    signal: AbortSignal,
  ): Promise<string>
  /** Lets later containers of these finished tasks exit, even if their directories are removed. */
  retire(tag: string, positions: readonly number[]): Promise<void>
  /** Idempotent. */
  deleteJob(shell: BatchShell, tag: string, signal: AbortSignal): Promise<void>
  /** Idempotent. */
  removeScript(tag: string): Promise<void>
}

export interface SchedulerDialect {
  readonly kind: Exclude<DriverKind, 'embedded' | 'none' | 'fake'>
  /** Display name, such as `Slurm` or `Grid Engine`. */
  readonly title: string
  /** Capabilities of this scheduler as configured. */
  readonly abilities: Abilities
  /**
   * Environment of query and control commands, such as a fixed locale and time format. PATH, HOME
   * and similar variables are always set. Submit commands use `submitEnvironment` instead, because
   * jobs may inherit it.
   */
  readonly environment: Readonly<Record<string, string>>
  readonly submitEnvironment?: Readonly<Record<string, string>>
  /**
   * Defines how the job script determines its task and job. The script contains the user's quoted
   * command, which may span several lines. The submit command must ensure that none of these lines
   * is parsed as a directive. A dialect has either this or `containers`.
   */
  readonly script?: ScriptDialect
  readonly containers?: ContainerDialect
  /** The scheduler requires the job script as a file. */
  readonly scriptFile?: true
  /** `submit` supports `beginsEpochMs`, which rentals require. */
  readonly defersJobs?: true
  /** Present if `abilities.reservations` is set. `submit` then supports `reservationId`. */
  readonly reservations?: ReservationDialect

  /** Builds a single command that submits all tasks of the submission. */
  submit(submission: JobRequest, script: JobScript): BatchCommand
  /**
   * Returns the job ID or the scheduler's rejection. Throws if the output leaves open whether the
   * job was submitted; the engine then looks the job up by name (submit.ts).
   */
  readSubmitted(result: RunResult): Outcome<{ readonly jobId: string }, SubmitRefusal>
  /** [BID-15] Turns a submit command into a test. Absent unless that can never create a job. */
  readonly test?: {
    command(submit: BatchCommand): BatchCommand
    read(result: RunResult): RequestVerdict
  }
  /**
   * For submit commands that keep retrying for minutes instead of failing: extracts the rejection
   * reason from the output printed before the timeout.
   */
  readWaiting?(output: string): SubmitRefusal | undefined
  /**
   * Rejects a submission that can never run, for schedulers that would leave it pending
   * indefinitely. The engine itself checks the walltime against the longest queue limit.
   */
  refuse?(submission: Submission, capacity: Capacity): SubmitRefusal | undefined

  /** [ACCOUNT-6] Absent if the scheduler has no job accounts. */
  readonly accountJobs?: {
    /** Builds the command that lists a user's unfinished jobs. It prints no unescaped job name. */
    list(user: string): readonly string[]
    /** Returns operands for `cancelProgram`. Each starts with the ID that `readSubmitted` returns. */
    read(result: RunResult): readonly string[]
    readonly cancelProgram: string
  }

  /** Builds the single query for all jobs. */
  query(params: QueryParams): BatchCommand
  /** Parses the rows of jobs that have a gridnode tag, and ignores all others. */
  readRows(result: RunResult): readonly BatchRow[]
  /** Takes the place of `readRows` if some outcomes need a further command. */
  completeRows?(
    shell: BatchShell,
    result: RunResult,
    signal: AbortSignal,
  ): Promise<readonly BatchRow[]>
  /**
   * Returns the IDs of the jobs with this tag, oldest first, for schedulers whose `query` requires
   * IDs. If this method is absent, the engine uses `query` with `onlyTag`.
   */
  find?(
    shell: BatchShell,
    params: { readonly tag: string; readonly users: readonly string[] },
    signal: AbortSignal,
  ): Promise<readonly string[]>
  /**
   * Reads the final state of tasks that the query no longer returns from the scheduler's accounting
   * or log, with as few commands as possible. Calls are rate-limited. Omits tasks that are not
   * found. Returns an empty list if accounting is not set up or is unreadable.
   *
   * @throws SchedulerFailure if accounting is set up but does not respond; no task is then
   * considered lost
   */
  queryAccounting?(
    shell: BatchShell,
    missing: readonly MissingJob[],
    signal: AbortSignal,
  ): Promise<readonly BatchRow[]>

  /**
   * Queries, with a single command, why jobs are stuck if their rows contain no reason. The result
   * is keyed by job ID.
   */
  reasons?(
    shell: BatchShell,
    jobIds: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, string>>

  /**
   * Builds as few commands as possible to cancel active tasks of a job that still belongs to the
   * driver.
   */
  cancel(target: Target): readonly BatchCommand[]
  /** Throws unless the command succeeded or the tasks had already finished. */
  readCancelled(result: RunResult): void

  /**
   * Builds the commands for an action that `abilities` declares. The engine has already validated
   * the state of the tasks.
   */
  control(action: ControlAction, target: Target): readonly BatchCommand[]
  /** The command for `hold` suspends a job that has started in the meantime. */
  readonly holdSuspends?: true
  /**
   * [GUEST-5] Builds the commands that undo the lower priority of a guest job. They keep a priority
   * that the administrator has configured, which is in `localArgv`, the command for a local job.
   */
  promote?(target: Target, localArgv: readonly string[]): readonly BatchCommand[]
  /** See `TaskEntry`. */
  readonly unbufferedVariable?: string
  /**
   * Returns the argument prefix that starts a command in the allocation of a running task, with a
   * terminal if `script` is installed. Absent if the scheduler has no such command. With
   * `containers`, the prefix also sets the task's variables, and is empty if the task has exited.
   */
  enter?(
    shell: BatchShell,
    task: {
      readonly jobId: string
      /** Position in the array. Undefined for a non-array job. */
      readonly position: number | undefined
      readonly directory: string
    },
    signal: AbortSignal,
  ): Promise<readonly string[]>
  /** Returns undefined if the action succeeded or was already in effect. */
  readControlled(action: ControlAction, result: RunResult): ControlRefusal | undefined
  /**
   * Builds commands that clear conditions which, according to the rows, block the driver's tasks.
   * The engine ignores their failures and retries after the next query.
   */
  repair?(rows: readonly BatchRow[]): readonly BatchCommand[]

  /**
   * [SPARE-5] Builds the command that sends SIGTERM to job scripts. Absent if the scheduler does
   * that itself when it selects a job for preemption.
   */
  terminate?(target: Target): BatchCommand
  /** See `Driver`. */
  checkPreemption?(
    shell: BatchShell,
    terms: PreemptionTerms,
    signal: AbortSignal,
  ): Promise<DriverFinding | undefined>
  /** The problems that the last capacity query has found. */
  findings?(): DriverFindings
  /** See `Driver`. */
  mpiDefault?(): string | undefined

  capacity(shell: BatchShell, signal: AbortSignal): Promise<Capacity>
  /** Makes the next `capacity` call read the settings that are otherwise read rarely. */
  clearCache?(): void
  /** Default queue for submissions. Undefined if the scheduler selects the queue. */
  readonly queue: string | undefined
}
