// Determines how many machines of a call the batch scheduler would reserve at each start [RENT-16]:
// by its calendar, corrected for the bookings and refusals since that was read.

import { divUp, minuteMs } from '../../../base/units.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import type { CallRefusal } from '../../../rules/market/bid.ts'
import { batchMarginSeconds } from '../../../rules/market/bookings.ts'
import {
  fitChanges,
  isLargeEnough,
  type CalendarNode,
  type FitChange,
  type NodeNeed,
  type NodeUse,
} from '../../../rules/market/calendar.ts'
import type { HostPriceRow } from '../../../rules/market/prices.ts'
import type { RefusedBooking } from '../../model/calendar-records.ts'
import type { Turn } from '../../model/turn.ts'
import { capacityIn, inQueue } from '../capacity.ts'
import { isDedicated } from '../prices.ts'
import { bookingsOf } from './bookings.ts'
import { calendarOf, retainedMs } from './calendar-reads.ts'

export interface Reservable {
  machinesAt(startMs: number): number
  /** Returns the next start with more machines than just before it, or Infinity. */
  nextRise(afterMs: number): number
}

const marginMs = batchMarginSeconds * 1_000
/** After a refusal, the same machines are offered this much later. */
const postponedMs = 60 * minuteMs

export function needsCalendar(turn: Turn, row: HostPriceRow): boolean {
  return (
    turn.self.rentals !== undefined && capacityIn(turn)?.hasCalendar === true && !isDedicated(row)
  )
}

/** A refusal with `nextMs` tells the home to call again. */
export function whyNoCalendar(turn: Turn, startMs: number): CallRefusal | undefined {
  const { known, lastReadFailed } = calendarOf(turn)
  if (known) return undefined
  const reason = 'scheduler_unknown'
  if (lastReadFailed) {
    return {
      reason,
      detail: "cannot list the scheduler's jobs and reservations; the site's log has the error",
    }
  }
  const detail = 'the scheduler has not listed its jobs and reservations yet; try again'
  return { reason, detail, nextMs: divUp(startMs + 1, minuteMs) * minuteMs }
}

/** Returns undefined if the queue's calendar has not been read. */
export function reservableIn(
  turn: Turn,
  call: Announcement,
  queue: string | undefined,
): Reservable | undefined {
  const { known, refused } = calendarOf(turn)
  const nodes = known?.queues.find((one) => one.queue === queue)?.nodes
  if (!known || !nodes) return undefined
  // The reservation of a machine is deleted before its end is reported.
  const tranches = new Set(
    nodes
      .flatMap(({ uses }) => uses.filter(({ tranche }) => tranche !== undefined))
      .map(({ tranche }) => tranche!)
      .filter((id) => (turn.view.get('hostTranches', id)?.open ?? 0) > 0),
  )
  const nodesEach = call.needs?.chunks?.reduce((sum, chunk) => sum + chunk.nodes, 0) ?? 1
  const need = needOf(turn, call, { queue, nodes })
  const untilEpochMs =
    known.epochMs + retainedMs + turn.self.rentals!.aheadSeconds * 1_000 + need.durationMs
  const changes = [
    ...listedChanges(nodes, need, { tranches, untilEpochMs }),
    ...unlistedBookings(turn, need, { queue, tranches }),
  ].sort((a, b) => a.epochMs - b.epochMs)
  let count = 0
  const steps = changes.map(({ epochMs, by }) => ({
    startMs: epochMs + marginMs,
    machines: Math.floor((count += by) / nodesEach),
    isRise: by > 0,
  }))
  const same = refused.filter((one) => isSameRequest(one, call))
  return {
    machinesAt(startMs) {
      // A reservation does not begin in the past.
      const atMs = Math.max(startMs, turn.now + marginMs)
      const limits = same
        .filter((one) => one.startEpochMs <= startMs && startMs < one.startEpochMs + postponedMs)
        .map(({ machines }) => machines - 1)
      const free = steps[firstAfter(steps, atMs) - 1]?.machines ?? 0
      return Math.max(0, Math.min(free, ...limits))
    },
    nextRise(afterMs) {
      let at = firstAfter(steps, afterMs)
      while (steps[at]?.isRise === false) at++
      const ends = same.map((one) => one.startEpochMs + postponedMs).filter((ms) => ms > afterMs)
      return Math.min(steps[at]?.startMs ?? Infinity, ...ends)
    },
  }
}

/** The rounds of a search repeat one request, which is expensive with thousands of jobs. */
const lastChanges = new WeakMap<object, { readonly key: string; readonly changes: FitChange[] }>()

/** Of the site's own reservations, only those of `tranches` count. */
function listedChanges(
  nodes: readonly CalendarNode[],
  need: NodeNeed,
  {
    tranches,
    untilEpochMs,
  }: { readonly tranches: ReadonlySet<string>; readonly untilEpochMs: number },
): readonly FitChange[] {
  const key = JSON.stringify([need, untilEpochMs, ...tranches])
  const last = lastChanges.get(nodes)
  if (last?.key === key) return last.changes
  const counts = ({ tranche, fromEpochMs }: NodeUse): boolean =>
    fromEpochMs < untilEpochMs && (tranche === undefined || tranches.has(tranche))
  const changes = nodes
    .flatMap((node) => fitChanges({ ...node, uses: node.uses.filter(counts) }, need))
    .sort((a, b) => a.epochMs - b.epochMs)
  lastChanges.set(nodes, { key, changes })
  return changes
}

function firstAfter(steps: readonly { readonly startMs: number }[], epochMs: number): number {
  let [low, high] = [0, steps.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (steps[middle]!.startMs > epochMs) high = middle
    else low = middle + 1
  }
  return low
}

interface Queue {
  readonly queue: string | undefined
  readonly nodes: readonly CalendarNode[]
}

/** Like the driver, this applies the largest chunk to all nodes of a machine. */
function needOf(turn: Turn, call: Announcement, { queue, nodes }: Queue): NodeNeed {
  const chunks = call.needs?.chunks ?? [{ ...call, gpus: call.needs?.gpus ?? 0 }]
  const size = {
    cores: Math.max(...chunks.map(({ cores }) => cores)),
    memoryMib: Math.max(...chunks.map(({ memory_mib }) => memory_mib)),
    gpus: Math.max(...chunks.map(({ gpus }) => gpus)),
    walltimeSeconds: call.walltime_seconds,
    durationMs: call.walltime_seconds * 1_000 + 2 * marginMs,
  }
  const whole = capacityIn(turn, queue)?.reservesWholeNodes
  const fillsNode = nodes.some((node) => node.cores === size.cores && isLargeEnough(node, size))
  const isWhole = whole === 'always' || (whole === 'gpus' && (size.gpus > 0 || fillsNode))
  return { ...size, sharing: isWhole ? 'whole' : call.needs?.chunks ? 'once' : 'any' }
}

/** The nodes of these machines are unknown, so each is assumed to displace as many as it can. */
function unlistedBookings(
  turn: Turn,
  need: NodeNeed,
  {
    queue,
    tranches,
  }: { readonly queue: string | undefined; readonly tranches: ReadonlySet<string> },
): FitChange[] {
  const listed = Map.groupBy(tranches, (id) => turn.view.get('hostTranches', id)?.contract)
  return bookingsOf(turn)
    .filter(inQueue(queue))
    .flatMap(({ contract, machines, cores, startEpochMs, walltimeSeconds }) => {
      const by = (machines - (listed.get(contract)?.length ?? 0)) * divUp(cores, need.cores)
      if (by <= 0) return []
      return [
        { epochMs: startEpochMs - marginMs - need.durationMs + 1, by: -by },
        { epochMs: startEpochMs + walltimeSeconds * 1_000 + marginMs, by },
      ]
    })
}

function isSameRequest(refused: RefusedBooking, call: Announcement): boolean {
  return (
    refused.home === call.home &&
    refused.cores === call.cores &&
    refused.memoryMib === call.memory_mib &&
    refused.gpus === (call.needs?.gpus ?? 0) &&
    refused.walltimeSeconds === call.walltime_seconds
  )
}
