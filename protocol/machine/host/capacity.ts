// Computes what a host can still promise: cores, memory and graphics processors. The scheduler's
// figures lag behind, while our own promises are known at once. So what is free is what others
// leave us, less all of our tasks that have not ended.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Holdings } from '../../rules/jobs/needs.ts'
import type { HostContract } from '../model/host-records.ts'
import type { CapacityRecord } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { placesOf, takesRoom } from './records.ts'
import { whyNoWorkTaken } from './refusals.ts'

export interface Committed {
  readonly cores: number
  readonly memoryMib: number
  readonly bids: number
}

interface Load {
  cores: number
  memoryMib: number
}

/** Which bids and contracts count. */
export type Counts = (one: { readonly home: SiteName; readonly queue?: string }) => boolean

/** Those in a queue that a row of the price list names; without a name all others. */
export function inQueue(queue?: string): Counts {
  return (one) => one.queue === queue
}

/** The newest figures of such a queue, or without a name of the site. */
export function capacityIn(
  { view }: Pick<Turn, 'view'>,
  queue?: string,
): CapacityRecord | undefined {
  const capacity = view.get('capacity', 'own')
  if (queue === undefined || !capacity) return capacity
  const figures = capacity.queues?.find(({ name }) => name === queue)
  if (!figures) return undefined
  const { gpusTotal, gpusFree, nodesTotal, largest } = figures
  const { largest: _, more, ...rest } = capacity
  return {
    ...rest,
    ...figures,
    ...(largest && { largest }),
    ...(more && { more: { ...more, gpusTotal, gpusFree, nodesTotal } }),
  }
}

/** Cores and memory of our own tasks that the scheduler has seen run, and so counts as used. */
function seenRunning({ view }: Pick<Turn, 'view'>, counts: Counts): Load {
  const seen: Load = { cores: 0, memoryMib: 0 }
  for (const contract of view.those('hostContracts', takesRoom)) {
    if (!counts(contract)) continue
    seen.cores += contract.running * contract.cores
    seen.memoryMib += contract.running * contract.memoryMib
  }
  return seen
}

/** Open bids, tasks that have not ended, and idle slots of open contracts. */
export function committed(turn: Turn, counts: Counts = inQueue()): Committed {
  const { view, now } = turn
  let [cores, memoryMib, bids] = [0, 0, 0]
  for (const [, bid] of view.entries('openBids')) {
    if (bid.expiresEpochMs <= now) continue
    bids++
    if (!counts(bid)) continue
    cores += bid.slots * bid.cores
    memoryMib += bid.slots * bid.memoryMib
  }
  for (const contract of view.those('hostContracts', takesRoom)) {
    if (!counts(contract)) continue
    const places = placesTaken(contract, now)
    cores += places * contract.cores
    memoryMib += places * contract.memoryMib
  }
  return { cores, memoryMib, bids }
}

/** Every running task takes a place, even if earlier ones were so brief that they shared one. */
function placesTaken(contract: HostContract, now: number): number {
  const idle = contract.open && contract.reservedUntilEpochMs > now ? contract.kept : 0
  return Math.max(placesOf(contract), idle, contract.running)
}

/** Cores that are neither used nor promised; negative when tasks already wait. */
export function coresLeft(turn: Turn, queue?: string): number {
  return leftByOthers(turn, queue).cores - committed(turn, inQueue(queue)).cores
}

export function memoryLeft(turn: Turn, queue?: string): number {
  return leftByOthers(turn, queue).memoryMib - committed(turn, inQueue(queue)).memoryMib
}

/** What is free, or used only by our own tasks. */
export function leftByOthers(turn: Turn, queue?: string): Load {
  const capacity = capacityIn(turn, queue)
  if (!capacity) return { cores: 0, memoryMib: 0 }
  const ours = seenRunning(turn, inQueue(queue))
  return {
    cores: Math.min(capacity.coresTotal, capacity.coresFree + ours.cores),
    memoryMib: Math.min(capacity.memoryMibTotal, capacity.memoryMibFree + ours.memoryMib),
  }
}

/** What the site has in all, by its newest figures. */
export function holdingsOf(capacity: CapacityRecord): Holdings {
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
 * As with cores: free ones and those of our running tasks, less all that are promised or in use.
 */
export function gpusLeft(turn: Turn, queue?: string): number {
  const { view, now } = turn
  const more = capacityIn(turn, queue)?.more
  const counts = inQueue(queue)
  if (!more) return 0
  let [running, promised] = [0, 0]
  for (const [, bid] of view.entries('openBids')) {
    if (bid.expiresEpochMs > now && counts(bid)) promised += bid.slots * (bid.gpus ?? 0)
  }
  for (const contract of view.those('hostContracts', takesRoom)) {
    if (!counts(contract)) continue
    const { gpus = 0 } = contract
    running += contract.running * gpus
    promised += placesTaken(contract, now) * gpus
  }
  return Math.min(more.gpusTotal, more.gpusFree + running) - promised
}

/** By the config, by an operator, or because the scheduler refuses all work. */
export function isDraining(turn: Turn): boolean {
  return (
    turn.self.draining ||
    turn.view.get('drained', 'own') !== undefined ||
    whyNoWorkTaken(turn) !== undefined
  )
}

/** Bounds the scripts that one home has us keep: a short task may come with a long script. */
export function jobFits(turn: Turn, contract: HostContract, note: string): boolean {
  const { view } = turn
  if (contract.home === turn.self.site || view.get('hostJobs', contract.id)) return true
  let size = note.length
  for (const [id, known] of view.entries('hostJobs')) {
    if (view.get('hostContracts', id)?.home === contract.home) size += known.note.length
  }
  return size <= limits.hostJobCharactersPerHome
}
