// Converts typed times, such as a job's begin time and deadline, to timestamps. The caller provides the
// submitter's clock and time zone.

import { isoTime, monthStart } from '../base/months.ts'
import { ok, refuse, type Outcome } from '../base/outcome.ts'
import type { JobChange } from '../rules/jobs/request.ts'
import { delaySeconds, nextTime, readDistantTime, type LocalTime } from './options/begin-time.ts'
import type { BeginOption, JobOptions } from './options/job-options.ts'

export interface TimeZone {
  localTimeOf(epochMs: number): LocalTime
  /** The month and day may overflow. */
  epochMsOf(time: LocalTime): number
}

export interface SubmitterClock {
  readonly nowEpochMs: number
  readonly zone: TimeZone
}

export interface PastTime {
  readonly option: string
  readonly epochMs: number
}

/** Returns the deadline and the latest start, which `timelessConstraints` omits. */
export function timeConstraints(
  { deadline, startBy }: JobOptions,
  clock: SubmitterClock,
): Outcome<Pick<JobChange, 'deadline_ms' | 'start_by_ms'>, PastTime> {
  const ends = deadline && futureEpochMs('deadline', deadline, clock)
  if (ends && !ends.ok) return ends
  const starts = startBy && futureEpochMs('start-by', startBy, clock)
  if (starts && !starts.ok) return starts
  return ok({
    ...(ends && { deadline_ms: ends.value }),
    ...(starts && { start_by_ms: starts.value }),
  })
}

export function futureEpochMs(
  option: string,
  time: BeginOption,
  clock: SubmitterClock,
): Outcome<number, PastTime> {
  const epochMs = epochMsOf(time, clock)
  return epochMs > clock.nowEpochMs ? ok(epochMs) : refuse({ option, epochMs })
}

/** A time with a UTC offset of its own does not depend on the submitter's time zone. */
export function epochMsOf(time: BeginOption, clock: SubmitterClock): number {
  if (time.kind === 'in') return clock.nowEpochMs + time.seconds * 1_000
  const zone = zoneOf(time, clock)
  const next = nextTime(time, zone.localTimeOf(clock.nowEpochMs))
  return zone.epochMsOf(next) + (time.millisecond ?? 0)
}

/**
 * Parses a time in a query of past events, or returns undefined. It may also be `now-2hours` or
 * `yesterday`. An omitted year or date is the current one, and a weekday is the most recent one.
 */
export function parsePastTime(text: string, clock: SubmitterClock): number | undefined {
  const typed = text
    .trim()
    .toLowerCase()
    .replace(/^today$/, 'midnight')
  // Unlike a delay, this may exceed a year.
  const agoSeconds = delaySeconds(/^now ?- ?(.+)$/.exec(typed)?.[1] ?? '')
  if (agoSeconds !== undefined) return Math.max(0, clock.nowEpochMs - agoSeconds * 1_000)
  const mirrored = typed.replace('yesterday', 'tomorrow')
  const direction = mirrored === typed ? 1 : -1
  const read = readDistantTime(mirrored)
  if (!read.ok) return undefined
  const time = read.value.begin!
  if (time.kind === 'in') return clock.nowEpochMs + time.seconds * 1_000
  const zone = zoneOf(time, clock)
  const now = zone.localTimeOf(clock.nowEpochMs)
  const day =
    time.weekday === undefined
      ? now.day + (time.tomorrow ? direction : 0)
      : nextTime(time, now).day - 7
  return zone.epochMsOf({ ...now, day, ...time }) + (time.millisecond ?? 0)
}

function zoneOf(
  { utcOffsetMinutes }: BeginOption & { readonly kind: 'at' },
  clock: SubmitterClock,
): TimeZone {
  return utcOffsetMinutes === undefined ? clock.zone : fixedZone(utcOffsetMinutes)
}

export function fixedZone(utcOffsetMinutes: number): TimeZone {
  const offsetMs = utcOffsetMinutes * 60_000
  return {
    localTimeOf(epochMs) {
      const parts = isoTime(epochMs + offsetMs).split(/\D/)
      const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = parts.map(Number)
      return { year, month, day, hour, minute, second }
    },
    epochMsOf({ year, month, day, hour, minute, second }) {
      const seconds = (((day - 1) * 24 + hour) * 60 + minute) * 60 + second
      return monthStart(`${year}-${month}`) + seconds * 1_000 - offsetMs
    },
  }
}
