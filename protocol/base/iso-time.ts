// Formats timestamps in UTC. `protocol/` has no access to a clock or a time zone.

import { isoTime } from './months.ts'

/** Formats as `2026-11-20 12:04:31Z`, for messages. Clients convert this form to local time. */
export function timeText(epochMs: number): string {
  return `${isoTime(epochMs).slice(0, 19).replace('T', ' ')}Z`
}
