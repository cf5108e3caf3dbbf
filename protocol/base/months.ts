// Months and dates of the calendar in UTC, as texts such as `2026-03` that sort by time.

const dayMs = 86_400_000
/** Days of 400 years, after which the calendar repeats. */
const cycleDays = 146_097
/** From 1 March of the year 0: a year that begins in March has its leap day last. */
const daysBefore1970 = 719_468
/** Further years have no four digits. */
const lastYear = 9_999

/** The month of a time; times after the year 9999 belong to its last month. */
export function monthOf(epochMs: number): string {
  return dateOf(epochMs).month
}

/** As ISO 8601 has it, to the millisecond; for times from 1970 to 9999. */
export function dateTimeText(epochMs: number): string {
  const { month, day } = dateOf(epochMs)
  const inDay = epochMs % dayMs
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
  // March is 0. Five months from March on have 153 days, and so have the next five.
  const month = Math.floor((5 * dayOfYear + 2) / 153)
  const isNextYear = month >= 10
  const months = (cycle * 400 + year + (isNextYear ? 1 : 0)) * 12 + ((month + 2) % 12)
  return { month: monthText(months), day: dayOfYear - Math.floor((153 * month + 2) / 5) + 1 }
}

/** `2027-01` is 1 after `2026-12`; negative: before. */
export function monthAfter(month: string, count = 1): string {
  const [year = 0, number = 1] = month.split('-').map(Number)
  return monthText(year * 12 + number - 1 + count)
}

function monthText(months: number): string {
  const known = Math.min(Math.max(0, months), lastYear * 12 + 11)
  const [year, month] = [Math.floor(known / 12), (known % 12) + 1]
  return `${String(year).padStart(4, '0')}-${String(month).padStart(2, '0')}`
}

/** Undefined for what is no month. */
export function parseMonth(text: string): string | undefined {
  return /^[0-9]{4}-(0[1-9]|1[0-2])$/.test(text) ? text : undefined
}

export interface Months {
  readonly from: string
  readonly until: string
}

/**
 * The first and the last month of `2026-03`, `2026-01..2026-03`, `2026` or `last-month`; of '' all.
 * Undefined for anything else.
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

/** When a month begins, in milliseconds since 1970. */
export function monthStart(month: string): number {
  const [year = 0, number = 1] = month.split('-').map(Number)
  // As in `monthOf`: a year begins in March.
  const months = (number + 9) % 12
  const years = number > 2 ? year : year - 1
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400)
  const days = 365 * years + leapDays + Math.floor((153 * months + 2) / 5)
  return (days - daysBefore1970) * dayMs
}
