// Computes the cores, memory and GPUs that a host can still commit. The scheduler's data lags
// behind, whereas the daemon's own commitments are known immediately. Free capacity is therefore
// what other workloads leave unused, less all unfinished gridnode tasks.

import type { SiteName } from '../../base/ids.ts'
import type { SiteResources } from '../../rules/jobs/needs.ts'
import { coresFor } from '../../rules/market/allocation-unit.ts'
import type { CapacityRecord } from '../model/capacity-records.ts'
import type { HostContract } from '../model/host-records.ts'
import type { Turn } from '../model/turn.ts'
import { slotsUsedBy, usesCapacity } from './records.ts'
import { isRental, machinesOf, startsLater } from './rentals/bookings.ts'

export interface Committed {
  readonly cores: number
  readonly memoryMib: number
  readonly bids: number
}

interface Load {
  cores: number
  memoryMib: number
}

/** Selects the bids and contracts to count. */
export type LoadFilter = (one: {
  readonly home: SiteName
  readonly queue?: string
  readonly noticeSeconds?: number
}) => boolean

/** Selects those in a queue named by the price list, or all others if no queue is given. */
export function inQueue(queue?: string): LoadFilter {
  return (one) => one.queue === queue
}

type Reader = Pick<Turn, 'view' | 'now'>

/** Returns the latest capacity of such a queue, or of the site if no queue is given. */
export function capacityIn(
  { view }: Pick<Turn, 'view'>,
  queue?: string,
): CapacityRecord | undefined {
  const capacity = view.get('capacity', 'own')
  if (queue === undefined || !capacity) return capacity
  const queueCapacity = capacity.queues?.find(({ name }) => name === queue)
  if (!queueCapacity) return undefined
  const { gpusTotal, gpusFree, nodesTotal, largest } = queueCapacity
  const { largest: _, more, ...rest } = capacity
  return {
    ...rest,
    ...queueCapacity,
    ...(largest && { largest }),
    ...(more && { more: { ...more, gpusTotal, gpusFree, nodesTotal } }),
  }
}

/** Returns the cores and memory of gridnode tasks that the scheduler already counts as used. */
function seenRunning({ view }: Pick<Turn, 'view'>, filter: LoadFilter): Load {
  const seen: Load = { cores: 0, memoryMib: 0 }
  for (const contract of view.where('hostContracts', usesCapacity)) {
    if (!filter(contract)) continue
    seen.cores += coresFor(contract, contract.running)
    seen.memoryMib += contract.running * contract.memoryMib
  }
  return seen
}

/** Sums the open bids, unfinished tasks and idle slots of open contracts. */
export function committed(turn: Reader, filter: LoadFilter = inQueue()): Committed {
  const { view, now } = turn
  let [cores, memoryMib, bids] = [0, 0, 0]
  for (const [, bid] of view.entries('openBids')) {
    if (bid.expiresEpochMs <= now) continue
    bids++
    if (!filter(bid) || startsLater(bid, now)) continue
    cores += coresFor(bid, bid.slots)
    memoryMib += bid.slots * bid.memoryMib
  }
  for (const contract of view.where('hostContracts', usesCapacity)) {
    if (!filter(contract)) continue
    const slots = slotsTaken(contract, now)
    cores += coresFor(contract, slots)
    memoryMib += slots * contract.memoryMib
  }
  return { cores, memoryMib, bids }
}

/** Every running task occupies a slot, even if earlier tasks were short enough to share one. */
function slotsTaken(contract: HostContract, now: number): number {
  if (isRental(contract)) return startsLater(contract, now) ? 0 : machinesOf(contract)
  const idle = contract.open && contract.reservedUntilEpochMs > now ? contract.kept : 0
  return Math.max(slotsUsedBy(contract), idle, contract.running)
}

/** Returns the cores that are neither used nor committed. Negative if tasks are already queued. */
export function coresLeft(turn: Reader, queue?: string): number {
  return leftByOthers(turn, queue).cores - committed(turn, inQueue(queue)).cores
}

export function memoryLeft(turn: Reader, queue?: string): number {
  return leftByOthers(turn, queue).memoryMib - committed(turn, inQueue(queue)).memoryMib
}

/** Returns the capacity that is free or used only by gridnode tasks. */
export function leftByOthers(turn: Reader, queue?: string): Load {
  const capacity = capacityIn(turn, queue)
  if (!capacity) return { cores: 0, memoryMib: 0 }
  const ours = seenRunning(turn, inQueue(queue))
  return {
    cores: Math.min(capacity.coresTotal, capacity.coresFree + ours.cores),
    memoryMib: Math.min(capacity.memoryMibTotal, capacity.memoryMibFree + ours.memoryMib),
  }
}

/** Returns the site's total resources according to its latest capacity record. */
export function holdingsOf(capacity: CapacityRecord): SiteResources {
  const { coresTotal, coresPerTaskMax, memoryMibPerTaskMax, largest, more } = capacity
  return {
    coresTotal,
    coresPerTaskMax,
    memoryMibPerTaskMax,
    abilities: more?.abilities ?? [],
    nodesTotal: more?.nodesTotal ?? 1,
    gpusTotal: more?.gpusTotal ?? 0,
    licences: more?.licences ?? [],
    ...(largest && { largest }),
  }
}

/**
 * Returns the free GPUs plus those of running gridnode tasks, less all that are committed or in
 * use.
 */
export function gpusLeft(turn: Reader, queue?: string): number {
  const { view, now } = turn
  const more = capacityIn(turn, queue)?.more
  const filter = inQueue(queue)
  if (!more) return 0
  let [running, reserved] = [0, 0]
  for (const [, bid] of view.entries('openBids')) {
    if (bid.expiresEpochMs <= now || !filter(bid) || startsLater(bid, now)) continue
    reserved += bid.slots * (bid.gpus ?? 0)
  }
  for (const contract of view.where('hostContracts', usesCapacity)) {
    if (!filter(contract)) continue
    const { gpus = 0 } = contract
    running += contract.running * gpus
    reserved += slotsTaken(contract, now) * gpus
  }
  return Math.min(more.gpusTotal, more.gpusFree + running) - reserved
}
