// Parses the times that users type, in gridnode's formats and in those of each scheduler: either a
// delay, or a partial time. `nextTime` completes a partial time from the submitter's clock.

import { monthStart } from '../../base/months.ts'
import { ok } from '../../base/outcome.ts'
import { formatDuration, parseDurationSeconds } from '../../base/units.ts'
import { badValue, secondsMax, type BeginOption, type Read } from './job-options.ts'

export interface LocalTime {
  readonly year: number
  /** 1-12. */
  readonly month: number
  readonly day: number
  readonly hour: number
  readonly minute: number
  readonly second: number
}

const unitSeconds: readonly (readonly [name: string, seconds: number])[] = [
  ['seconds', 1],
  ['minutes', 60],
  ['hours', 3_600],
  ['days', 86_400],
  ['weeks', 604_800],
]

const weekdays = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday']
const dayMs = 86_400_000
/** Keeps the year within four digits. */
const delaySecondsMax = 10 ** 11
const textLengthMax = 100
const timeForm = "a time such as now+1hour, 16:00, 'fri 18:00' or 2030-01-20T12:34+01:00"
const zonedPattern =
  /^(.*:\d\d(?:\.\d+)?|.*\d[ap]m) ?(?:z|utc|gmt|(?:utc|gmt)?([+-])(\d\d?)(?::?([0-5]\d))?)$/
/** Without a date, `20:00-04:00` is more likely a period than a time with a zone. */
const periodPattern = /^(?!\d{4}-).*[\dm] ?-\d\d?(?::\d\d)?$/
const offsetHoursMax = { west: 12, east: 14 } as const

/**
 * Parses the value of any option that takes a time: RFC 3339, the forms that gridnode prints
 * (`fri 18:00`, `2030-01-20 12:34 UTC+01:00`), and those of Slurm (`now+1hour`, `noon`, `tomorrow`,
 * `01/20/30-12:34`, `0120`).
 */
export function readTime(text: string): Read {
  return bounded(readDistantTime(text), timeForm, text)
}

/** A new job's time that is this far ahead is a typing error. */
function bounded(read: Read, form: string, text: string): Read {
  if (!read.ok) return read
  const time = read.value.begin!
  const isTooLate = time.kind === 'in' ? time.seconds > secondsMax : (time.year ?? 0) >= 2_200
  return isTooLate ? badValue(form, text) : read
}

/** Like `readTime`, for options in which a distant time such as `9999-12-31` means "never". */
export function readDistantTime(text: string): Read {
  if (text.length > textLengthMax) return badValue(timeForm, text)
  const spaced = text.trim().toLowerCase().replaceAll(/\s+/g, ' ')
  const normalized = spaced.replace(/ ([ap]m)\b/, '$1')
  // This comes first, because `16:00-0120` is a time and a date in Slurm.
  const local = readLocalTime(normalized, text)
  const [, rest, sign, hours = '0', minutes = '0'] = zonedPattern.exec(normalized) ?? []
  if (local.ok || rest === undefined || periodPattern.test(normalized)) return local
  if (Number(hours) > offsetHoursMax[sign === '-' ? 'west' : 'east']) return local
  const read = readLocalTime(rest, text)
  if (!read.ok || read.value.begin?.kind !== 'at') return local
  const offset = Number(hours) * 60 + Number(minutes)
  return ok({ begin: { ...read.value.begin, utcOffsetMinutes: sign === '-' ? -offset : offset } })
}

/** Parses the text after `now+`. A number alone is in seconds. */
export function delaySeconds(text: string): number | undefined {
  const [, count, unit = ''] = /^([0-9]{1,9}) ?([a-z]*)$/.exec(text) ?? []
  const factor = unitSeconds.find(([name]) => name.startsWith(unit))?.[1]
  return count && factor ? Number(count) * factor : parseDurationSeconds(text)
}

function readLocalTime(normalized: string, text: string): Read {
  const form = timeForm
  const relative = /^now(?: ?\+ ?(.+))?$/.exec(normalized)
  if (relative) {
    const seconds = delaySeconds(relative[1] ?? '0')
    return seconds === undefined || seconds > delaySecondsMax
      ? badValue(form, text)
      : ok({ begin: { kind: 'in', seconds } })
  }
  const iso = /^([0-9]{4})-([0-9]{1,2})-([0-9]{1,2})(?:[t ](.+))?$/.exec(normalized)
  if (iso) return dated(text, form, { date: [iso[1], iso[2], iso[3]], clock: iso[4] })
  const parts = normalized.split(/[ ,-]+/)
  const clock = parts.find((part) => clockOf(part) !== undefined)
  const day = parts.find((part) => part !== clock)
  if (parts.length > 2 || (parts.length === 2 && (!clock || !day))) return badValue(form, text)
  const us = /^([0-9]{2})[./]?([0-9]{2})(?:[./]?([0-9]{2}))?$/.exec(day ?? '')
  if (us) return dated(text, form, { date: [us[3] && `20${us[3]}`, us[1], us[2]], clock })
  if (day === 'tomorrow') {
    return ok({ begin: { kind: 'at', tomorrow: true, ...clockOf(clock ?? 'midnight')! } })
  }
  const weekday = weekdays.findIndex((name) => day && day.length >= 3 && name.startsWith(day))
  if (weekday >= 0) return ok({ begin: { kind: 'at', weekday, ...clockOf(clock ?? 'midnight')! } })
  if (day === 'today' && clock === undefined) return ok({ begin: { kind: 'in', seconds: 0 } })
  if ((day === undefined || day === 'today') && clock !== undefined) {
    return ok({ begin: { kind: 'at', ...clockOf(clock)! } })
  }
  return badValue(form, text)
}

/** Reuses a parsed begin time for another option, such as the deadline. */
export function readAs(key: 'deadline' | 'startBy', read: Read): Read {
  return read.ok ? ok({ [key]: read.value.begin! }) : read
}

interface Dated {
  readonly date: readonly (string | undefined)[]
  readonly clock: string | undefined
}

function dated(text: string, form: string, { date, clock }: Dated): Read {
  const time = clockOf(clock ?? '00:00:00')
  const [year, month, day] = date.map((part) => (part === undefined ? undefined : Number(part)))
  return time ? checked({ year, month, day }, time, text, form) : badValue(form, text)
}

type Clock = Pick<LocalTime, 'hour' | 'minute' | 'second'> & { readonly millisecond?: number }

const namedClocks: ReadonlyMap<string, number> = new Map([
  ['midnight', 0],
  ['noon', 12],
  ['elevenses', 11],
  ['fika', 15],
  ['teatime', 16],
])

function clockOf(text: string): Clock | undefined {
  const named = namedClocks.get(text)
  if (named !== undefined) return { hour: named, minute: 0, second: 0 }
  const match = /^(\d\d?)(?::(\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?)?(am|pm)?$/.exec(text)
  const [, hours, minutes, seconds = '0', fraction, half] = match ?? []
  if (minutes === undefined && half === undefined) return undefined
  const shown = Number(hours)
  if (half !== undefined && (shown < 1 || shown > 12)) return undefined
  const hour = half === undefined ? shown : (shown % 12) + (half === 'pm' ? 12 : 0)
  const clock = {
    hour,
    minute: Number(minutes ?? '0'),
    second: Number(seconds),
    ...(fraction && { millisecond: Number(fraction.padEnd(3, '0').slice(0, 3)) }),
  }
  return clock.hour < 24 && clock.minute < 60 && clock.second < 60 ? clock : undefined
}

/** Parses the PBS form [[[[CC]YY]MM]DD]hhmm[.SS]. */
export function readPosixBegin(text: string): Read {
  const form = 'a time such as 2030 (today or tomorrow), 06121530 or 203006121530.00'
  const match = /^((?:[0-9]{2}){2,6})(?:\.([0-9]{2}))?$/.exec(text.trim())
  if (!match) return badValue(form, text)
  const digits = match[1]!
  const pairs = digits.match(/../g)!.map(Number)
  const [minute = 0, hour = 0, day, month, years, century] = pairs.toReversed()
  const year =
    years === undefined
      ? undefined
      : century === undefined
        ? (years > 68 ? 1_900 : 2_000) + years
        : century * 100 + years
  const second = Number(match[2] ?? '0')
  return bounded(checked({ year, month, day }, { hour, minute, second }, text, form), form, text)
}

/** Parses the Grid Engine form [[CC]YY]MMDDhhmm[.SS]. */
export function readGridEngineBegin(text: string): Read {
  if (/^([0-9]{2}){4,6}(\.[0-9]{2})?$/.test(text)) return readPosixBegin(text)
  return badValue('a time such as 06121530 or 203006121530.00', text)
}

/** Parses the LSF form [[[year:]month:]day:]hour:minute. */
export function readLsfBegin(text: string): Read {
  const form = '[[month:]day:]hour:minute such as 20:30 or 6:12:20:30'
  if (!/^[0-9]{1,4}(:[0-9]{1,2}){1,4}$/.test(text.trim())) return badValue(form, text)
  const [minute = 0, hour = 0, day, month, year] = text.trim().split(':').map(Number).toReversed()
  return bounded(checked({ year, month, day }, { hour, minute, second: 0 }, text, form), form, text)
}

type PartialDate = Readonly<Record<'year' | 'month' | 'day', number | undefined>>

function checked(date: PartialDate, clock: Clock, text: string, form: string): Read {
  const begin = {
    kind: 'at' as const,
    ...(date.year !== undefined && { year: date.year }),
    ...(date.month !== undefined && { month: date.month }),
    ...(date.day !== undefined && { day: date.day }),
    ...clock,
  }
  const { year = 2_000, month = 1, day = 1, hour, minute, second } = begin
  const isValid =
    year >= 1_970 &&
    month >= 1 &&
    month <= 12 &&
    day >= 1 &&
    monthStart(`${year}-${month}`) + day * dayMs <= monthStart(`${year}-${month + 1}`) &&
    hour < 24 &&
    minute < 60 &&
    second < 60
  return isValid ? ok({ begin }) : badValue(form, text)
}

/**
 * Returns the next matching time after `now`, the submitter's local time. The month and day may
 * overflow; the caller's date arithmetic normalizes them.
 */
export function nextTime(begin: BeginOption & { readonly kind: 'at' }, now: LocalTime): LocalTime {
  const { hour, minute, second } = begin
  const clock = { hour, minute, second }
  const later = secondsOfDay(clock) > secondsOfDay(now)
  if (begin.tomorrow) return { year: now.year, month: now.month, day: now.day + 1, ...clock }
  if (begin.weekday !== undefined) {
    const days = (begin.weekday - weekdayOf(now) + 7) % 7 || (later ? 0 : 7)
    return { year: now.year, month: now.month, day: now.day + days, ...clock }
  }
  if (begin.year !== undefined) {
    const { year, month = now.month, day = now.day } = begin
    return { year, month, day, ...clock }
  }
  if (begin.month !== undefined) {
    const day = begin.day ?? now.day
    const ahead = begin.month * 32 + day - (now.month * 32 + now.day)
    const year = ahead > 0 || (ahead === 0 && later) ? now.year : now.year + 1
    return { year, month: begin.month, day, ...clock }
  }
  if (begin.day !== undefined) {
    const ahead = begin.day - now.day
    const month = ahead > 0 || (ahead === 0 && later) ? now.month : now.month + 1
    return { year: now.year, month, day: begin.day, ...clock }
  }
  return { year: now.year, month: now.month, day: later ? now.day : now.day + 1, ...clock }
}

/** The first day of 1970 was a Thursday. */
function weekdayOf({ year, month, day }: LocalTime): number {
  return (Math.floor(monthStart(`${year}-${month}`) / dayMs) + day + 3) % 7
}

const two = (value: number): string => String(value).padStart(2, '0')

/** Formats a time zone as `UTC` or `UTC+01:00`. */
export function zoneText(utcOffsetMinutes: number): string {
  const minutes = Math.abs(utcOffsetMinutes)
  if (minutes === 0) return 'UTC'
  return `UTC${utcOffsetMinutes < 0 ? '-' : '+'}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`
}

function secondsOfDay({ hour, minute, second }: Clock): number {
  return hour * 3_600 + minute * 60 + second
}

export function beginText(begin: BeginOption): string {
  if (begin.kind === 'in') return `${formatDuration(begin.seconds)} after submission`
  const zone = begin.utcOffsetMinutes === undefined ? '' : ` ${zoneText(begin.utcOffsetMinutes)}`
  const clock = `${two(begin.hour)}:${two(begin.minute)}:${two(begin.second)}${zone}`
  if (begin.weekday !== undefined) return `the next ${weekdays[begin.weekday]}, at ${clock}`
  if (begin.tomorrow) return `the day after submission, at ${clock}`
  if (begin.day === undefined) return `the next ${clock}`
  const month = begin.month === undefined ? 'day' : two(begin.month)
  const year = begin.year === undefined ? '' : `${begin.year}-`
  return begin.month === undefined
    ? `${month} ${begin.day} of the month, at ${clock}`
    : `${year}${month}-${two(begin.day)} ${clock}`
}
