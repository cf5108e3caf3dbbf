// Counts the resources of interruptible tasks as free for the site's own jobs [SPARE-4]. Otherwise
// local jobs would pay for capacity elsewhere while their site sells its own at a discount.

import { coresFor } from '../../rules/market/allocation-unit.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { HostState } from '../../rules/market/bid.ts'
import type { HostContract } from '../model/host-records.ts'
import type { Turn } from '../model/turn.ts'
import { committed } from './capacity.ts'

type Load = Readonly<Record<'cores' | 'memoryMib', number>>

export function offersInterruptible({ self }: Pick<Turn, 'self'>): boolean {
  return self.prices?.rows.some((row) => row.for === 'interruptible') === true
}

/** Returns the state that applies to a call, which differs only for the site's own jobs. */
export function stateWithPreemption(turn: Turn, call: Announcement, state: HostState): HostState {
  if (call.home !== turn.self.site || !offersInterruptible(turn)) return state
  const [shared, named] = [inDefaultQueue(turn), runningInNamedQueues(turn)]
  return {
    ...state,
    coresFree: Math.min(state.coresTotal, state.coresFree + named.cores),
    memoryMibFree: Math.min(state.memoryMibTotal, state.memoryMibFree + named.memoryMib),
    coresReserved: state.coresReserved - shared.cores,
    memoryMibReserved: state.memoryMibReserved - shared.memoryMib,
  }
}

/** Returns the cores that a local job can obtain by preemption. */
export function preemptibleCores(turn: Turn): number {
  if (!offersInterruptible(turn)) return 0
  return inDefaultQueue(turn).cores + runningInNamedQueues(turn).cores
}

function inDefaultQueue(turn: Turn): Load {
  return committed(turn, (one) => one.noticeSeconds !== undefined && one.queue === undefined)
}

/** In the default queue's capacity, these tasks appear as the load of other users. */
function runningInNamedQueues({ view }: Turn): Load {
  let [cores, memoryMib] = [0, 0]
  for (const contract of view.where('hostContracts', runsInNamedQueue)) {
    cores += coresFor(contract, contract.running)
    memoryMib += contract.running * contract.memoryMib
  }
  return { cores, memoryMib }
}

function runsInNamedQueue({ noticeSeconds, queue, running }: HostContract): boolean {
  return noticeSeconds !== undefined && queue !== undefined && running > 0
}
