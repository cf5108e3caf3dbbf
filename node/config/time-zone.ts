// Converts a time zone name to the table of offset changes that the protocol uses. The rules come
// from the time zone database of Node.js.

import type { OffsetChange, Zone } from '../../protocol/rules/jobs/hours.ts'

export interface NamedZone extends Zone {
  /** Time zone name. Absent for UTC and for a fixed offset. */
  readonly timeZone?: string
}

/** The range is fixed, so that the meaning of a config does not depend on when it is read. */
const tableRange = { fromMs: Date.UTC(2025, 0, 1), untilMs: Date.UTC(2075, 0, 1) }

const namePattern = /^[A-Za-z][A-Za-z0-9/_+-]{0,63}$/

/** Returns undefined if no zone has this name. */
export function zoneNamed(name: string): NamedZone | undefined {
  if (name === 'UTC') return { offsetMinutes: 0 }
  const first = rangeStartIn(name)
  if (!first) return undefined
  const offsetChanges: OffsetChange[] = []
  let change = first.getTimeZoneTransition('next')
  while (change && change.epochMilliseconds <= tableRange.untilMs) {
    offsetChanges.push({ at_ms: change.epochMilliseconds, offset_minutes: offsetOf(change) })
    change = change.getTimeZoneTransition('next')
  }
  const offsetMinutes = offsetOf(first)
  return { timeZone: name, offsetMinutes, ...(offsetChanges.length > 0 && { offsetChanges }) }
}

/** Returns the zone of `TZ` or /etc/localtime, or UTC if that zone has no name. */
export function machineTimeZone(): string {
  const name = Temporal.Now.timeZoneId()
  return rangeStartIn(name) ? name : 'UTC'
}

/** Converts an offset such as `+01:00` to minutes. */
export function parseOffset(text: string): number | undefined {
  if (!/^[+-](0\d|1[0-4]):[0-5]\d$/.test(text)) return undefined
  const minutes = Number(text.slice(1, 3)) * 60 + Number(text.slice(4))
  return text.startsWith('-') ? 0 - minutes : minutes
}

function offsetOf({ offsetNanoseconds }: Temporal.ZonedDateTime): number {
  return offsetNanoseconds / 60e9
}

function rangeStartIn(name: string): Temporal.ZonedDateTime | undefined {
  if (!namePattern.test(name)) return undefined
  try {
    // `Temporal` lacks abbreviations such as JST, and would take the zone from a time such as T12Z.
    const { timeZone } = new Intl.DateTimeFormat('en-US', { timeZone: name }).resolvedOptions()
    return Temporal.Instant.fromEpochMilliseconds(tableRange.fromMs).toZonedDateTimeISO(timeZone)
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}
