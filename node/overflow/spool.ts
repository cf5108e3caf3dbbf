// Defines the spool of a user's proxies, their agent and the service. Each job ID has a directory:
//   start        the proxy's process ID, umask and flags, the script's path and its arguments
//   environment  the job's variables
//   signals      one line for each signal that the proxy has received, and with `+` if its child has
//   wake         a FIFO that the proxy reads while it lives
//   accepted     the agent has seen the job; contains the number of signals that it has handled
//   claim        a link to `agent`, which lets the job leave, or to `proxy`, which returns it
//   limit        the time limit that the service is asked for, in minutes
//   requested    Slurm's time limit before the proxy itself asked for more
//   exit, done   the exit code, or -1 if the job has no outcome; the proxy has exited with it
// The agent's `phases`, beside these directories, has the comments of the listed jobs.
// Root writes `listed/UID/`, with an index and the submissions, and the grants in `recorded/ID`.

import type { StayCause } from '../../protocol/rules/jobs/stay-reasons.ts'
import { version } from '../system/version.ts'
import type { SlurmJob } from './slurm-job.ts'

/** What the service does for the owner of a job [ADMIT-14]. It is a line in `changes/ID`. */
export type Change =
  | 'move'
  | 'back'
  | 'requeue'
  | `limit ${number}`
  | `${'stay' | 'cause' | 'comment' | 'progress' | 'return' | 'retry'} ${string}`

export const changeBytesMax = 2_048
/** Begins the reply for a job that the service has cancelled, because it can run nowhere. */
export const strandedPrefix = 'stranded: '

/** [ADMIT-11] An agent creates this empty file, so that the service need not read a user's file. */
export const versionName = `version-${version}`

export const phasesName = 'phases'
/** [ADMIT-19] By job ID. `isReason`: the text says why the job does not leave. */
export type Phases = Readonly<
  Record<string, { readonly text: string; readonly isReason?: boolean }>
>

export const indexName = 'index'
/**
 * [ADMIT-17] Ends the name of a file beside a grant. It has those of the job's fields, in JSON, that
 * its proxy shows differently.
 */
export const fieldsSuffix = '.fields'

/** [ADMIT-1] An entry of the index: a pending job or array task that may leave. */
export interface ListedJob {
  readonly id: number
  /** '' outside an array. */
  readonly task: string
  /** The name of its submission's file. */
  readonly key: string
  /** Slurm's estimate of its start, or 0. */
  readonly expectedEpochMs: number
}

/** [ADMIT-2] */
export interface Submission {
  readonly fields: SlurmJob['fields']
  readonly submittedEpochMs: number
  readonly isMemoryPerCpu: boolean
  /** The array's limit on concurrent tasks, or 0. */
  readonly throttle: number
  readonly cluster: string
  readonly qos: string
  /** It also waits in a partition of compute nodes. */
  readonly hasHome: boolean
  /** [FACT-5] The first such partition by name. */
  readonly homeQueue?: string | undefined
  /** [NATIVE-17] Its time limit is that of a job without one. */
  readonly hasUsualLimit: boolean
  /** Why it can have no proxy. */
  readonly obstacle: string | undefined
  readonly cause?: StayCause | undefined
  /** Absent if the controller's state cannot be read. The script is in base64. */
  readonly saved?: {
    readonly script: string
    readonly args: readonly string[]
    readonly variables: readonly string[]
  }
}
