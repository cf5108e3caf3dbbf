// Decides the time at which a charge is billed. Timestamps never decrease within a sequence, so
// they stand still after a clock was set back, and the other site's timestamp replaces them.
//
// Invariant: the result depends only on statements that precede the charge in both logs.

import { dayMs, hourMs, minuteMs } from '../../base/units.ts'
import { contractLifeMs } from './holds.ts'
import type { HoldRecord } from './tables.ts'

/** A home sets `valid_until` this far ahead of its clock, except for a rental. */
export const holdValidMs = hourMs
/** Clocks that differ by at most this much are both considered correct. */
export const clockToleranceMs = 5 * minuteMs
/** [CLOCK-7] An offer is dated at most this long before the host's last statement. */
export const offerLagMs = contractLifeMs - dayMs
/** A later acceptance cannot be distinguished from a step of its author's clock. */
const lateMsMax = 365 * dayMs

type HoldTimes = Pick<HoldRecord, 'askedEpochMs' | 'validUntilEpochMs' | 'claimedEpochMs'>

/** `at` is the timestamp of the statement that transfers the amount. */
export function billingTime(hold: HoldTimes, at: number, author: 'home' | 'host'): number {
  const { askedEpochMs: asked, validUntilEpochMs: validUntil, claimedEpochMs: claimed } = hold
  if (at > claimed + lateMsMax) return claimed
  if (author === 'host') return at === claimed ? hostTimeAtRest(hold) : at
  // [CLOCK-7] A host that has also bought from this home has dated its offer to match.
  const isMatched = claimed >= asked - contractLifeMs && claimed <= asked - offerLagMs
  const areBothAhead = at === asked && asked > validUntil && (claimed >= asked || isMatched)
  if (areBothAhead) return requestTime(hold)
  if (Math.abs(at - claimed) <= clockToleranceMs) return at
  return at === asked || asked > claimed + clockToleranceMs ? claimed : at
}

/** Returns the time of a claim by a host whose timestamps have not advanced. */
export function hostTimeAtRest(hold: HoldTimes): number {
  const requested = requestTime(hold)
  return hold.claimedEpochMs > requested + clockToleranceMs ? requested : hold.claimedEpochMs
}

/** `valid_until` follows the home's clock even if the timestamps of its sequence are ahead. */
function requestTime({ askedEpochMs: asked, validUntilEpochMs: validUntil }: HoldTimes): number {
  return asked > validUntil ? Math.max(0, validUntil - holdValidMs) : asked
}
