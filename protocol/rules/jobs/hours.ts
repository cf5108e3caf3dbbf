// Parses weekly hours such as `mon-fri 18:00-08:00`, and computes when they open and close in a
// time zone with daylight saving.
//
// Invariant: hours are open exactly when the local clock shows a time within them. A night is
// therefore an hour shorter or longer when the offset changes during it.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { minuteMs } from '../../base/units.ts'

/** An interval of the week, in minutes from Monday 00:00; `until` may be in the next week. */
export interface Span {
  readonly from: number
  readonly until: number
}

export interface OffsetChange {
  readonly at_ms: number
  readonly offset_minutes: number
}

/** A time zone as data, so that the protocol needs no time zone database. */
export interface Zone {
  /** Offset east of UTC before the first change. */
  readonly offsetMinutes: number
  /** In chronological order; absent if the offset is fixed. */
  readonly offsetChanges?: readonly OffsetChange[] | undefined
}

const dayMinutes = 24 * 60
const weekMinutes = 7 * dayMinutes
/** 1 January 1970 was a Thursday. */
const firstMonday = 4 * dayMinutes
const days = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun']

/** Returns the offset at a given time and the time of its next change (`Infinity` if none). */
export function offsetAt(
  zone: Zone,
  atMs: number,
): { readonly minutes: number; readonly untilMs: number } {
  let minutes = zone.offsetMinutes
  for (const change of zone.offsetChanges ?? []) {
    if (change.at_ms > atMs) return { minutes, untilMs: change.at_ms }
    minutes = change.offset_minutes
  }
  return { minutes, untilMs: Infinity }
}

/** Returns the local weekday and time of day, such as `sat` and `14:05`. */
export function weekTime(
  atMs: number,
  zone: Zone,
): { readonly day: string; readonly time: string } {
  const minute = minuteOfWeek(atMs, offsetAt(zone, atMs).minutes)
  return { day: days[Math.floor(minute / dayMinutes)]!, time: clockText(minute % dayMinutes) }
}

/** Returns the next opening time, or `nowMs` if open. An empty list of spans is always open. */
export function opensAt(hours: readonly Span[], nowMs: number, zone: Zone): number {
  for (let at = nowMs; ;) {
    const { minutes, untilMs } = offsetAt(zone, at)
    const opens = opensAtOffset(hours, at, minutes)
    if (opens < untilMs) return opens
    at = untilMs
  }
}

/**
 * Returns the next closing time, `nowMs` if closed, or undefined if always open. Adjacent spans are
 * merged.
 */
export function closesAt(hours: readonly Span[], nowMs: number, zone: Zone): number | undefined {
  for (let at = nowMs; ;) {
    const { minutes, untilMs } = offsetAt(zone, at)
    const closes = closesAtOffset(hours, at, minutes)
    if (closes === undefined || closes < untilMs) return closes
    at = untilMs
  }
}

/** Returns the longest continuous open period at a fixed offset, or `Infinity` if always open. */
export function longestOpenMs(hours: readonly Span[]): number {
  return Math.max(
    0,
    ...hours.map(({ from }) => {
      const opens = (firstMonday + from) * minuteMs
      return (closesAtOffset(hours, opens, 0) ?? Infinity) - opens
    }),
  )
}

function minuteOfWeek(nowMs: number, offsetMinutes: number): number {
  const minute = Math.floor(nowMs / minuteMs) + offsetMinutes
  return (((minute - firstMonday) % weekMinutes) + weekMinutes) % weekMinutes
}

function opensAtOffset(hours: readonly Span[], nowMs: number, offsetMinutes: number): number {
  if (hours.length === 0) return nowMs
  const ofWeek = minuteOfWeek(nowMs, offsetMinutes)
  let wait = weekMinutes
  for (const { from, until } of hours) {
    for (const at of [ofWeek, ofWeek + weekMinutes]) {
      if (at >= from && at < until) return nowMs
    }
    const ahead = (from - ofWeek + weekMinutes) % weekMinutes
    wait = Math.min(wait, ahead)
  }
  return (Math.floor(nowMs / minuteMs) + wait) * minuteMs
}

function closesAtOffset(
  hours: readonly Span[],
  nowMs: number,
  offsetMinutes: number,
): number | undefined {
  if (hours.length === 0) return undefined
  if (opensAtOffset(hours, nowMs, offsetMinutes) > nowMs) return nowMs
  const ofWeek = minuteOfWeek(nowMs, offsetMinutes)
  let end = ofWeek
  for (;;) {
    const before = end
    for (const { from, until } of hours) {
      for (const weeks of [0, weekMinutes]) {
        if (from + weeks <= end && until + weeks > end) end = until + weeks
        // A span at the end of a week may extend into the next.
        if (from - weeks <= end && until - weeks > end) end = until - weeks
      }
    }
    if (end - ofWeek >= weekMinutes) return undefined
    if (end === before) return (Math.floor(nowMs / minuteMs) + end - ofWeek) * minuteMs
  }
}

/** One day or one range of days, with a time of day. */
export interface HoursPart {
  /** The canonical form, as offers have it: no commas, and two digits for the hour. */
  readonly text: string
  /** One for each day. */
  readonly spans: readonly Span[]
}

type Parsed<T> = Outcome<T, { readonly detail: string }>

/** Parses hours such as `mon-fri 8:00-18:00`, `sat,sun` or `12:00-13:00`: one span for each day. */
export function parseHours(text: string): Parsed<readonly Span[]> {
  const parts = parseHoursParts(text)
  return parts.ok ? ok(parts.value.flatMap(({ spans }) => spans)) : parts
}

const hoursPattern = /^([a-z][a-z, -]{1,62}[a-z])?\s*(?:(\d\d?):([0-5]\d)-(\d\d?):([0-5]\d))?$/

/** Like `parseHours`, but returns one part for each entry in the list of days. */
export function parseHoursParts(text: string): Parsed<readonly HoursPart[]> {
  const form = 'expected days and hours such as "mon-fri 18:00-08:00", "sat-sun" or "12:00-13:00"'
  const bad = refuse({ detail: `${form}, got ${JSON.stringify(text)}` })
  const match = hoursPattern.exec(text.trim().toLowerCase())
  if (!match || text.trim() === '') return bad
  const [, dayList, h1, m1 = '00', h2 = '24', m2 = '00'] = match
  const [from, until] = [Number(h1 ?? 0) * 60 + Number(m1), Number(h2) * 60 + Number(m2)]
  if (from >= dayMinutes || until > dayMinutes) return bad
  const times = h1 === undefined ? '' : `${clockText(from)}-${clockText(until)}`
  // A span that crosses midnight ends on the next day.
  const end = until > from ? until : until + dayMinutes
  const parts: HoursPart[] = []
  for (const range of dayList?.split(/ *, */) ?? [undefined]) {
    const chosen = daysOf(range ?? 'mon-sun')
    if (!chosen) return bad
    parts.push({
      text: `${range ?? ''} ${times}`.trim(),
      spans: chosen
        .map((day) => day * dayMinutes)
        .map((at) => ({ from: at + from, until: at + end })),
    })
  }
  return ok(parts)
}

/** Expands a range of days: `fri-mon` yields 4, 5, 6 and 0. */
function daysOf(range: string): readonly number[] | undefined {
  const ends = range.split('-').map((name) => days.indexOf(name))
  const [first = -1, last = first] = ends
  if (ends.length > 2 || first < 0 || last < 0) return undefined
  return Array.from({ length: ((last - first + 7) % 7) + 1 }, (_, at) => (first + at) % 7)
}

function clockText(minutes: number): string {
  const two = (count: number): string => String(count).padStart(2, '0')
  return `${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`
}
