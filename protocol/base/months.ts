// Calendar months and dates in UTC, as strings such as `2026-03` that sort chronologically.

import { dayMs } from './units.ts'

/** Days in the 400-year Gregorian cycle. */
const cycleDays = 146_097
/** Counted from March 1 of year 0. A year that starts in March ends with its leap day. */
const daysBefore1970 = 719_468
/** The last year with four digits. */
const lastYear = 9_999

/** Returns the month of a timestamp, clamped to December 9999. */
export function monthOf(epochMs: number): string {
  return dateOf(epochMs).month
}

/** Formats a timestamp from 1970 to 9999 as ISO 8601, with milliseconds. */
export function isoTime(epochMs: number): string {
  const { month, day } = dateOf(epochMs)
  const inDay = epochMs - Math.floor(epochMs / dayMs) * dayMs
  const part = (unitMs: number, many: number, digits = 2): string =>
    String(Math.floor(inDay / unitMs) % many).padStart(digits, '0')
  const time = `${part(3_600_000, 24)}:${part(60_000, 60)}:${part(1_000, 60)}.${part(1, 1_000, 3)}`
  return `${month}-${String(day).padStart(2, '0')}T${time}Z`
}

function dateOf(epochMs: number): { readonly month: string; readonly day: number } {
  const days = Math.floor(epochMs / dayMs) + daysBefore1970
  const cycle = Math.floor(days / cycleDays)
  const day = days - cycle * cycleDays
  const leapDays =
    Math.floor(day / 1_460) - Math.floor(day / 36_524) + Math.floor(day / (cycleDays - 1))
  const year = Math.floor((day - leapDays) / 365)
  const dayOfYear = day - (365 * year + Math.floor(year / 4) - Math.floor(year / 100))
  // March is month 0. March to July have 153 days, as do August to December.
  const month = Math.floor((5 * dayOfYear + 2) / 153)
  const isNextYear = month >= 10
  const months = (cycle * 400 + year + (isNextYear ? 1 : 0)) * 12 + ((month + 2) % 12)
  return { month: monthText(months), day: dayOfYear - Math.floor((153 * month + 2) / 5) + 1 }
}

/** Adds `count` months, which may be negative: `2026-12` plus 1 is `2027-01`. */
export function monthAfter(month: string, count = 1): string {
  const [year = 0, number = 1] = month.split('-').map(Number)
  return monthText(year * 12 + number - 1 + count)
}

function monthText(months: number): string {
  const known = Math.min(Math.max(0, months), lastYear * 12 + 11)
  const [year, month] = [Math.floor(known / 12), (known % 12) + 1]
  return `${String(year).padStart(4, '0')}-${String(month).padStart(2, '0')}`
}

/** Returns undefined if the text is not a valid month. */
export function parseMonth(text: string): string | undefined {
  return /^[0-9]{4}-(0[1-9]|1[0-2])$/.test(text) ? text : undefined
}

export interface Months {
  readonly from: string
  readonly until: string
}

/**
 * Parses `2026-03`, `2026-01..2026-03`, `2026` or `last-month` into a range of months. The empty
 * string selects all months. Returns undefined for other input.
 */
export function parseMonths(text: string, now: string): Months | undefined {
  if (text === '') return { from: '1970-01', until: '9999-12' }
  if (text === 'last-month') return { from: monthAfter(now, -1), until: monthAfter(now, -1) }
  if (/^[0-9]{4}$/.test(text)) return { from: `${text}-01`, until: `${text}-12` }
  const [first = '', last = first, ...more] = text.split('..')
  const [from, until] = [parseMonth(first), parseMonth(last)]
  return from !== undefined && until !== undefined && from <= until && more.length === 0
    ? { from, until }
    : undefined
}

/** Returns the start of a month in milliseconds since 1970. */
export function monthStart(month: string): number {
  const [year = 0, number = 1] = month.split('-').map(Number)
  // As in `monthOf`, the year starts in March.
  const months = (number + 9) % 12
  const years = number > 2 ? year : year - 1
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400)
  const days = 365 * years + leapDays + Math.floor((153 * months + 2) / 5)
  return (days - daysBefore1970) * dayMs
}
