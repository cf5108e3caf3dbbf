// The interface between the engine of driver.ts and one command-line scheduler. A dialect turns
// requests into argument lists, and output into rows. It has no state and starts no process. The
// engine keeps the submissions, looks each one up before it repeats it, and asks for all tasks in
// one query.
//
// Invariant: output that a dialect cannot read, or is not sure of, is a SchedulerFailure. A failure
// ends no task.

import type { Outcome } from '../../../protocol/base/outcome.ts'
import type {
  Abilities,
  Capacity,
  ControlRefusal,
  ControlVerb,
  DriverKind,
  LocalAccount,
  Resources,
  Submission,
  SubmitRefusal,
} from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import type { ScriptDialect } from './job-script.ts'

/** A command of the scheduler. */
export interface BatchCommand {
  /** The program's name first, without a directory. */
  readonly argv: readonly string[]
  /** Its standard input; empty when left out. */
  readonly input?: string
  /** Replaces the dialect's `environment`. The inherited variables are always there. */
  readonly environment?: Readonly<Record<string, string>>
  /**
   * Runs as this account instead of the node's own. The engine sets it for commands that act on a
   * submission.
   */
  readonly account?: LocalAccount | undefined
  /** Runs as the node even for a submission of another account, because it needs an operator. */
  readonly asNode?: true
}

/** Runs commands with the dialect's environment, the configured directory and the time limit. */
export interface BatchShell {
  /** The variables that commands see, and the directory that they are in. */
  readonly environment: Readonly<Record<string, string>>
  path(program: string): string

  /**
   * The answer, whatever the exit code.
   *
   * @throws SchedulerFailure `missing`, `timeout`, `aborted`, `malformed` (endless output)
   */
  run(command: BatchCommand, signal: AbortSignal): Promise<RunResult>
  /**
   * The output of a command that changes nothing.
   *
   * @throws SchedulerFailure also when it ends with another code than 0
   */
  ask(argv: readonly string[], signal: AbortSignal): Promise<string>
}

/**
 * The state of a task. `held`: it waits until it is released. `stuck`: it waits in an error that
 * only an operator can clear, so the engine cancels it and calls it lost. `exited`: the script
 * ended, with any code. `cancelled`: somebody cancelled it. `lost`: its node failed.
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

/** The scheduler's output about a job, a task of an array, or some tasks of an array together. */
export interface BatchRow {
  readonly tag: string
  /**
   * The id of the job or of the whole array, exactly as `readSubmitted` gave it, so that the two
   * compare.
   */
  readonly jobId: string
  /**
   * Places in `Submission.tasks`, from 0, whatever number the scheduler begins with. Undefined: all
   * tasks of the submission that no other row names. So it is for a job that is no array, and for
   * an array whose indexes are no longer shown.
   */
  readonly positions: readonly number[] | undefined
  readonly phase: BatchPhase
  /**
   * When it started. While it waits: when it is expected to start. 0 when the scheduler does not
   * say.
   */
  readonly startEpochMs: number
  /** 0 when the scheduler does not say. */
  readonly endEpochMs: number
  /** 0-255, 128 + signal; undefined when the scheduler does not say. */
  readonly exitCode: number | undefined
  /** The scheduler's reason why it waits, or how it ended; may be empty. */
  readonly reason: string
  /**
   * It was cancelled after the scheduler had chosen nodes for it, and nothing shows that it ran
   * there. Without a start record, its node could not start it. So the site ended it, not its
   * owner.
   */
  readonly startFailed?: true
  /** SIGKILL ended the job script itself, and the scheduler shows neither a cancel nor a limit. */
  readonly scriptKilled?: true
  /** For how long an ended job was suspended for the site's own jobs. Nobody pays for that time. */
  readonly suspendedMs?: number
  readonly cpuMs?: number
  readonly memoryBytesPeak?: number
}

/** A submission whose job id is known. */
export interface KnownJob {
  readonly tag: string
  readonly jobId: string
  /** The number of its tasks: an array if more than 1. */
  readonly tasks: number
}

export interface QueryAsk {
  /** Users whose jobs are ours, the node's own among them; at least one. */
  readonly users: readonly string[]
  /** All jobs that have not ended as far as we know, for a scheduler that is asked by ids. */
  readonly jobs: readonly KnownJob[]
  /** Only this submission is needed. Others may be left out. */
  readonly onlyTag?: string
}

/** A submission that the query no longer shows, and that we have not seen end. */
export interface MissingJob extends KnownJob {
  readonly positions: readonly number[]
  readonly user: string
}

export interface Target extends KnownJob {
  readonly resources: Resources
  /** The places of the tasks, ascending, not empty. `all`: every task that has not ended. */
  readonly positions: readonly number[] | 'all'
  /**
   * For a verb: `positions` are all tasks that it applies to. Any others that are alive are in
   * other states.
   */
  readonly allSuited?: true
}

export interface JobScript {
  readonly text: string
  /**
   * The script as a file, for a scheduler that cannot read it from standard input. The file can be
   * seen on the compute nodes, executed, and read by the account. The engine writes it if the
   * dialect has `scriptFile`.
   */
  readonly path: string
}

export interface SchedulerDialect {
  readonly kind: Exclude<DriverKind, 'embedded' | 'fake'>
  /** The name that people use: `Slurm`, `Grid Engine`. */
  readonly title: string
  /** What this scheduler can do, as it is configured. */
  readonly abilities: Abilities
  /**
   * Variables for commands that query and control: a fixed locale, formats of times. PATH, HOME and
   * the like are always there. A submission gets `submitEnvironment`, because jobs may inherit it.
   */
  readonly environment: Readonly<Record<string, string>>
  readonly submitEnvironment: Readonly<Record<string, string>>
  /**
   * How the job script learns which task it is and which job it belongs to. The script holds a
   * user's command in quotes, perhaps over several lines. The submission must make sure that none
   * of these lines is read as a directive.
   */
  readonly script: ScriptDialect
  /** The scheduler needs the job script as a file. */
  readonly scriptFile?: true

  /** One command for all tasks of the submission. */
  submit(submission: Submission, script: JobScript): BatchCommand
  /**
   * The job's id, or the scheduler's refusal. Output that may hide a submission is a failure: then
   * the job is looked up by its name (submit.ts).
   */
  readSubmitted(result: RunResult): Outcome<{ readonly jobId: string }, SubmitRefusal>
  /**
   * For a command that goes on trying for minutes where others refuse: the reason why it waits,
   * from what it had printed when its time was over.
   */
  readWaiting?(words: string): SubmitRefusal | undefined
  /**
   * What could never run here, for schedulers that accept it and let it wait for ever. The engine
   * itself compares the walltime with the longest queue.
   */
  refuse?(submission: Submission, capacity: Capacity): SubmitRefusal | undefined

  /** The one query for all jobs. */
  query(ask: QueryAsk): BatchCommand
  /** The rows of jobs that have a tag of ours. Others are left out. */
  readRows(result: RunResult): readonly BatchRow[]
  /**
   * The ids of the jobs with this tag, oldest first, for a scheduler whose `query` needs ids.
   * Without this function, `query` with `onlyTag` finds them.
   */
  find?(
    shell: BatchShell,
    ask: { readonly tag: string; readonly users: readonly string[] },
    signal: AbortSignal,
  ): Promise<readonly string[]>
  /**
   * The ends of tasks that the query no longer shows, from the scheduler's accounting or log, by
   * one or a few commands for all. Called at a bounded rate. Tasks that are not found are left out.
   * An accounting that is not there or cannot be read gives an empty list.
   *
   * @throws SchedulerFailure when there is an accounting and it does not answer: then no task
   * counts as lost
   */
  gone?(
    shell: BatchShell,
    missing: readonly MissingJob[],
    signal: AbortSignal,
  ): Promise<readonly BatchRow[]>

  /** Why jobs are stuck, by id, where their rows do not say; by one command. */
  reasons?(
    shell: BatchShell,
    jobIds: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, string>>

  /** Ends tasks that are alive, in a job that is still ours, with as few commands as possible. */
  cancel(target: Target): readonly BatchCommand[]
  /** Returns when the command has worked, or when the tasks had ended before. Throws otherwise. */
  readCancelled(result: RunResult): void

  /** The commands of a verb that `abilities` declare. The tasks are in the right state. */
  control(verb: ControlVerb, target: Target): readonly BatchCommand[]
  /**
   * The arguments before a command that start it where a task of ours runs, with a terminal if
   * `script` is there. Left out: the scheduler has no such command.
   */
  enter?(
    shell: BatchShell,
    task: {
      readonly jobId: string
      /** Undefined when the job is no array. */
      readonly position: number | undefined
      readonly directory: string
    },
    signal: AbortSignal,
  ): Promise<readonly string[]>
  /** Undefined when it is done, or was done before. */
  readControlled(verb: ControlVerb, result: RunResult): ControlRefusal | undefined
  /**
   * Commands that remove what the rows show to hinder tasks of ours. Their failures are passed
   * over, and they are tried again after the next query.
   */
  mend?(rows: readonly BatchRow[]): readonly BatchCommand[]

  capacity(shell: BatchShell, signal: AbortSignal): Promise<Capacity>
  /** The queue of a submission that names none. Undefined when the scheduler decides. */
  readonly queue: string | undefined
}
