// Determines the wait of a bid at a cluster with jobs that gridnode does not see, and caches the
// scheduler's estimates by size class [BID-16].

import { minuteMs } from '../../../base/units.ts'
import { traitsOf } from '../../../rules/jobs/platform/scheduler-traits.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import type { HostState } from '../../../rules/market/bid.ts'
import { unknownWaitSeconds } from '../../../rules/market/queue-wait.ts'
import type { CapacityRecord } from '../../model/capacity-records.ts'
import type { RequestShape, WaitEstimate } from '../../model/request-records.ts'
import type { Turn } from '../../model/turn.ts'
import { capacityIn, gpusLeft, leftByOthers } from '../capacity.ts'
import { queueSeconds, type QueueScope } from '../queue.ts'
import { usesCapacity } from '../records.ts'
import { sizeClassOf } from './shapes.ts'

/** After this time, the next call repeats the test. */
const freshMs = minuteMs
/** An estimate that could not be renewed still applies for this long. */
const retainedMs = 5 * minuteMs
/** A shorter wait may be a scheduling cycle, or the offset of the scheduler's clock. */
const immediateSecondsMax = 60

/** Returns the wait from the scheduler or, where they suffice, from the host's own records. */
export function waitFor(
  turn: Turn,
  call: Announcement,
  { shape, ...scope }: QueueScope & { readonly shape: RequestShape | undefined },
): Pick<HostState, 'secondsUntilStart' | 'mustWait'> {
  const withoutOthers = (): number => queueSeconds(turn, call, { ...scope, ignoresOthers: true })
  const estimate = shape && hasOtherJobs(turn, shape) && estimateOf(turn, shape, retainedMs)
  if (
    estimate &&
    estimate.waitSeconds !== undefined &&
    estimate.waitSeconds > immediateSecondsMax
  ) {
    const left = estimate.waitSeconds - Math.floor((turn.now - estimate.epochMs) / 1_000)
    // The scheduler does not know the tasks that are still being staged.
    if (left > 0) return { secondsUntilStart: Math.max(left, withoutOthers()), mustWait: true }
  }
  // The records have no end times for GPUs.
  const gpus = call.needs?.gpus ?? 0
  if (gpus > 0 && gpus > gpusLeft(turn, scope.queue))
    return { secondsUntilStart: unknownWaitSeconds }
  const own = queueSeconds(turn, call, scope)
  if (!traitsOf(turn.self.scheduler).hasOtherUsers) {
    // What appears as other load is only the lag between two observations.
    return { secondsUntilStart: own < unknownWaitSeconds ? own : Math.max(1, withoutOthers()) }
  }
  const isContested = own > 0 && capacityIn(turn)?.hasOthersQueued
  return { secondsUntilStart: isContested ? unknownWaitSeconds : own }
}

/** The scheduler's counts can be compared with the host's own only while they are current. */
export function storeCapacity({ view }: Turn, capacity: CapacityRecord): void {
  let [open, running] = [0, 0]
  for (const contract of view.where('hostContracts', usesCapacity)) {
    open += contract.outstanding
    running += contract.running
  }
  const hasOthersQueued = capacity.tasksQueued > Math.max(0, open - running)
  view.put('capacity', 'own', { ...capacity, ...(hasOthersQueued && { hasOthersQueued }) })
}

export function needsEstimate(turn: Turn, shape: RequestShape): boolean {
  return hasOtherJobs(turn, shape) && !estimateOf(turn, shape, freshMs)
}

export function fitsIdleCores(turn: Turn, { cores, queue }: RequestShape): boolean {
  return cores <= (capacityIn(turn, queue)?.coresFree ?? 0)
}

function hasOtherJobs(turn: Turn, { queue }: RequestShape): boolean {
  const { coresTotal = 0, hasOthersQueued = false } = capacityIn(turn, queue) ?? {}
  return hasOthersQueued || leftByOthers(turn, queue).cores < coresTotal
}

function estimateOf(turn: Turn, shape: RequestShape, ageMsMax: number): WaitEstimate | undefined {
  const known = turn.view.get('requestTests', sizeClassOf(shape))?.estimate
  if (known?.hadIdleCores !== fitsIdleCores(turn, shape)) return undefined
  return known.epochMs <= turn.now && turn.now < known.epochMs + ageMsMax ? known : undefined
}
