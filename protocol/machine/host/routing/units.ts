// Applies the scheduler's unit of allocation to a call, and meters tasks by it [UNIT-1].

import { mulDivDown } from '../../../base/units.ts'
import { meteredUsage } from '../../../rules/jobs/run.ts'
import {
  allocatedFor,
  unitLimits,
  unitRequestOf,
  type Allocated,
  type AllocationUnit,
} from '../../../rules/market/allocation-unit.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import type { CapacityRecord } from '../../model/capacity-records.ts'
import type { HostContract } from '../../model/host-records.ts'
import type { Turn } from '../../model/turn.ts'
import { unitFor } from './routes.ts'

/** @param queue the queue of the call's price row, if it names one */
export function allocatedTo(
  turn: Pick<Turn, 'view' | 'self'>,
  call: Announcement,
  queue: string | undefined,
): Allocated | undefined {
  const { tasks, needs, start_ms: startMs } = call
  const request = unitRequestOf(call, { tasks, needs, isRental: startMs !== undefined })
  return allocatedFor(request, unitFor(turn, call, queue))
}

/** [UNIT-3] Returns the usage of a finished task. `coreMs` is what the scheduler allocated to it. */
export function usageOfRun(
  contract: HostContract,
  run: { readonly startedEpochMs: number; readonly endedEpochMs: number; readonly coreMs?: number },
): ReturnType<typeof meteredUsage> {
  const { startedEpochMs: startedMs, endedEpochMs: endedMs } = run
  const requested = meteredUsage({ ...contract, startedMs, endedMs })
  const { allocated } = contract
  if (!allocated) return requested
  const elapsedMs = Math.max(0, endedMs - startedMs)
  const expectedMs = Number(mulDivDown(BigInt(elapsedMs), BigInt(allocated.millicores), 1_000n))
  const coreMs = Math.min(run.coreMs ?? expectedMs, elapsedMs * allocated.cores)
  // Interim claims count the requested cores, and a claim must not decrease.
  return { ...requested, core_s: Math.max(requested.core_s, Math.floor(coreMs / 1_000)) }
}

/** Returns the distinct units of the site's queues, for its offer. */
export function offeredUnits({ routes = [], queues = [] }: CapacityRecord): AllocationUnit[] {
  const all = [...routes, ...queues.flatMap((queue) => queue.routes ?? [])].flatMap(
    ({ unit }) => unit ?? [],
  )
  const distinct = new Map(all.map((one) => [JSON.stringify(one), one]))
  return [...distinct.values()].slice(0, unitLimits.units)
}
