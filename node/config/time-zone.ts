// Converts a time zone name to the table of offset changes that the protocol uses. The rules come
// from the time zone database of Node.js.

import { minuteMs } from '../../protocol/base/units.ts'
import type { OffsetChange, Zone } from '../../protocol/rules/jobs/hours.ts'

export interface NamedZone extends Zone {
  /** Time zone name. Absent for UTC and for a fixed offset. */
  readonly timeZone?: string
}

/** No zone changes its offset twice within this time. */
const stepMs = 7 * 24 * 60 * minuteMs
/** The range is fixed, so that the meaning of a config does not depend on when it is read. */
const tableRange = { fromMs: Date.UTC(2025, 0, 1), untilMs: Date.UTC(2075, 0, 1) }

const namePattern = /^[A-Za-z][A-Za-z0-9/_+-]{0,63}$/

/**
 * Cached because health checks reread the config repeatedly, and building a table takes thousands
 * of lookups.
 */
let lastZone: NamedZone | undefined

/** Returns undefined if no zone has this name. */
export function zoneNamed(name: string): NamedZone | undefined {
  if (name === 'UTC') return { offsetMinutes: 0 }
  if (lastZone?.timeZone === name) return lastZone
  const offsetOf = offsetReader(name)
  if (!offsetOf) return undefined
  const offsetMinutes = offsetOf(tableRange.fromMs)
  const offsetChanges: OffsetChange[] = []
  for (let at = tableRange.fromMs, before = offsetMinutes; at < tableRange.untilMs; at += stepMs) {
    const after = offsetOf(at + stepMs)
    if (after === before) continue
    let [low, high] = [at / minuteMs, (at + stepMs) / minuteMs]
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (offsetOf(middle * minuteMs) === before) low = middle
      else high = middle
    }
    offsetChanges.push({ at_ms: high * minuteMs, offset_minutes: after })
    before = after
  }
  lastZone = { timeZone: name, offsetMinutes, ...(offsetChanges.length > 0 && { offsetChanges }) }
  return lastZone
}

/** Returns the zone of `TZ` or /etc/localtime, or UTC if that zone has no name. */
export function machineTimeZone(): string {
  const name = new Intl.DateTimeFormat().resolvedOptions().timeZone as string | undefined
  return name !== undefined && offsetReader(name) ? name : 'UTC'
}

/** Converts an offset such as `+01:00` to minutes. */
export function parseOffset(text: string): number | undefined {
  if (!/^[+-](0\d|1[0-4]):[0-5]\d$/.test(text)) return undefined
  const minutes = Number(text.slice(1, 3)) * 60 + Number(text.slice(4))
  return text.startsWith('-') ? 0 - minutes : minutes
}

function offsetReader(timeZone: string): ((epochMs: number) => number) | undefined {
  if (!namePattern.test(timeZone)) return undefined
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
    // The text ends with `GMT+01:00`, or with `GMT` alone.
    return (epochMs) => parseOffset(format.format(epochMs).slice(-6)) ?? 0
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}
