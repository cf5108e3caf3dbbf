// The host's side of rentals, between two state machines: bookings, `next_ms`, prices, limits,
// leases and late starts.

import { guestsResponse } from '../../../../node/views/site/guests-view.ts'
import { pricesResponse } from '../../../../node/views/site/prices-view.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { bookingsOf } from '../../../../protocol/machine/host/rentals/bookings.ts'
import type { ObservedTask } from '../../../../protocol/machine/model/events.ts'
import type { Self } from '../../../../protocol/machine/model/tables.ts'
import { parseHours } from '../../../../protocol/rules/jobs/hours.ts'
import type { Announcement } from '../../../../protocol/rules/market/announce.ts'
import type { BidResponse } from '../../../../protocol/rules/market/bid.ts'
import type { NodeUse } from '../../../../protocol/rules/market/calendar.ts'
import { offerForRentals } from '../../../../protocol/rules/market/offer.ts'
import type { HostPriceRow } from '../../../../protocol/rules/market/prices.ts'
import { assert, suite } from '../../../harness.ts'
import { alterOf } from '../../../sim/actors/rentals.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  selfOf,
  submitJob,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { ask, bidFor, openResponseTo } from './calls.ts'

const t = suite('machine rentals at the host')
const plain = selfOf({} as never, '' as never)
const rentals = { cores: 6, soonestSeconds: 60, aheadSeconds: 86_400, bookedCoreHoursMax: 0 }
/** It is 15:06:40 UTC on this day. */
const at = (hour: number, minute = 0): number => Date.UTC(2025, 5, 15, hour, minute)
const cutOff = (): boolean => true

type Pair = readonly [home: Site, host: Site]

/** The host has 8 cores and rents out 6. */
function two(change: Partial<Self> = {}): [World, Pair, Site] {
  const credit = { ...plain.credit, defaultLimit: microcredits(10n ** 12n) }
  const own = { credit, rentals, scheduler: 'embedded', keepResultsSeconds: 60, ...change }
  const [world, home, host] = federation(2, [{}, own])
  return [world, [home!, host!], host!]
}

function machines(tasks: number, start_ms: number, hours = 1): Partial<Announcement> {
  return { tasks, cores: 2, start_ms, walltime_seconds: hours * 3_600 }
}

/** Returns a summary such as `2, next 19:00` or `busy: …`. */
function summary(response: BidResponse | undefined): string {
  if (!response) return assert.fail('no response')
  const { next_ms: next } = response
  const more = next === undefined ? '' : `, next ${new Date(next).toISOString().slice(11, 16)}`
  if (response.kind === 'refusal') return `${response.reason}: ${response.detail}${more}`
  return `${response.slots}${response.queue_slots > 0 ? `+${response.queue_slots}` : ''}${more}`
}

function row(name: string, core_hour: bigint, change: Partial<HostPriceRow>): HostPriceRow {
  const free = microcredits(0n)
  const rates = { task: free, core_hour: microcredits(core_hour), gib_hour: free, gpu_hour: free }
  return { name, ...rates, factor_permille_max: 2_000, ...change }
}

function booked(host: Site): number {
  const bookings = bookingsOf({ view: view(host) })
  return bookings.reduce((sum, one) => sum + one.machines * one.cores, 0)
}

/** Reserves one machine of 6 cores for 10 minutes, and stages it. */
function book(world: World, [home, host]: Pair, start_ms: number) {
  const job = jobWith({ cores: 6, walltime_seconds: 600, rerun: 0 })
  const rental = { start_ms, machines: [{ site: host.name, count: 1 }] }
  const alter = alterOf(home as never, job, { rental })
  dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job, alter })
  carry(world)
  const { id } = hostTranches(host)[0]!
  dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  carry(world)
  return {
    id,
    job: job.id,
    accept: () => dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' }),
    observe: (status: ObservedTask['status']) =>
      dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task: 0, status }] }),
    isCancelled: () => host.effects.some(({ kind }) => kind === 'cancelTranche'),
  }
}

t('bids never exceed rentals.cores, and state when more machines become available', () => {
  const [world, pair, host] = two()
  const bid = (call: Partial<Announcement>): string => summary(bidFor(world, pair, call))
  assert.equal(summary(openResponseTo(world, pair, machines(2, at(18)))), '2')
  assert.equal(bid(machines(3, at(17, 30))), '1, next 19:00')
  assert.equal(bid(machines(3, at(17))), '3')
  assert.equal(summary(openResponseTo(world, pair, machines(1, at(18, 30)))), '1')
  assert.equal(bid(machines(3, at(18))), 'busy: 0 of 3 machines are free, next 19:00')
  assert.equal(bid(machines(3, at(19))), '2, next 19:30')
  assert.equal(
    bid(machines(1, world.nowMs)),
    'busy: a rental must be booked at least 1m ahead, next 15:09',
  )
  assert.equal(bid(machines(1, at(48))), 'busy: a rental can be booked at most 1d ahead')
  assert.equal(
    bid({ ...machines(1, at(20)), cores: 7 }),
    'cores: a machine has 7 cores, but the site rents out at most 6',
  )
  pass(world, 31_000)
  assert.equal(booked(host), 0)
})

t(
  'jobs may use cores booked for a rental until it starts, and rental bids exclude cores that jobs need',
  () => {
    const [world, pair, host] = two()
    const bid = (call: Partial<Announcement>): string => summary(bidFor(world, pair, call))
    openResponseTo(world, pair, machines(3, at(16)))
    assert.equal(view(host).get('offers', host.name)!.offer.cores_free, 8)
    assert.equal(bid({ tasks: 8, walltime_seconds: 3_000 }), '8')
    assert.equal(bid({ tasks: 8, walltime_seconds: 3_600 }), '2+4')
    const wide = bidFor(world, pair, { cores: 4, walltime_seconds: 3_600 })
    assert.equal(wide.kind === 'bid' && world.nowMs + wide.queue_seconds * 1_000, at(17))

    const [busy, busyPair] = two()
    openResponseTo(busy, busyPair, { tasks: 5, walltime_seconds: 7_200 })
    assert.equal(summary(bidFor(busy, busyPair, machines(3, at(16)))), '1, next 17:07')
  },
)

t(
  'without a calendar, rental bids ignore batch jobs, leave a gap between rentals, and may require whole nodes',
  () => {
    const [world, pair, host] = two({ scheduler: 'slurm' })
    const bid = (call: Partial<Announcement>): string => summary(bidFor(world, pair, call))
    openResponseTo(world, pair, { tasks: 8, walltime_seconds: 7_200 })
    assert.equal(summary(openResponseTo(world, pair, machines(3, at(16)))), '3')
    assert.equal(bid(machines(1, at(17))), 'busy: no machine is free, next 17:10')
    const nodes = capacity({ coresPerTaskMax: 4, reservesWholeNodes: 'always' })
    dispatch(world, host, { kind: 'capacityObserved', capacity: nodes })
    assert.equal(bid(machines(1, at(20))), 'cores: rents whole nodes of 4 cores')
    assert.equal(bid({ ...machines(2, at(20)), cores: 4 }), '1')
  },
)

t(
  '[RENT-4] a rental must fit within guest hours, and gets a time-of-day price only within its hours',
  () => {
    const rows = [
      row('evening', 1n, { for: 'rentals', hours: ['18:00-20:00'] }),
      row('rent', 2n, { for: 'rentals' }),
    ]
    const guests = { hours: assert.accepted(parseHours('17:00-23:00')), offsetMinutes: 0, cores: 4 }
    const [world, pair, host] = two({ prices: { offset_minutes: 0, rows }, guests })
    const bid = (call: Partial<Announcement>): string => summary(bidFor(world, pair, call))
    assert.equal(
      [at(17, 30), at(18), at(19), at(19, 1)].map((start) =>
        ask(world, pair, machines(1, start), 0),
      ),
      ['2', '1', '1', '2'],
    )
    assert.equal(bid(machines(3, at(17))), '2, next 18:00')
    assert.equal(bid(machines(1, at(18))), '1, next 19:01')
    assert.match(bid(machines(1, at(16))), /^walltime: guest hours start at sun 17:00.*next 17:00$/)
    assert.match(bid(machines(1, at(22, 1))), /^walltime: guest hours end at sun 23:00/)

    // The current hours must not exclude the site.
    const { offer } = view(pair[0]).get('offers', host.name)!
    assert.equal([offer.cores_per_task_max, offerForRentals(offer).cores_per_task_max], [0, 8])
    const listed = pricesResponse(pair[0].tables, pair[0].name, host.name, world.nowMs)!
    assert.equal(
      [listed.now.row, listed.rows[0]!.for, listed.rentals?.cores],
      ['default', 'rentals', 6],
    )
  },
)

t('a home may book only booked_max core-hours ahead', () => {
  const [world, pair] = two({ rentals: { ...rentals, bookedCoreHoursMax: 5 } })
  const limit = (has: number): string =>
    `${pair[0].name} may book at most 5 core-hours ahead and has booked ${has}; each machine adds 2`
  const first = openResponseTo(world, pair, machines(3, at(18)))
  assert.equal(first?.kind === 'bid' && [first.slots, first.limit], [2, limit(0)])
  assert.equal(summary(bidFor(world, pair, machines(1, at(22)))), `busy: ${limit(4)}`)
})

t(
  'a confirmed rental stays booked while the home is unreachable, but is cancelled if not started on time',
  () => {
    const [world, pair, host] = two()
    const { job, accept, observe, isCancelled } = book(world, pair, at(15, 10))
    const isConfirmed = () => view(pair[0]).get('jobs', job)!.rental!.confirmed
    assert.equal(isConfirmed(), false)
    accept()
    carry(world)
    assert.equal(isConfirmed(), true)
    assert.equal(guestsResponse(host.tables, host.name, 1).guests[0]!.rental, {
      startEpochMs: at(15, 10),
      endEpochMs: at(15, 20),
      cores: 6,
    })
    pass(world, at(15, 12) - 1_000 - world.nowMs, cutOff)
    assert.equal([isCancelled(), booked(host)], [false, 6])
    pass(world, 1_000, cutOff)
    assert.equal(isCancelled(), true)
    const times = { startedEpochMs: world.nowMs, endedEpochMs: world.nowMs }
    observe({ kind: 'ended', how: 'cancelled', exitCode: -1, ...times })
    const [[, task] = []] = view(host).entries('hostTasks')
    assert.equal([task?.how, task?.core_s, booked(host)], ['stopped', 0, 0])
  },
)

t('a rented machine that started while the daemon was down is not cancelled', () => {
  const [world, pair, host] = two()
  const { accept, observe, isCancelled } = book(world, pair, at(15, 10))
  accept()
  carry(world)
  host.tables.delete('capacity')
  world.nowMs = at(15, 15)
  pass(world, 1_000, cutOff)
  observe({ kind: 'running', startedEpochMs: at(15, 10) })
  dispatch(world, host, { kind: 'capacityObserved', capacity: capacity({ coresFree: 2 }) })
  pass(world, 10_000, cutOff)
  assert.equal(isCancelled(), false)
  assert.equal(view(host).get('offers', host.name)!.offer.cores_free, 2)
})

t('[FAILOVER-10] a confirmed rental survives a forced failover', () => {
  const [world, pair, host] = two()
  const { job, accept, isCancelled } = book(world, pair, at(15, 10))
  accept()
  carry(world)
  dispatch(world, host, { kind: 'started', addresses: [], isForcedTakeover: true })
  pass(world, 120_000)
  const { rental } = view(pair[0]).get('jobs', job)!
  assert.equal([rental!.confirmed, isCancelled(), booked(host)], [true, false, 6])
  assert.equal(hostTranches(host)[0]!.phase, 'running')
})

t('an unconfirmed rental is stopped when its lease ends', () => {
  const [world, pair] = two()
  const { accept, isCancelled } = book(world, pair, at(18))
  accept()
  pass(world, 59_000, cutOff)
  assert.equal(isCancelled(), false)
  pass(world, 2_000, cutOff)
  assert.equal(isCancelled(), true)
})

t(
  "if the scheduler refuses a rental's reservation, its cores are freed and no site failure is recorded",
  () => {
    const [world, pair, host] = two()
    const { id } = book(world, pair, at(18))
    const detail = 'Requested nodes are busy'
    dispatch(world, host, { kind: 'trancheSubmitRefused', tranche: id, refusal: 'refused', detail })
    assert.equal([view(host).get('submitRefusals', 'own'), booked(host)], [undefined, 0])
  },
)

t('a job that overlaps a rental is not submitted until the scheduler has the reservation', () => {
  const [world, pair, host] = two()
  const rental = book(world, pair, at(15, 30))
  const change = { cores: 4, walltime_seconds: 3_600, sites: [host.name], nonce: '11'.repeat(16) }
  submitJob(world, pair[0], jobWith({ ...change, start_within_seconds: 86_400 }))
  const { id } = hostTranches(host).find((one) => one.id !== rental.id)!
  const phaseWhenStaged = () => {
    dispatch(world, host, { kind: 'trancheStaged', tranche: id })
    return view(host).get('hostTranches', id)!.phase
  }
  assert.equal(phaseWhenStaged(), 'staging')
  rental.accept()
  host.effects.length = 0
  pass(world, 2_000)
  assert.equal(host.effects.filter(({ kind }) => kind === 'stageTranche').length, 1)
  assert.equal(phaseWhenStaged(), 'submitting')
})

function withCalendar() {
  const [world, pair, host] = two({ scheduler: 'slurm', rentals: { ...rentals, cores: 100 } })
  dispatch(world, host, {
    kind: 'capacityObserved',
    capacity: capacity({ coresTotal: 16, hasCalendar: true }),
  })
  return {
    world,
    pair,
    host,
    bid: (call: Partial<Announcement>): string => summary(bidFor(world, pair, call)),
    reads: (): number => host.effects.filter(({ kind }) => kind === 'readCalendar').length,
    /** Each argument is a node of 8 cores. */
    read(...uses: NodeUse[][]): void {
      const nodes = uses.map((one) => ({ cores: 8, walltimeSecondsMax: 86_400, uses: one }))
      dispatch(world, host, { kind: 'calendarRead', queues: [{ nodes }] })
    },
  }
}

const running = (cores: number, untilEpochMs: number): NodeUse => ({
  cores,
  fromEpochMs: 0,
  untilEpochMs,
})

t('[RENT-16] machines fit on single nodes, after running jobs and between reservations', () => {
  const { world, pair, bid, read } = withCalendar()
  read(
    [running(7, at(17)), { cores: 8, fromEpochMs: at(19), untilEpochMs: at(22) }],
    [running(7, at(20))],
  )
  assert.equal(bid(machines(1, at(16))), 'busy: no machine is free, next 17:05')
  assert.equal(bid(machines(1, at(16), 2)), 'busy: no machine is free, next 20:05')
  assert.equal(bid(machines(8, at(17, 55))), '4, next 22:05')
  assert.equal(bid(machines(1, at(17, 56))), 'busy: no machine is free, next 20:05')
  openResponseTo(world, pair, machines(3, at(17, 5)))
  assert.equal(bid(machines(2, at(17, 5))), '1, next 20:05')
})

t('[RENT-16] only calls for rentals read the calendar, and they share one read', () => {
  const { world, pair, host, bid, read, reads } = withCalendar()
  assert.equal([bid({}), reads()], ['1', 0])
  for (const hour of [16, 18])
    assert.equal(openResponseTo(world, pair, machines(1, at(hour))), undefined)
  read([])
  assert.equal(host.out.splice(0).filter(({ message }) => message.kind === 'answer').length, 2)
  assert.equal([bid(machines(1, at(20))), reads()], ['1', 1])
  pass(world, 60_000)
  assert.equal([reads(), booked(host)], [1, 0])
  // A slow read leaves the call to the previous calendar.
  openResponseTo(world, pair, machines(1, at(20)))
  pass(world, 400, cutOff)
  assert.equal([reads(), booked(host)], [2, 2])
})

t('[RENT-16] a host that cannot read the calendar offers no start', () => {
  const { world, host, bid } = withCalendar()
  dispatch(world, host, { kind: 'calendarRead' })
  assert.match(bid(machines(1, at(16))), /^scheduler_unknown: cannot list .* error$/)
})

t('[RENT-16] a booking counts once, whether or not the calendar has it yet', () => {
  const { world, pair, bid, read, host } = withCalendar()
  read([])
  const { id, accept, observe } = book(world, pair, at(18))
  host.out.length = 0
  assert.equal(bid(machines(4, at(18))), '1, next 18:20')
  accept()
  read([{ cores: 6, fromEpochMs: at(17, 55), untilEpochMs: at(18, 15), tranche: id }])
  assert.equal(bid(machines(4, at(18))), '1, next 18:20')
  observe({
    kind: 'ended',
    how: 'cancelled',
    exitCode: -1,
    startedEpochMs: world.nowMs,
    endedEpochMs: world.nowMs,
  })
  assert.equal(bid(machines(4, at(18))), '4')
})

t('[RENT-16] a refused start is reported as taken, and is not offered again', () => {
  const { world, pair, host, bid, read } = withCalendar()
  read([])
  const { id, job } = book(world, pair, at(18))
  dispatch(world, host, {
    kind: 'trancheSubmitRefused',
    tranche: id,
    refusal: 'full',
    detail: 'no licenses',
  })
  carry(world)
  pass(world, 1_000)
  assert.equal(view(pair[0]).get('jobs', job)!.rental!.failure, {
    reason: 'taken',
    detail: `${host.name} could not reserve: no licenses`,
  })
  read([])
  const { memory_mib } = jobWith({}).document
  assert.equal(
    bid({ start_ms: at(18), cores: 6, memory_mib, walltime_seconds: 600 }),
    'busy: no machine is free, next 19:00',
  )
  assert.equal(bid(machines(1, at(18))), '1')
})
