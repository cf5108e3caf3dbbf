// Estimates when a task would start at this host, for bids. Uses the host's own records of running
// tasks and their walltimes, queued tasks and their order, and reservations. For a cluster with
// other jobs, see requests/estimates.ts.

import { compareBytes } from '../../base/ids.ts'
import { rangesSize, rangesValues } from '../../base/ranges.ts'
import type { Allocated } from '../../rules/market/allocation-unit.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import {
  profileOf,
  secondsUntilStart,
  tasksFitting,
  type HostQueue,
  type TaskNeed,
} from '../../rules/market/queue-wait.ts'
import type { HostContract, HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { capacityIn, inQueue, leftByOthers, type LoadFilter } from './capacity.ts'
import { usesCapacity } from './records.ts'
import { bookedOf, bookingsOf, isRental } from './rentals/bookings.ts'

type Running = HostQueue['running'][number]
type Waiting = HostQueue['waiting'][number]

/** Maximum number of tasks inspected individually. The rest are assumed to be queued. */
const inspectedMax = 2_000

export interface QueueScope {
  /** Assume that the cluster runs only the tasks of gridnode. */
  readonly ignoresOthers?: true
  /** The scheduler queue, if a row of the price list names one. */
  readonly queue?: string | undefined
  /** If set, consider only guest tasks, which share this many cores. */
  readonly guestCores?: number
  /** [UNIT-1] What the tasks of the call get, if it is more than they request. */
  readonly allocated?: Allocated | undefined
}

/** Returns the maximum number of seconds until a task of the call would start if accepted now. */
export function queueSeconds(turn: Turn, call: Announcement, scope: QueueScope = {}): number {
  const need = needOf({ cores: call.cores, memoryMib: call.memory_mib, allocated: scope.allocated })
  return secondsUntilStart(queueBefore(turn, call, scope), {
    ...need,
    walltimeSeconds: call.walltime_seconds,
  })
}

/**
 * [RENT-3] Returns how many tasks of the call can start now and end without reaching into a
 * booking, or undefined if there are no bookings.
 */
export function tasksBesideBookings(
  turn: Turn,
  call: Announcement,
  scope: QueueScope = {},
): number | undefined {
  if (!bookingsOf(turn).some(filterOf(turn, scope))) return undefined
  return tasksFittingNow(turn, call, scope)
}

/** [BID-12] Returns how many tasks of the call can start now without delaying anything. */
export function tasksFittingNow(turn: Turn, call: Announcement, scope: QueueScope): number {
  const need = needOf({ cores: call.cores, memoryMib: call.memory_mib, allocated: scope.allocated })
  const profile = profileOf(queueBefore(turn, call, scope))
  const jobs = tasksFitting(profile, need, { from: 0, until: call.walltime_seconds })
  return jobs * (scope.allocated?.tasks ?? 1)
}

function filterOf({ self }: Turn, { queue, guestCores }: QueueScope): LoadFilter {
  return guestCores === undefined ? inQueue(queue) : ({ home }) => home !== self.site
}

/** Returns everything that precedes a task of the call. */
function queueBefore(turn: Turn, call: Announcement, scope: QueueScope): HostQueue {
  const { queue, guestCores } = scope
  const { coresTotal = 0, memoryMibTotal = 0 } = capacityIn(turn, queue) ?? {}
  const left = scope.ignoresOthers
    ? { cores: coresTotal, memoryMib: memoryMibTotal }
    : leftByOthers(turn, queue)
  const total = { ...left, cores: guestCores ?? left.cores }
  // Local jobs have priority over queued guest jobs.
  const skipsGuests = call.home === turn.self.site
  return {
    ...hostQueue(turn, { total, filter: filterOf(turn, scope), skipsGuests }),
    coresTotal: guestCores ?? coresTotal,
  }
}

/**
 * Returns the tasks and bookings that share `total`. With `skipsGuests`, queued guest tasks are
 * omitted.
 */
export function hostQueue(
  turn: Turn,
  { total, filter, skipsGuests }: { total: TaskNeed; filter: LoadFilter; skipsGuests?: boolean },
): Required<HostQueue> {
  const running = reservedSlots(turn, filter)
  const waiting: Waiting[] = []
  let inspected = 0
  for (const tranche of openTranches(turn)) {
    const contract = turn.view.get('hostContracts', tranche.contract)
    if (!contract || !filter(contract) || isRental(contract)) continue
    inspected += rangesSize(tranche.tasks)
    const runs = inspected > inspectedMax ? [] : runningOf(turn, tranche, contract)
    running.push(...runs.filter((_, at) => at % (contract.allocated?.tasks ?? 1) === 0))
    const count = jobsOf(contract, tranche.open - runs.length)
    const { walltimeSeconds } = contract
    const isBefore = !skipsGuests || contract.home === turn.self.site
    if (count > 0 && isBefore) waiting.push({ ...needOf(contract), count, walltimeSeconds })
  }
  const free = { ...total }
  for (const used of running) {
    free.cores -= used.cores
    free.memoryMib -= used.memoryMib
  }
  const booked = bookingsOf(turn)
    .filter(filter)
    .map((one) => bookedOf(turn, one))
  return { free, running, waiting, booked, coresTotal: total.cores }
}

function hasOpenTasks({ open }: HostTranche): boolean {
  return open > 0
}

function openTranches({ view, self }: Turn): HostTranche[] {
  const open = view.where('hostTranches', hasOpenTasks)
  const guest = ({ home }: HostTranche): number => Number(home !== self.site)
  return open.sort(
    (a, b) => guest(a) - guest(b) || a.takenEpochMs - b.takenEpochMs || compareBytes(a.id, b.id),
  )
}

function runningOf({ view, now }: Turn, tranche: HostTranche, contract: HostContract): Running[] {
  const running: Running[] = []
  for (const task of rangesValues(tranche.tasks)) {
    const known = view.get('hostTasks', taskKey(tranche.id, task))
    if (known?.state !== 'running') continue
    const ranSeconds = Math.floor((now - known.seenEpochMs) / 1000)
    const secondsLeft = Math.max(1, contract.walltimeSeconds - ranSeconds)
    running.push({ ...needOf(contract), secondsLeft })
  }
  return running
}

/** Treats slots that are bid or reserved as if their tasks had started now. */
function reservedSlots({ view, now }: Turn, filter: LoadFilter): Running[] {
  const slots: Running[] = []
  const reserve = (count: number, need: TaskNeed, secondsLeft: number): void => {
    if (count <= 0) return
    const [cores, memoryMib] = [count * need.cores, count * need.memoryMib]
    slots.push({ cores, memoryMib, secondsLeft })
  }
  for (const [, bid] of view.entries('openBids')) {
    if (bid.expiresEpochMs <= now || !filter(bid) || isRental(bid)) continue
    reserve(jobsOf(bid, bid.slots), needOf(bid), bid.walltimeSeconds)
  }
  for (const contract of view.where('hostContracts', usesCapacity)) {
    const idle = contract.open && contract.reservedUntilEpochMs > now
    if (!idle || !filter(contract) || isRental(contract)) continue
    reserve(
      jobsOf(contract, contract.kept - contract.outstanding),
      needOf(contract),
      contract.walltimeSeconds,
    )
  }
  return slots
}

/** Returns the size of one scheduler job, which several tasks may share. */
function needOf({
  cores,
  memoryMib,
  allocated,
}: TaskNeed & Pick<QueueScope, 'allocated'>): TaskNeed {
  return { cores: allocated?.cores ?? cores, memoryMib: memoryMib * (allocated?.tasks ?? 1) }
}

function jobsOf({ allocated }: Pick<QueueScope, 'allocated'>, tasks: number): number {
  return Math.ceil(tasks / (allocated?.tasks ?? 1))
}
