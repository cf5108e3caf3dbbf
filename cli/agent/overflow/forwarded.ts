// Defines what the agent stores about a job between the start of its proxy and its end or return.
//
// Invariant: each decision is stored before it is carried out, so that the next agent can repeat it.

import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import type { ListedJob } from '../../../node/overflow/spool.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { JobAction } from '../../../protocol/rules/jobs/request.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, hasCode, isUnreachable } from '../../base/failure.ts'
import type { Table } from '../../base/state-table.ts'
import type { NativeRecords } from '../../batch/native/native-records.ts'
import { requestValue, type RequestParams } from '../../jobs/job-home.ts'
import type { StreamName } from '../../results/write-streams.ts'
import type { ChangeJob } from './changes.ts'
import type { Start } from './forecast.ts'
import type { Slurm } from './slurm.ts'
import { grantOf, readProxy, type Launch, type Proxy } from './spool.ts'

export interface Forwarded {
  /** The proxy partition, and the job's own time limit and `Requeue` flag. */
  readonly partition: string
  readonly minutes: number | undefined
  readonly mayRequeue: boolean
  /** Slurm's count of restarts when the latest proxy started, and that proxy's process ID. */
  readonly restarts: number
  readonly pid: number
  /** Tells the job from a later one with the same ID. */
  readonly digest: string
  /** The job's id at the daemon, from the claim on. */
  readonly job?: string | undefined
  /** The value of `--signal` that the host applies. */
  readonly signal?: string | undefined
  /** The longest time limit that the agent has asked for. */
  readonly extendedMinutes?: number
  /** Present if the proxy was replaced: the streams whose files Slurm is known to have emptied. */
  readonly emptied?: readonly StreamName[] | undefined
  readonly returning?: Return
  /** When the proxy was given the exit code, and whether it has exited with it. */
  readonly deliveredEpochMs?: number | undefined
  readonly isDone?: boolean
}

export interface Return {
  readonly why: string
  /** Absent if the daemon knows it. */
  readonly cause?: StayCause
  /** The job could run at another site later. */
  readonly isTemporary?: boolean
}

/** What all jobs of the agent share. */
export interface Agent {
  readonly context: Context
  readonly spool: string
  readonly slurm: Slurm
  /** The partition that users name. */
  readonly partition: string
  readonly change: ChangeJob
  readonly records: NativeRecords
  /** By Slurm's job ID: the service's list, and the jobs whose proxies have started. */
  listed: ReadonlyMap<number, ListedJob>
  readonly tracked: ReadonlyMap<number, Tracked>
  /** What a proxy has shown of a job that was staged with something else, until it leaves. */
  readonly launches: Table<Launch>
  readonly table: Table<Forwarded>
  /** [FORWARD-10] How long the agent has worked. Stalls and steps of the clock do not count. */
  activeMs: number
}

type Wait = 'copy' | 'phase' | 'timeout' | 'withdrawn' | 'orphaned'

/** One job, as the agent last saw it. */
export interface Tracked {
  readonly id: number
  stored: Forwarded | undefined
  seen?: SlurmJob | undefined
  /** Identifies the circumstances under which `seen` was read. */
  seenAt?: string
  /** Null if the daemon does not have the job. */
  row?: BatchRow | null | undefined
  /** That of a proxy whose job has not left. */
  launch?: Launch | undefined
  /** The phase in the comment, and the current one. */
  phase?: string | undefined
  nextPhase?: string
  /** The start of the current wait of each kind. */
  since: { [Kind in Wait]?: number | undefined }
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
    if (change.job) throw error
  }
  one.stored = stored
}

export function waitedMs({ activeMs }: Agent, one: Tracked, kind: Wait): number {
  return activeMs - (one.since[kind] ??= activeMs)
}

/** Returns the running proxy of a job that the service has moved, and that has not left yet. */
export function awaitingProxy(
  { tracked, spool }: Agent,
  id: number,
):
  | { readonly proxy: Proxy; readonly start: Start; readonly hasComputePartition: boolean }
  | undefined {
  const { stored, seen, launch } = tracked.get(id) ?? {}
  if (!stored || !launch || seen?.state !== 'running' || (stored.job ?? stored.returning))
    return undefined
  const [proxy, grant] = [readProxy(spool, id), grantOf(spool, id)]
  if (!proxy?.isAlive || proxy.pid !== stored.pid || !grant) return undefined
  return {
    ...grant,
    proxy,
    start: { job: { fields: seen.fields, minutes: stored.minutes }, launch },
  }
}

/** [FORWARD-3] A job does not wait for its comment while the service is down. */
export async function showPhase(agent: Agent, one: Tracked, phase: string): Promise<void> {
  if (phase === one.phase) return
  try {
    await agent.change(one.id, `comment ${phase}`)
    one.phase = phase
  } catch (error) {
    if (!hasCode(error, 'service_down')) throw error
  }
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
