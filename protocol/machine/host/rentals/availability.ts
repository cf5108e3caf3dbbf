// Determines how many machines of a rental this host can start at a time, and the next time at
// which it can start more or has another price [RENT-1] [RENT-2].

import { limits } from '../../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { divUp, formatDuration, minuteMs } from '../../../base/units.ts'
import { traitsOf } from '../../../rules/jobs/platform/scheduler-traits.ts'
import { calledTask, type Announcement } from '../../../rules/market/announce.ts'
import {
  checkCall,
  type BidCapacity,
  type CallRefusal,
  type HostState,
} from '../../../rules/market/bid.ts'
import { bookingMarginSeconds, type RentalRules } from '../../../rules/market/bookings.ts'
import { guestSpan, rentalBlocker } from '../../../rules/market/guests.ts'
import { priceEnds, type HostPriceRow } from '../../../rules/market/prices.ts'
import {
  profileOf,
  tasksFitting,
  type Profile,
  type TaskNeed,
} from '../../../rules/market/queue-wait.ts'
import type { Turn } from '../../model/turn.ts'
import { capacityIn, inQueue, type LoadFilter } from '../capacity.ts'
import { isDedicated, priceForTask, pricesNow } from '../prices.ts'
import { hostQueue } from '../queue.ts'
import { bookedOf, bookingsOf, intervalOf, originMs, type Booking } from './bookings.ts'
import { needsCalendar, reservableIn, whyNoCalendar, type Reservable } from './reservable.ts'

/** A resource over time, and how much of it one machine takes. */
interface Limit {
  readonly profile: Profile
  readonly need: TaskNeed
}

interface Search {
  readonly turn: Turn
  readonly call: Announcement
  readonly rules: RentalRules
  readonly bookings: readonly Booking[]
  /** By scheduler queue. */
  readonly limits: Map<string | undefined, readonly Limit[]>
  readonly reservable: Map<string | undefined, Reservable | undefined>
}

/** The earliest start that the host suggests leaves the user this long to choose it. */
const choiceMs = minuteMs
/** Bounds the search for `next_ms`. The home's next round continues where it ended. */
const candidatesMax = 200
/** Bookings last for days, so they must not fill the table of contracts. */
const bookingsMax = { all: 2_000, home: limits.bidsOpenPerHome } as const

/** Returns the machines to bid for a call with `start_ms`, or the first reason to refuse. */
export function considerRental(
  turn: Turn,
  call: Announcement,
  { startMs, row, state }: { startMs: number; row: HostPriceRow; state: HostState },
): Outcome<BidCapacity, CallRefusal> {
  const rules = turn.self.rentals
  if (!rules) return refuse({ reason: 'ability', detail: 'the site rents out no machines' })
  const search: Search = {
    turn,
    call,
    rules,
    bookings: bookingsOf(turn),
    limits: new Map(),
    reservable: new Map(),
  }
  const never = whyNever(search, state)
  if (never) return refuse(never)
  const quota = machinesInQuota(search)
  if (quota.machines === 0) return refuse({ reason: 'busy', detail: quota.detail })
  const unknown = needsCalendar(turn, row) && whyNoCalendar(turn, startMs)
  if (unknown) return refuse(unknown)
  const unsuitable = whyUnsuitable(search, { startMs, row })
  const free = unsuitable ? 0 : machinesFitting(search, { startMs, row })
  const slots = Math.min(free, quota.machines, state.tasksAffordable, state.tasksTaken ?? free)
  const nextMs = nextStart(search, { startMs, free: Math.min(free, quota.machines), quota })
  const next = nextMs === undefined ? {} : { nextMs }
  if (unsuitable) return refuse({ ...unsuitable, ...next })
  if (free === 0) {
    const detail = call.tasks === 1 ? 'no machine is free' : `0 of ${call.tasks} machines are free`
    return refuse({ reason: 'busy', detail, ...next })
  }
  if (slots === 0) return refuse({ reason: 'credit', detail: state.creditDetail, ...next })
  const limit = slots === quota.machines ? quota.detail : state.creditDetail
  const isLimited = slots < free && slots !== state.tasksTaken
  return ok({ slots, queueSlots: 0, queueSeconds: 0, ...next, ...(isLimited && { limit }) })
}

/** Returns the reason for a refusal that another start would not change. */
function whyNever({ turn, call, rules }: Search, state: HostState): CallRefusal | undefined {
  // The credit that a machine needs depends on the price at its start.
  const checked = checkCall(call, { ...state, tasksAffordable: 1 })
  if (!checked.ok) return checked.refusal
  const max = Math.min(rules.cores, guestCoresOf(turn, call) ?? Infinity)
  if (call.cores <= max) return undefined
  return {
    reason: 'cores',
    detail: `a machine has ${call.cores} cores, but the site rents out at most ${max}`,
  }
}

function guestCoresOf({ self }: Turn, { home }: Announcement): number | undefined {
  return home === self.site ? undefined : self.guests?.cores || undefined
}

interface Quota {
  readonly machines: number
  readonly detail: string
}

/** [RENT-12] Returns how many more such machines the home may book, and describes the limit. */
function machinesInQuota({ turn, call, rules, bookings }: Search): Quota {
  const { home } = call
  const own = bookings.filter((one) => one.home === home)
  if (own.length >= bookingsMax.home || bookings.length >= bookingsMax.all) {
    return { machines: 0, detail: `too many open bookings (${own.length} of ${home})` }
  }
  const max = rules.bookedCoreHoursMax
  if (max === 0 || home === turn.self.site) return { machines: call.tasks, detail: '' }
  const booked = own
    .filter(({ startEpochMs }) => startEpochMs > turn.now)
    .reduce((sum, one) => sum + one.machines * one.cores * one.walltimeSeconds, 0)
  const each = call.cores * call.walltime_seconds
  return {
    machines: Math.min(call.tasks, Math.max(0, Math.floor((max * 3_600 - booked) / each))),
    detail:
      `${home} may book at most ${max} core-hours ahead and has booked ` +
      `${divUp(booked, 3_600)}; each machine adds ${divUp(each, 3_600)}`,
  }
}

interface Start {
  readonly startMs: number
  /** The price row at that time. */
  readonly row: HostPriceRow
}

/** Returns why no machine can start then, however many cores are free. */
function whyUnsuitable(
  { turn, call, rules }: Search,
  { startMs, row }: Start,
): CallRefusal | undefined {
  const { self, now } = turn
  if (startMs < now + rules.soonestSeconds * 1_000) {
    const soonest = formatDuration(rules.soonestSeconds)
    return { reason: 'busy', detail: `a rental must be booked at least ${soonest} ahead` }
  }
  if (startMs > now + rules.aheadSeconds * 1_000) {
    const ahead = formatDuration(rules.aheadSeconds)
    return { reason: 'busy', detail: `a rental can be booked at most ${ahead} ahead` }
  }
  const closed =
    self.guests && call.home !== self.site
      ? rentalBlocker(self.guests, call.walltime_seconds, startMs)
      : undefined
  if (closed !== undefined) return { reason: 'walltime', detail: closed }
  return isDedicated(row) ? undefined : whyNoReservation(turn, call, row)
}

/** [RENT-7] Returns why the driver cannot reserve such a machine. */
function whyNoReservation(
  turn: Turn,
  call: Announcement,
  { queue }: HostPriceRow,
): CallRefusal | undefined {
  if (traitsOf(turn.self.scheduler).rentals !== 'reserved') {
    return { reason: 'ability', detail: 'the site has no queue for such a rental at that time' }
  }
  const capacity = capacityIn(turn, queue)
  const whole = capacity?.reservesWholeNodes
  if (!capacity || !whole || (whole === 'gpus' && !call.needs?.gpus)) return undefined
  const usual = (queue === undefined && capacity.node?.cores) || capacity.coresPerTaskMax
  const isWhole = (call.needs?.chunks ?? [call]).every(
    ({ cores }) => cores === usual || cores === capacity.coresPerTaskMax,
  )
  return isWhole ? undefined : { reason: 'cores', detail: `rents whole nodes of ${usual} cores` }
}

function machinesFitting(search: Search, { startMs, row }: Start): number {
  const { turn, call } = search
  const time = { startEpochMs: startMs, walltimeSeconds: call.walltime_seconds }
  const interval = intervalOf(turn, time)
  return Math.min(
    call.tasks,
    reservableOf(search, row)?.machinesAt(startMs) ?? Infinity,
    ...limitsOf(search, row.queue).map(({ profile, need }) =>
      tasksFitting(profile, need, interval),
    ),
  )
}

function reservableOf(
  { turn, call, reservable }: Search,
  row: HostPriceRow,
): Reservable | undefined {
  if (!needsCalendar(turn, row)) return undefined
  if (!reservable.has(row.queue)) reservable.set(row.queue, reservableIn(turn, call, row.queue))
  return reservable.get(row.queue)
}

/** [RENT-2] Returns everything else that limits the machines in a scheduler queue. */
function limitsOf(search: Search, queue: string | undefined): readonly Limit[] {
  const known = search.limits.get(queue)
  if (known) return known
  const { turn, call, rules } = search
  const need = { cores: call.cores, memoryMib: call.memory_mib }
  const gpus = call.needs?.gpus ?? 0
  const capacity = capacityIn(turn, queue)
  const total = { cores: capacity?.coresTotal ?? 0, memoryMib: capacity?.memoryMibTotal ?? 0 }
  const coresOnly = (cores: number): TaskNeed => ({ cores, memoryMib: Infinity })
  const withTasks = (of: TaskNeed, filter: LoadFilter): Limit => ({
    profile: profileOf(hostQueue(turn, { total: of, filter })),
    need,
  })
  const inThisQueue = search.bookings.filter(inQueue(queue))
  const found = [
    { profile: bookedProfile(turn, coresOnly(rules.cores), search.bookings), need },
    // The tasks at a batch scheduler are in its calendar, or yield to its dedicated queue.
    traitsOf(turn.self.scheduler).hasOtherUsers
      ? { profile: bookedProfile(turn, total, inThisQueue), need }
      : withTasks(total, inQueue(queue)),
  ]
  const guestCores = guestCoresOf(turn, call)
  if (guestCores !== undefined) {
    found.push(withTasks(coresOnly(guestCores), ({ home }) => home !== turn.self.site))
  }
  if (gpus > 0) {
    const asCores = inThisQueue.map((one) => ({ ...one, cores: one.gpus }))
    const profile = bookedProfile(turn, coresOnly(capacity?.more?.gpusTotal ?? 0), asCores)
    found.push({ profile, need: { ...need, cores: gpus } })
  }
  search.limits.set(queue, found)
  return found
}

function bookedProfile(turn: Turn, free: TaskNeed, bookings: readonly Booking[]): Profile {
  const booked = bookings.map((one) => bookedOf(turn, one))
  return profileOf({ free, running: [], waiting: [], booked, coresTotal: free.cores })
}

/**
 * [RENT-1] Returns the next whole minute at which more than `free` machines can start, or at least
 * one at another price. Returns undefined if there is none within `rentals.lead_time_max`.
 */
function nextStart(
  search: Search,
  { startMs, free, quota }: { startMs: number; free: number; quota: Quota },
): number | undefined {
  const { turn, call, rules } = search
  const startAt = (ms: number): Start => ({
    startMs: ms,
    row: priceForTask(turn, { ...calledTask(call), startEpochMs: ms }).row,
  })
  const soonestMs = turn.now + rules.soonestSeconds * 1_000
  const priceEndsMs = nextPrice(search, startMs)
  let atMs = startMs < soonestMs ? soonestMs + choiceMs : nextChange(search, startAt(startMs))
  for (let tried = 0; atMs <= turn.now + rules.aheadSeconds * 1_000; tried++) {
    const start = startAt(divUp(atMs, minuteMs) * minuteMs)
    if (tried === candidatesMax) return start.startMs
    const fitting = whyUnsuitable(search, start) ? 0 : machinesFitting(search, start)
    const machines = Math.min(fitting, quota.machines)
    if (machines > free || (machines > 0 && start.startMs >= priceEndsMs)) return start.startMs
    atMs = nextChange(search, start)
  }
  return undefined
}

/** Returns the first start after this one at which a limit, the hours or the price change. */
function nextChange(search: Search, { startMs, row }: Start): number {
  const { turn, call } = search
  const { guests, site, scheduler } = turn.self
  const firstMs = originMs(turn) + bookingMarginSeconds(scheduler) * 1_000
  const times = [
    nextPrice(search, startMs),
    reservableOf(search, row)?.nextRise(startMs) ?? Infinity,
  ]
  for (const { profile } of limitsOf(search, row.queue)) {
    const step = profile.find(({ at }) => firstMs + at * 1_000 > startMs)
    if (step) times.push(firstMs + step.at * 1_000)
  }
  if (guests && call.home !== site) {
    const { fromEpochMs, untilEpochMs } = guestSpan(guests, startMs)
    if (fromEpochMs > startMs) times.push(fromEpochMs)
    else if (untilEpochMs !== undefined) times.push(guestSpan(guests, untilEpochMs).fromEpochMs)
  }
  return Math.min(...times)
}

function nextPrice({ turn, call }: Search, afterMs: number): number {
  if (call.home === turn.self.site) return Infinity
  return priceEnds(pricesNow(turn), calledTask(call), afterMs) ?? Infinity
}
