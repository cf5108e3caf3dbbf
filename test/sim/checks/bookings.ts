// Checks what a host has promised, from its records and from its scheduler: the cores and
// core-hours of rentals, and the price of interruptible capacity. Also checks that a home releases
// all machines of a rental together.

import { draft, type View } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Machine } from '../site/machine.ts'
import { peakOf, type Claim } from '../site/reservations.ts'
import { requireThat } from './oracle.ts'

interface Booking extends Claim {
  readonly home: string
}

/** Runs after every commit. */
export function checkBookings(machine: Machine): void {
  const { process, profile, world } = machine
  if (!process || world.profile.interruptiblePermille === undefined) return
  const view = draft<CoreTables>(process.loop.tables)
  checkSparePrice(machine, view)
  checkAllStopped(machine, view)
  const { site } = machine.identity
  // Cancellations are free, so timers that outlast them by days would accumulate without bound.
  for (const [name] of view.entries('timers')) {
    const isStale = name.startsWith('peers/') && !view.get('hostContracts', name.slice(6))
    requireThat(!isStale, 'law 5', () => `${site} keeps the timer ${name} of a deleted contract`)
  }
  const { cores = 0, bookedCoreHoursMax = 0 } = profile.rentals ?? {}
  // A booking that has expired by this clock may return when the clock is set back.
  if (machine.skewMs !== profile.skewMs) return
  const nowMs = world.time.now() + machine.skewMs
  const bookings = bookingsOf(view, nowMs)
  const peak = peakOf(bookings, 'cores', { fromMs: nowMs, untilMs: Infinity })
  requireThat(peak <= cores, 'RENT-2', () => `${site} has promised ${peak} of ${cores} cores`)
  for (const home of new Set(bookings.map((one) => one.home))) {
    if (home === site || bookedCoreHoursMax === 0) continue
    const coreMs = bookings
      .filter((one) => one.home === home && one.fromMs > nowMs)
      .reduce((sum, one) => sum + one.cores * (one.untilMs - one.fromMs), 0)
    requireThat(
      coreMs <= bookedCoreHoursMax * 3_600_000,
      'RENT-12',
      () => `${home} has booked ${coreMs / 1_000} core-seconds at ${site}`,
    )
  }
}

/** Returns the machines of valid bids, and the machines that have not ended. */
function bookingsOf(view: View<CoreTables>, nowMs: number): Booking[] {
  const bids = [...view.entries('openBids')]
    .filter(([, bid]) => bid.expiresEpochMs > nowMs)
    .map(([, bid]) => ({ ...bid, machines: bid.bid.slots }))
  const tranches = [...view.entries('hostTranches')]
    .filter(([, { phase }]) => phase !== 'settled')
    .map(([, { contract, open }]) => ({ ...view.get('hostContracts', contract)!, machines: open }))
  return [...bids, ...tranches].flatMap(({ home, startEpochMs, walltimeSeconds, ...size }) =>
    startEpochMs === undefined
      ? []
      : {
          home,
          fromMs: startEpochMs,
          untilMs: startEpochMs + walltimeSeconds * 1_000,
          cores: size.cores * size.machines,
          memoryMib: 0,
        },
  )
}

/** [RENT-9] Once a rental is no longer open, its home instructs every host to stop. */
function checkAllStopped({ identity: { site } }: Machine, view: View<CoreTables>): void {
  for (const [id, { job, state, stop, open }] of view.entries('homeTranches')) {
    const isActive = (state.kind === 'awarded' || state.kind === 'live') && open.length > 0
    const { rental, state: jobState } = view.get('jobs', job) ?? {}
    requireThat(
      !rental || !isActive || stop || jobState?.kind === 'open',
      'RENT-9',
      () => `${site} keeps ${id} booked, although ${job} is ${jobState?.kind}`,
    )
  }
}

/** [SPARE-2] The interruptible price and the right to preempt go together, and need consent. */
function checkSparePrice({ identity: { site }, world }: Machine, view: View<CoreTables>): void {
  for (const [id, { sid, noticeSeconds }] of view.entries('hostContracts')) {
    const terms = view.get('ledgerContracts', sid)?.terms
    const tariff = terms && view.get('ledgerTariffs', terms.tariff)
    if (!tariff) continue
    const isSparePrice = tariff.gib_hour === 0n
    requireThat(
      isSparePrice === (noticeSeconds !== undefined),
      'SPARE-2',
      () => `${site}, contract ${id}: the price does not match the notice of ${noticeSeconds} s`,
    )
    const job = view.get('hostJobs', id)?.job
    requireThat(
      !isSparePrice || job === undefined || world.isInterruptible?.(job) === true,
      'SPARE-2',
      () => `${site} runs ${job} at the interruptible price`,
    )
  }
}
