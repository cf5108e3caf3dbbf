// Defines the term of a dated allowance: its first and last day in the site's time zone [ALLOW-11].

import { isoTime, monthStart, parseMonth } from '../../../base/months.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { dayMs, minuteMs } from '../../../base/units.ts'
import { offsetAt, type Zone } from '../hours.ts'

export interface Term {
  /** The first and the last day, such as `2027-03-31`. */
  readonly start: string
  readonly end: string
  readonly fromEpochMs: number
  /** The midnight that follows the last day. */
  readonly untilEpochMs: number
  readonly removedEpochMs?: number
}

export const termStates = ['pending', 'active', 'ended', 'removed'] as const
export type TermState = (typeof termStates)[number]

export const datePattern = /^2[0-9]{3}-[0-9]{2}-[0-9]{2}$/

/** Returns the start of the day in UTC, or undefined if the calendar has no such day. */
export function parseDate(text: string): number | undefined {
  const month = datePattern.test(text) ? parseMonth(text.slice(0, 7)) : undefined
  if (month === undefined) return undefined
  const epochMs = monthStart(month) + (Number(text.slice(8)) - 1) * dayMs
  return isoTime(epochMs).startsWith(text) ? epochMs : undefined
}

export function termOf(
  { start, end }: Pick<Term, 'start' | 'end'>,
  zone: Zone,
): Outcome<Term, string> {
  const [first, last] = [parseDate(start), parseDate(end)]
  if (first === undefined || last === undefined) {
    const wrong = JSON.stringify(first === undefined ? start : end)
    return refuse(`expected a date such as 2027-03-31, got ${wrong}`)
  }
  if (last < first) return refuse(`the end, ${end}, is before the start, ${start}`)
  return ok({
    start,
    end,
    fromEpochMs: dayStart(first, zone),
    untilEpochMs: dayStart(last + dayMs, zone),
  })
}

/** Some zones change their offset at midnight, so a day may start at 01:00. */
function dayStart(utcMs: number, zone: Zone): number {
  const { minutes, untilMs } = offsetAt(zone, utcMs - dayMs)
  const unchanged = utcMs - minutes * minuteMs
  if (unchanged < untilMs) return unchanged
  return Math.max(untilMs, utcMs - offsetAt(zone, untilMs).minutes * minuteMs)
}

export function termState(term: Term, nowMs: number): TermState {
  if (term.removedEpochMs !== undefined) return 'removed'
  if (nowMs < term.fromEpochMs) return 'pending'
  return nowMs < term.untilEpochMs ? 'active' : 'ended'
}

/** Returns whether the term has ended or was removed. */
export function isOver(state: TermState | undefined): boolean {
  return state === 'ended' || state === 'removed'
}

/** Returns a phrase such as `ended on 2027-03-31`. */
export function termText({ start, end }: Pick<Term, 'start' | 'end'>, state: TermState): string {
  return {
    pending: `starts on ${start}`,
    active: `ends on ${end}`,
    ended: `ended on ${end}`,
    removed: 'was removed',
  }[state]
}
