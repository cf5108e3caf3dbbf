// Parses the timestamps and counts of a `sacct` export, also after a spreadsheet has rewritten them.

export type DateOrder = 'day-first' | 'month-first'

const months = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')
const timestamp =
  /^(.{6,30}?)[T_,\s-]{1,3}(\d\d?):(\d\d)(?::(\d\d)(?:[.,]\d+)?)?\s?(?:([AP])M)?\s?(?:Z|UTC|GMT|([+-])(\d\d):?(\d\d)?)?$/i
/** Unlike `31.01.2027`, it does not show which number is the day. */
const eitherOrder = /^(\d\d?)[/-](\d\d?)[/-](\d{4}|\d\d)(?!\d)/

/** Returns the order that a timestamp proves. */
export function dateOrderOf(text: string): DateOrder | undefined {
  const [, first, second] = eitherOrder.exec(text) ?? []
  return Number(first) > 12 ? 'day-first' : Number(second) > 12 ? 'month-first' : undefined
}

export function needsDateOrder(text: string): boolean {
  return eitherOrder.test(text)
}

/** Returns epoch milliseconds. A time without a zone counts as UTC. */
export function parseTimestamp(text: string, order: DateOrder | undefined): number | undefined {
  if (/^\d{9,10}(\.0+)?$/.test(text)) return Number(text) * 1_000
  const match = text.length > 60 ? null : timestamp.exec(text)
  const dayMs = match ? parseDate(match[1]!, order) : undefined
  if (!match || dayMs === undefined) return undefined
  const [, , hour, minute, second = 0, half, sign, zoneHours = 0, zoneMinutes = 0] = match
  if (Number(hour) > (half ? 12 : 23) || Number(minute) > 59 || Number(second) > 60)
    return undefined
  const hours = half ? (Number(hour) % 12) + (half.toUpperCase() === 'P' ? 12 : 0) : Number(hour)
  const offset = (sign === '-' ? -1 : 1) * (Number(zoneHours) * 60 + Number(zoneMinutes))
  return dayMs + ((hours * 60 + Number(minute) - offset) * 60 + Number(second)) * 1_000
}

function parseDate(text: string, order: DateOrder | undefined): number | undefined {
  const parts = text.split(/[-/.,\s]+/).filter((part) => part !== '')
  if (parts.length !== 3) return undefined
  const [a, b, c] = parts.map((part) =>
    /^\d+$/.test(part) ? Number(part) : months.indexOf(part.slice(0, 3).toLowerCase()) + 1,
  ) as [number, number, number]
  const isMonthFirst = eitherOrder.test(text) ? order === 'month-first' : /^\D/.test(text)
  const [written, month, day] = a > 31 ? [a, b, c] : isMonthFirst ? [c, a, b] : [c, b, a]
  const year = written < 70 ? written + 2_000 : written
  const date = new Date(Date.UTC(year, month - 1, day))
  const exists = date.getUTCMonth() === month - 1 && date.getUTCDate() === day
  return exists && year >= 1970 && year < 2_300 ? date.getTime() : undefined
}

/** Accepts `1024`, `1,024`, `1024.0` and Slurm's `1K`. `1.000` may mean 1 or 1,000, and is rejected. */
export function parseCount(text: string): number | undefined {
  if (/^\d{1,3}\.000$/.test(text)) return undefined
  if (/^[1-9]\d{0,2}([.,'’\s]\d{3}){1,2}$/.test(text)) return Number(text.replace(/\D/g, ''))
  if (/^\d{1,4}(\.\d\d?)?K$/.test(text)) return Math.round(Number(text.slice(0, -1)) * 1_024)
  const [, digits] = /^\+?(\d{1,9})([.,]0+)?$/.exec(text) ?? []
  return digits === undefined ? undefined : Number(digits)
}
