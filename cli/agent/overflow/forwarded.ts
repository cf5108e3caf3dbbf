// Defines what the agent stores about a job between the start of its proxy and its end or return.
//
// Invariant: each decision is stored before it is carried out, so that the next agent can repeat it.

import { commentWith, type SlurmJob } from '../../../node/overflow/slurm-job.ts'
import { changeBytesMax } from '../../../node/overflow/spool.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { clip } from '../../../protocol/base/clip.ts'
import type { ProxySubmission } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { JobAction } from '../../../protocol/rules/jobs/request.ts'
import { CommandFailure, hasCode, isUnreachable } from '../../base/failure.ts'
import type { Table } from '../../base/state-table.ts'
import { requestValue, type RequestParams } from '../../jobs/job-home.ts'
import type { StreamName } from '../../results/write-streams.ts'
import { changeJob, type Requester } from './changes.ts'

export interface Forwarded {
  /** The proxy partition, and the job's own time limit and `Requeue` flag. */
  readonly partition: string
  readonly minutes: number | undefined
  readonly mayRequeue: boolean
  /** The agent has set that flag. This stays until the next start, as a crash can undo the reset. */
  readonly isRequeueForced?: boolean
  /** Slurm's count of restarts when the latest proxy started, and that proxy's process ID. */
  readonly restarts: number
  readonly pid: number
  /** Tells the job from a later one with the same ID. */
  readonly digest: string
  /** The job's id at the daemon. `unsent` is present until the daemon has accepted it. */
  readonly job?: string
  readonly unsent?: ProxySubmission | undefined
  /** The value of `--signal` that the host applies. */
  readonly signal?: string | undefined
  /** The longest time limit that the agent has asked for. */
  readonly extendedMinutes?: number
  /** The job's other partitions, while it is restricted to the proxy partition. */
  readonly homes?: readonly string[]
  /** Present if the proxy was replaced: the streams whose files Slurm is known to have emptied. */
  readonly emptied?: readonly StreamName[] | undefined
  readonly returning?: Return
  /** When the proxy was given the exit code, and whether it has exited with it. */
  readonly deliveredEpochMs?: number | undefined
  readonly isDone?: boolean
}

export interface Return {
  readonly why: string
  /** The job could run at another site later. */
  readonly isTemporary?: boolean
}

/** What all jobs of the agent share. */
export interface Agent extends Requester {
  /** By Slurm's job ID. */
  readonly table: Table<Forwarded>
  /** [FORWARD-10] How long the agent has worked. Stalls and steps of the clock do not count. */
  activeMs: number
  /** Limits concurrent snapshots. */
  inTurn<Result>(work: () => Promise<Result>): Promise<Result>
}

type Wait =
  | 'waiting'
  | 'queued'
  | 'held'
  | 'unsent'
  | 'timeout'
  | 'recorded'
  | 'withdrawn'
  | 'refused'
  | 'orphaned'
  | 'returned'

/** One job, as the agent last saw it. */
export interface Tracked {
  readonly id: number
  stored: Forwarded | undefined
  /** The record of a job that was requeued without a run, until the controller has saved that. */
  former?: Forwarded | undefined
  seen?: SlurmJob | undefined
  /** Identifies the circumstances under which `seen` was read. */
  seenAt?: string
  /** Null if the daemon does not have the job. */
  row?: BatchRow | null | undefined
  sending?: Promise<void> | undefined
  phase?: string | undefined
  /** The start of the current wait of each kind. */
  since: { [Kind in Wait]?: number | undefined }
  stagedBytes?: number | undefined
  isHeld?: boolean
  hasStarted?: boolean
  /** The comment shows how the run has ended. */
  hasOutcome?: boolean
}

export function store({ table }: Agent, one: Tracked, change: Partial<Forwarded>): void {
  const stored = { ...one.stored!, ...change }
  try {
    table.put(String(one.id), stored)
  } catch (error) {
    // A job must be able to return, even if its owner's quota is exhausted.
    if (change.unsent) throw error
  }
  one.stored = stored
}

export function waitedMs({ activeMs }: Agent, one: Tracked, kind: Wait): number {
  return activeMs - (one.since[kind] ??= activeMs)
}

/** [FORWARD-3] A job does not wait for its comment while the service is down. */
export async function showPhase(agent: Agent, one: Tracked, phase: string): Promise<void> {
  await requirePhase(agent, one, phase).catch((error: unknown) => {
    if (!hasCode(error, 'service_down')) throw error
  })
}

export async function requirePhase(agent: Agent, one: Tracked, phase: string): Promise<void> {
  if (phase === one.phase) return
  // The owner may have changed the comment.
  const job = await agent.slurm.job(one.id)
  if (job && job.state !== 'ended') {
    const setting = `Comment=${commentWith(job.fields.Comment, phase)}`
    await changeJob(agent, job, [setting], `comment ${clip(phase, changeBytesMax / 2)}`)
  }
  one.phase = phase
}

/** A refusal means that the task is no longer in a state for the request. */
export async function request(
  { context }: Agent,
  one: Tracked,
  verb: JobAction,
  params: RequestParams = {},
): Promise<void> {
  try {
    await requestValue(context, { site: '', job: one.stored!.job!, verb, params })
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.code === 'busy' || isUnreachable(error))
      throw error
  }
}
