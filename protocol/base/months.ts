// Calendar months and dates in UTC, as strings such as `2026-03` that sort chronologically.
// The console imports this file and cannot rely on `Temporal` in Safari, so it uses `Date`.

/** The years with four digits. */
const lastYear = 9_999
const firstEpochMs = monthStart('0000-01')
const lastEpochMs = monthStart(`${lastYear + 1}-01`) - 1

/** Returns the month of a timestamp, clamped to December 9999. */
export function monthOf(epochMs: number): string {
  return isoTime(epochMs).slice(0, 7)
}

/** Formats a timestamp as ISO 8601 with milliseconds, clamped to the years 0 to 9999. */
export function isoTime(epochMs: number): string {
  return new Date(Math.min(Math.max(epochMs, firstEpochMs), lastEpochMs)).toISOString()
}

/** Adds `count` months, which may be negative: `2026-12` plus 1 is `2027-01`. */
export function monthAfter(month: string, count = 1): string {
  return monthOf(startAfter(month, count))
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
  return startAfter(month, 0)
}

function startAfter(month: string, count: number): number {
  const [year = 0, number = 1] = month.split('-').map(Number)
  // `Date.UTC` would read the years 0 to 99 as 1900 to 1999.
  return new Date(0).setUTCFullYear(year, number - 1 + count)
}
