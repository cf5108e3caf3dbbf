// Decides whether a guest task can run at a site: its full walltime must fit within the site's
// guest hours.

import { dayMs, formatDuration } from '../../base/units.ts'
import { closesAt, opensAt, weekTime, type Span, type Zone } from '../jobs/hours.ts'

export interface GuestRules extends Zone {
  /** Guest hours; empty means always. */
  readonly hours: readonly Span[]
  /** Maximum cores in use by all guest jobs together; 0 means unlimited. */
  readonly cores: number
}

/** The current or next interval of guest hours; unbounded if it has no end. */
interface GuestSpan {
  readonly fromEpochMs: number
  readonly untilEpochMs?: number
}

export function guestSpan(rules: GuestRules, nowMs: number): GuestSpan {
  const fromEpochMs = opensAt(rules.hours, nowMs, rules)
  const untilEpochMs = closesAt(rules.hours, fromEpochMs, rules)
  return { fromEpochMs, ...(untilEpochMs !== undefined && { untilEpochMs }) }
}

/** Margin for the scheduler's delays in dispatching, starting and terminating a task. */
export const guestMarginMs = 60_000

/**
 * Returns the latest start for a task with this walltime, or undefined if unconstrained. A result
 * before `nowMs` means that the site is closed to guests, or closes too soon.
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

/** [GUEST-1] Returns why a task with this walltime cannot start now, or undefined if it can. */
export function guestBlocker(
  rules: GuestRules,
  walltimeSeconds: number,
  nowMs: number,
): string | undefined {
  if ((guestStartBy(rules, walltimeSeconds, nowMs) ?? Infinity) >= nowMs) return undefined
  const { fromEpochMs, untilEpochMs = 0 } = guestSpan(rules, nowMs)
  if (fromEpochMs > nowMs) return `guest hours start at ${timeText(rules, fromEpochMs, nowMs)}`
  const seconds = Math.max(0, Math.floor((untilEpochMs - guestMarginMs - nowMs) / 1_000))
  return `guest hours end at ${timeText(rules, untilEpochMs, nowMs)}: ${formatDuration(seconds)} left`
}

/** [RENT-4] Returns why a rental is not entirely within the guest hours, or undefined if it is. */
export function rentalBlocker(
  rules: GuestRules,
  walltimeSeconds: number,
  startMs: number,
): string | undefined {
  const { fromEpochMs, untilEpochMs = Infinity } = guestSpan(rules, startMs)
  const text = (atMs: number): string => `${timeText(rules, atMs, 0)} (site time)`
  if (fromEpochMs > startMs) return `guest hours start at ${text(fromEpochMs)}`
  if (startMs + walltimeSeconds * 1_000 <= untilEpochMs) return undefined
  return `guest hours end at ${text(untilEpochMs)}, before the rental would`
}

/** Formats a time as `08:00`, with the weekday if it is a day or more ahead. */
function timeText(rules: GuestRules, atMs: number, nowMs: number): string {
  const { day, time } = weekTime(atMs, rules)
  return atMs - nowMs < dayMs ? time : `${day} ${time}`
}

const stepSeconds = 300

/**
 * [GUEST-4] Returns the longest walltime that a guest job may request now, and when that changes.
 * It is rounded down to a step and capped at `max`; 0 means that no guest job can start.
 */
export function guestWalltime(
  rules: GuestRules,
  max: number,
  nowMs: number,
): { readonly seconds: number; readonly untilEpochMs?: number } {
  const { fromEpochMs, untilEpochMs } = guestSpan(rules, nowMs)
  if (fromEpochMs > nowMs) return { seconds: 0, untilEpochMs: fromEpochMs }
  if (untilEpochMs === undefined) return { seconds: max }
  const left = Math.floor((untilEpochMs - guestMarginMs - nowMs) / 1_000)
  const seconds = Math.max(0, Math.floor(left / stepSeconds) * stepSeconds)
  if (seconds === 0) return { seconds, untilEpochMs }
  const capped = Math.min(max, seconds)
  return { seconds: capped, untilEpochMs: nowMs + (left - capped + 1) * 1_000 }
}
