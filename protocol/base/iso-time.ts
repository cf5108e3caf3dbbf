// Formats timestamps in UTC. `protocol/` has no access to a clock or a time zone.

import { dayMs } from './units.ts'

/**
 * Formats as `2026-11-20T12:04:31.123Z`, for the years 1970 to 9999. Uses Howard Hinnant's
 * algorithm for civil dates.
 */
export function isoTime(epochMs: number): string {
  const pad = (value: number, digits = 2): string => String(value).padStart(digits, '0')
  const days = Math.floor(epochMs / dayMs) + 719_468
  const ms = epochMs - Math.floor(epochMs / dayMs) * dayMs
  const era = Math.floor(days / 146_097)
  const dayOfEra = days - era * 146_097
  const leaps =
    Math.floor(dayOfEra / 1_460) - Math.floor(dayOfEra / 36_524) + Math.floor(dayOfEra / 146_096)
  const yearOfEra = Math.floor((dayOfEra - leaps) / 365)
  const dayOfYear =
    dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100))
  const monthFromMarch = Math.floor((5 * dayOfYear + 2) / 153)
  const day = dayOfYear - Math.floor((153 * monthFromMarch + 2) / 5) + 1
  const month = monthFromMarch < 10 ? monthFromMarch + 3 : monthFromMarch - 9
  const year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
  const [hours, minutes] = [Math.floor(ms / 3_600_000), Math.floor(ms / 60_000) % 60]
  const seconds = `${pad(Math.floor(ms / 1_000) % 60)}.${pad(Math.floor(ms) % 1_000, 3)}`
  return `${pad(year, 4)}-${pad(month)}-${pad(day)}T${pad(hours)}:${pad(minutes)}:${seconds}Z`
}

/** Formats as `2026-11-20 12:04:31Z`, for messages. Clients convert this form to local time. */
export function timeText(epochMs: number): string {
  return `${isoTime(epochMs).slice(0, 19).replace('T', ' ')}Z`
}
