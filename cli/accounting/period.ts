// Parses the period of an invoice or report: a month or an inclusive range of days, in UTC.

import type { Period } from '../../protocol/accounting/invoice.ts'
import { monthAfter, monthOf } from '../../protocol/base/months.ts'
import { dayMs } from '../../protocol/base/units.ts'
import { usageFailure } from '../base/failure.ts'
import { day } from '../base/output.ts'

export interface NamedPeriod extends Period {
  /** Name of the period: `2026-03`, `2026-03-01..2026-03-14`, or `all`. */
  readonly name: string
}

/** The period that covers the entire ledger. */
export const allTime: NamedPeriod = {
  name: 'all',
  fromEpochMs: 0,
  untilEpochMs: Number.MAX_SAFE_INTEGER,
}

/** Parses the value of --period. Throws a usage failure if it is invalid. */
export function parsePeriod(text: string | undefined): NamedPeriod {
  if (text === undefined) return allTime
  const monthEpochMs = parseDay(`${text}-01`)
  if (monthEpochMs !== undefined) {
    const next = Temporal.PlainDate.from(`${text}-01`).add({ months: 1 })
    return { name: text, fromEpochMs: monthEpochMs, untilEpochMs: startOf(next) }
  }
  const [first, last, more] = text.split('..')
  const [fromEpochMs, lastEpochMs] = [parseDay(first), parseDay(last)]
  if (fromEpochMs !== undefined && lastEpochMs !== undefined && more === undefined) {
    if (lastEpochMs < fromEpochMs) {
      throw usageFailure(`--period: ${last} is before ${first}; specify the earlier date first`)
    }
    return { name: text, fromEpochMs, untilEpochMs: lastEpochMs + dayMs }
  }
  throw usageFailure(
    '--period: expected a month such as 2026-03 or a range such as 2026-03-01..2026-03-14, got ' +
      `'${text}'`,
  )
}

/** Parses the value of --until, and returns the first moment after the period. */
export function parsePeriodEnd(text: string, nowEpochMs: number): number {
  const month = text === 'last-month' ? monthAfter(monthOf(nowEpochMs), -1) : text
  if (parseDay(`${month}-01`) !== undefined) return parsePeriod(month).untilEpochMs
  const [, date, time, zone = 'Z'] =
    /^(\S{10})(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?)(Z|[+-]\d\d:\d\d)?)?$/.exec(text) ?? []
  const start = parseDay(date) ?? Number.NaN
  const end = time === undefined ? start + dayMs : Date.parse(`${date}T${time}${zone}`)
  if (!Number.isNaN(start) && !Number.isNaN(end)) return end
  throw usageFailure(
    `--until: expected a month, day or time such as 2026-03, 2026-03-14 or 2026-03-14T12:00:00Z, got '${text}'`,
  )
}

/** Returns the first millisecond of a day, or undefined if the date is invalid. */
export function parseDay(text: string | undefined): number | undefined {
  if (text === undefined || !/^[0-9]{4}-[0-9]{2}-[0-9]{2}$/.test(text) || text < '1970')
    return undefined
  try {
    return startOf(Temporal.PlainDate.from(text))
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

function startOf(date: Temporal.PlainDate): number {
  return date.toZonedDateTime('UTC').epochMilliseconds
}

/** Formats a period as an inclusive range, such as `2026-03-01 to 2026-03-31`. */
export function periodText({ name, fromEpochMs, untilEpochMs }: NamedPeriod): string {
  if (name === allTime.name) return 'entire ledger'

  return `${day(fromEpochMs)} to ${day(untilEpochMs - 1)}`
}
