// Defines what a host knows of its batch scheduler's calendar [RENT-16].

import type { SiteName } from '../../base/ids.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { QueueCalendar } from '../../rules/market/calendar.ts'

export interface CalendarRecord {
  /** The last successful read. */
  readonly known?: { readonly epochMs: number; readonly queues: readonly QueueCalendar[] }
  readonly lastReadFailed?: boolean
  /** The next call from this time on requests another read. */
  readonly dueEpochMs: number
  readonly isReading: boolean
  /** The calls that wait for the read. */
  readonly calls: readonly Announcement[]
  /** Oldest first. */
  readonly refused: readonly RefusedBooking[]
}

/** A booking for which the scheduler had no resources. */
export interface RefusedBooking {
  readonly epochMs: number
  readonly home: SiteName
  readonly startEpochMs: number
  readonly walltimeSeconds: number
  readonly machines: number
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
}
