// Defines what the centers need of a scheduler: the jobs of other users, and the state of ada's.

import type { CampusSite, Flavour } from '../../campus.ts'

/** A job, or a task of an array. */
export interface ListedJob {
  readonly id: string
  /** The number of the array, or else that of the job. */
  readonly arrayId: string
  readonly directory: string
  /** A `dependent` job is pending until another has ended. */
  readonly phase: 'pending' | 'dependent' | 'running' | 'ended'
  /** Whether it has started on one of the center's own nodes. */
  readonly hasStarted: boolean
  /** Its state and reason, as the scheduler prints them. */
  readonly state: string
  readonly comment: string
}

/** A job of bob that sleeps until it is cancelled. */
export interface IdleJob {
  readonly name: string
  readonly minutes: number
  /** Divided evenly among the nodes. Default: one. */
  readonly cores?: number
  readonly isHeld?: true
  /** The ID of the job that it depends on. */
  readonly after?: string
}

/** The strings are shell commands. */
export interface CenterScheduler {
  readonly flavour: Flavour
  /** Rewrites a script or command for Slurm as a user of this scheduler would write it. */
  form(text: string): string
  /** Prints the job's ID. */
  submitIdle(job: IdleJob): string
  /** Prints something only if the job runs. */
  ifRunning(id: string): string
  readonly cancel: string
  /** Runs job.sh at the home with the output file home.log, and exits with its code. */
  readonly runAndWait: string
  /** Brackets submissions with dependencies to a center with free cores. Returns the closing call. */
  pause?(site: CampusSite): Promise<() => Promise<void>>
  /** Returns all jobs of ada, including those that have ended. */
  list(site: CampusSite): Promise<ListedJob[]>
  /** Prints the details of the job, or of its entire array. */
  show(job: ListedJob): string
  /** Returns the name, state and exit code of each task in the output of `show`. */
  parseEnds(text: string): string[]
}
