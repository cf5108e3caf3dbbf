// Parses a job's begin time in each scheduler's format: either relative to submission, or a partial
// local time. `nextTime` completes a partial time from the submitter's clock.

import { ok } from '../../base/outcome.ts'
import { formatDuration } from '../../base/units.ts'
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

/**
 * Parses Slurm's forms: now+1hour, 16:00, noon, tomorrow, 2030-01-20T12:34:00, 01/20/30-12:34,
 * 0120.
 */
export function readSlurmBegin(text: string): Read {
  const form = 'a time such as now+1hour, 16:00, tomorrow or 2030-01-20T12:34:00'
  const normalized = text.trim().toLowerCase()
  const relative = /^now(?:\s*\+\s*([0-9]{1,9})\s*([a-z]*))?$/.exec(normalized)
  if (relative) {
    const unit = relative[2] ?? ''
    const factor = unit === '' ? 1 : unitSeconds.find(([name]) => name.startsWith(unit))?.[1]
    const seconds = Number(relative[1] ?? '0') * (factor ?? secondsMax + 1)
    return seconds > secondsMax ? badValue(form, text) : ok({ begin: { kind: 'in', seconds } })
  }
  const iso = /^([0-9]{4})-([0-9]{2})-([0-9]{2})(?:t(.+))?$/.exec(normalized)
  if (iso) return dated(text, form, { date: [iso[1], iso[2], iso[3]], clock: iso[4] })
  const parts = normalized.split(/[\s-]+/)
  const clock = parts.find((part) => clockOf(part) !== undefined)
  const day = parts.find((part) => part !== clock)
  if (parts.length > 2 || (parts.length === 2 && (!clock || !day))) return badValue(form, text)
  const us = /^([0-9]{2})[./]?([0-9]{2})(?:[./]?([0-9]{2}))?$/.exec(day ?? '')
  if (us) return dated(text, form, { date: [us[3] && `20${us[3]}`, us[1], us[2]], clock })
  if (day === 'tomorrow') {
    return ok({ begin: { kind: 'at', tomorrow: true, ...clockOf(clock ?? 'midnight')! } })
  }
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

type Clock = Pick<LocalTime, 'hour' | 'minute' | 'second'>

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
  const match = /^([0-9]{1,2}):([0-9]{2})(?::([0-9]{2}))?(am|pm)?$/.exec(text)
  if (!match) return undefined
  const [half, shown] = [match[4], Number(match[1])]
  if (half !== undefined && (shown < 1 || shown > 12)) return undefined
  const hour = half === undefined ? shown : (shown % 12) + (half === 'pm' ? 12 : 0)
  const clock = { hour, minute: Number(match[2]), second: Number(match[3] ?? '0') }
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
  return checked({ year, month, day }, { hour, minute, second }, text, form)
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
  return checked({ year, month, day }, { hour, minute, second: 0 }, text, form)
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
    year < 2_200 &&
    month >= 1 &&
    month <= 12 &&
    day >= 1 &&
    day <= 31 &&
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

function secondsOfDay({ hour, minute, second }: Clock): number {
  return hour * 3_600 + minute * 60 + second
}

export function beginText(begin: BeginOption): string {
  if (begin.kind === 'in') return `${formatDuration(begin.seconds)} after submission`
  const two = (value: number): string => String(value).padStart(2, '0')
  const clock = `${two(begin.hour)}:${two(begin.minute)}:${two(begin.second)}`
  if (begin.tomorrow) return `the day after submission, at ${clock}`
  if (begin.day === undefined) return `the next ${clock}`
  const month = begin.month === undefined ? 'day' : two(begin.month)
  const year = begin.year === undefined ? '' : `${begin.year}-`
  return begin.month === undefined
    ? `${month} ${begin.day} of the month, at ${clock}`
    : `${year}${month}-${two(begin.day)} ${clock}`
}
