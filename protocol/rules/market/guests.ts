// Decides by a site's hours for guests whether a task of another site can run there: its whole
// walltime has to end while guests may be here.

import { formatDuration } from '../../base/units.ts'
import { closesAt, opensAt, weekTime, type Span, type Zone } from '../jobs/hours.ts'

export interface GuestRules extends Zone {
  /** Empty: always. */
  readonly hours: readonly Span[]
  /** Of all guests together, at any time; 0: no limit. */
  readonly cores: number
}

/** When guests may be here, now or next; without an end: for ever. */
export interface GuestSpan {
  readonly fromEpochMs: number
  readonly untilEpochMs?: number
}

export function guestSpan(rules: GuestRules, nowMs: number): GuestSpan {
  const fromEpochMs = opensAt(rules.hours, nowMs, rules)
  const untilEpochMs = closesAt(rules.hours, fromEpochMs, rules)
  return { fromEpochMs, ...(untilEpochMs !== undefined && { untilEpochMs }) }
}

/** Schedulers see that a task is due, start it and end it up to so much later. */
export const guestMarginMs = 60_000

/**
 * Until when a task with this walltime may start, if it comes now; undefined: at any time. Before
 * `nowMs`: not in this span, or guests are not here now.
 */
export function guestStartBy(
  rules: GuestRules,
  walltimeSeconds: number,
  nowMs: number,
): number | undefined {
  const { fromEpochMs, untilEpochMs } = guestSpan(rules, nowMs)
  if (fromEpochMs > nowMs) return 0
  return untilEpochMs && untilEpochMs - guestMarginMs - walltimeSeconds * 1_000
}

/** [GUEST-1] Why a task with this walltime cannot start now; undefined: it can. */
export function whyNoGuest(
  rules: GuestRules,
  walltimeSeconds: number,
  nowMs: number,
): string | undefined {
  if ((guestStartBy(rules, walltimeSeconds, nowMs) ?? Infinity) >= nowMs) return undefined
  const { fromEpochMs, untilEpochMs = 0 } = guestSpan(rules, nowMs)
  if (fromEpochMs > nowMs) return `guests from ${timeText(rules, fromEpochMs, nowMs)} on`
  const seconds = Math.max(0, Math.floor((untilEpochMs - guestMarginMs - nowMs) / 1_000))
  return `guests until ${timeText(rules, untilEpochMs, nowMs)}: ${formatDuration(seconds)} left`
}

const dayMs = 24 * 3_600_000

/** `08:00`, and with its day when that is not within a day. */
function timeText(rules: GuestRules, atMs: number, nowMs: number): string {
  const { day, time } = weekTime(atMs, rules)
  return atMs - nowMs < dayMs ? time : `${day} ${time}`
}

const stepSeconds = 300

/**
 * [GUEST-4] The longest walltime that a guest may ask for now, of `most` and in whole steps, and
 * when that changes; 0: none.
 */
export function guestWalltime(
  rules: GuestRules,
  most: number,
  nowMs: number,
): { readonly seconds: number; readonly untilEpochMs?: number } {
  const { fromEpochMs, untilEpochMs } = guestSpan(rules, nowMs)
  if (fromEpochMs > nowMs) return { seconds: 0, untilEpochMs: fromEpochMs }
  if (untilEpochMs === undefined) return { seconds: most }
  const left = Math.floor((untilEpochMs - guestMarginMs - nowMs) / 1_000)
  const seconds = Math.max(0, Math.floor(left / stepSeconds) * stepSeconds)
  if (seconds === 0) return { seconds, untilEpochMs }
  const kept = Math.min(most, seconds)
  return { seconds: kept, untilEpochMs: nowMs + (left - kept + 1) * 1_000 }
}
