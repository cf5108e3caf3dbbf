// Defines what the agent knows about a job between the start of its proxy and its end or return.

import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import type { ListedJob } from '../../../node/overflow/spool.ts'
import { proxyStateOf, type Forwarded } from '../../../protocol/agent/proxy-record.ts'
import type { Tending } from '../../../protocol/agent/proxy-types.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { assert } from '../../../protocol/base/assert.ts'
import type { Handling } from '../../../protocol/handling/handling.ts'
import type { JobAction } from '../../../protocol/rules/jobs/request.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, hasCode, isUnreachable } from '../../base/failure.ts'
import type { Table } from '../../base/state-table.ts'
import { openNativeRecords, type NativeRecords } from '../../batch/native/native-records.ts'
import { requestValue, type RequestParams } from '../../jobs/job-home.ts'
import type { ChangeJob } from './changes.ts'
import type { Start } from './forecast.ts'
import type { Slurm } from './slurm.ts'
import { grantedFields, grantOf, readProxy, type Launch, type Proxy } from './spool.ts'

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
  /** [FORWARD-3] By the daemon's job id: what the snapshot in progress is waiting for. */
  readonly steps: Map<string, string>
  /** [FORWARD-10] How long the agent has worked. Stalls and steps of the clock do not count. */
  activeMs: number
  /** [FORWARD-13] What the plan of a task has shown for the others of its submission. */
  examined?: Examined
}

export interface Examined {
  readonly key: string
  readonly untilMs: number
  readonly root: string
  readonly handling: Handling
}

/** One job, as the agent last saw it. */
export interface Tracked {
  readonly id: number
  stored: Forwarded | undefined
  /** The memory of `proxyStep`. */
  tending: Omit<Tending, 'stored'>
  seen?: SlurmJob | undefined
  /** That of the stored job. Null if the daemon does not have it. */
  row?: BatchRow | null | undefined
  /** That of the stored proxy, while its job has not left. */
  launch?: Launch | undefined
  /** The phase in the comment. */
  phase?: string | undefined
}

export const tableName = 'forwarded'

/** No other process changes these tables, and each round of the hand-overs reads all their entries. */
export function openOwnRecords(context: Context): NativeRecords {
  const records = openNativeRecords(context, 'forwarding')
  return { ...records, jobs: inMemory(records.jobs), held: inMemory(records.held) }
}

function inMemory<Value>(table: Table<Value>): Table<Value> {
  const entries = new Map(table.keys().map((key) => [key, table.get(key)]))
  return {
    keys: () => [...entries.keys()],
    get: (key) => entries.get(key),
    put(key, value) {
      table.put(key, value)
      entries.set(key, value)
    },
    remove(key) {
      table.remove(key)
      entries.delete(key)
    },
  }
}

export function store({ table }: Agent, one: Tracked, stored: Forwarded | undefined): void {
  const before = one.stored
  try {
    if (stored) table.put(String(one.id), stored)
    else table.remove(String(one.id))
  } catch (error) {
    // A job must be able to return, even if its owner's quota is exhausted.
    if (!stored || (stored.job !== undefined && stored.job !== before?.job)) throw error
  }
  one.stored = stored
  if (stored?.job !== before?.job || stored?.isDone) one.row = undefined
  if (stored && (stored.pid !== before?.pid || stored.restarts !== before.restarts))
    Object.assign(one, { launch: undefined, phase: undefined })
}

/** Changes the record of a job whose proxy has started. */
export function amend(agent: Agent, id: number, change: Partial<Forwarded>): void {
  const one = agent.tracked.get(id)
  assert(one?.stored, 'a job with a proxy has a record')
  store(agent, one, { ...one.stored, ...change })
}

/** Returns the running proxy of a job that the service has moved, and that has not left yet. */
export function awaitingProxy(
  { tracked, spool }: Agent,
  id: number,
):
  | { readonly proxy: Proxy; readonly start: Start; readonly hasComputePartition: boolean }
  | undefined {
  const { stored, seen, launch } = tracked.get(id) ?? {}
  if (!stored || !launch || seen?.state !== 'running' || proxyStateOf(stored).kind !== 'awaiting')
    return undefined
  const [proxy, grant] = [readProxy(spool, id), grantOf(spool, id)]
  if (!proxy?.isAlive || proxy.pid !== stored.pid || !grant) return undefined
  const fields = { ...seen.fields, ...grantedFields(spool, id) }
  return {
    ...grant,
    proxy,
    start: { job: { fields, minutes: stored.minutes }, launch },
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
  job: string,
  verb: JobAction,
  params: RequestParams = {},
): Promise<void> {
  try {
    await requestValue(context, { site: '', job, verb, params })
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.code === 'busy' || isUnreachable(error))
      throw error
  }
}
