// Adapts the stored records after the site's time was corrected [CLOCK-5] [CLOCK-6].

import type { JobId } from '../base/ids.ts'
import { minuteMs } from '../base/units.ts'
import { changeJob } from './home/records.ts'
import { promisedUntil } from './home/stall-timeout.ts'
import type { EventOf } from './model/events.ts'
import type { TimerKind } from './model/timer-names.ts'
import { change, setTimer, type Turn } from './model/turn.ts'

/** These timers are due at a date, or delete something without checking its age again. */
const dated: ReadonlySet<string> = new Set<TimerKind>([
  'booking',
  'forget',
  'guest',
  'hours',
  'invite',
  'keep',
  'key',
  'late',
  'rental',
  'retain',
])

/** A time that is less far ahead passes soon enough. */
const aheadMsMax = 10 * minuteMs

/**
 * [CLOCK-5] Runs at startup. Retries and leases that were dated by a clock that was ahead would
 * otherwise wait until that date.
 */
export function resetFutureTimes(turn: Turn): void {
  const { view, now } = turn
  const isAhead = (epochMs: number): boolean => epochMs > now + aheadMsMax
  // This timer is renewed every few seconds.
  if (!isAhead(view.get('timers', 'exchange/') ?? 0)) return
  for (const [name, dueMs] of Array.from(view.entries('timers'))) {
    const isDated = dated.has(name.slice(0, name.indexOf('/')))
    if (!isDated && isAhead(dueMs)) view.put('timers', name, now + minuteMs)
  }
  for (const [id, { state, lastProgressEpochMs }] of Array.from(view.entries('jobs'))) {
    if (state.kind === 'open' && isAhead(lastProgressEpochMs)) {
      changeJob(turn, id as JobId, { lastProgressEpochMs: now })
    }
  }
  for (const [peer, { epochMs, offeredEpochMs }] of Array.from(view.entries('reconciles'))) {
    if (isAhead(Math.max(epochMs, offeredEpochMs))) {
      change(turn, 'reconciles', peer, { epochMs: Math.min(epochMs, now), offeredEpochMs: 0 })
    }
  }
  resetLeases(turn)
}

/** A host assumes that its leases have expired, and a home that they were just renewed. */
function resetLeases(turn: Turn): void {
  const { view, self, now } = turn
  const renewed = now + self.market.leaseSeconds * 1_000
  for (const [host, untilEpochMs] of Array.from(view.entries('pulsesHeard'))) {
    if (untilEpochMs > renewed) view.put('pulsesHeard', host, renewed)
  }
  for (const [id, tranche] of Array.from(view.entries('homeTranches'))) {
    const leaseUntilEpochMs = Math.max(renewed, promisedUntil(tranche))
    if (tranche.state.kind === 'live' && tranche.state.leaseUntilEpochMs > leaseUntilEpochMs) {
      const movedEpochMs = Math.min(tranche.movedEpochMs, now)
      change(turn, 'homeTranches', id, { state: { kind: 'live', leaseUntilEpochMs }, movedEpochMs })
    }
  }
  const expired = { sentEpochMs: now, leaseUntilEpochMs: now }
  for (const [home, { sentEpochMs }] of Array.from(view.entries('pulsesAnswered'))) {
    if (sentEpochMs > now) view.put('pulsesAnswered', home, expired)
  }
  for (const [id, { sentEpochMs, contract }] of Array.from(view.entries('hostTranches'))) {
    // [RENT-8] The lease of a rental ends at a date.
    const isRental = view.get('hostContracts', contract)?.startEpochMs !== undefined
    if (sentEpochMs > now && !isRental) change(turn, 'hostTranches', id, expired)
  }
}

/** [CLOCK-6] Jobs that were dated before the step are younger than their dates. */
export function onClockAdvanced(turn: Turn, { byMs }: EventOf<'clockAdvanced'>): void {
  const { view, self, now } = turn
  const keepMs = self.keepResultsSeconds * 1_000
  // A laptop that sleeps every weekend must still purge its jobs.
  if (2 * byMs >= keepMs) setTimer(turn, 'retain/own', now + Math.min(byMs, keepMs))
  for (const [id, { state }] of Array.from(view.entries('jobs'))) {
    if (state.kind === 'open') changeJob(turn, id as JobId, { lastProgressEpochMs: now })
  }
  for (const [id, { state }] of Array.from(view.entries('homeTranches'))) {
    if (state.kind === 'live') change(turn, 'homeTranches', id, { movedEpochMs: now })
  }
}
