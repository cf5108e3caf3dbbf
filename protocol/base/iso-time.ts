// Formats timestamps in UTC. `protocol/` has no access to a clock or a time zone.

import { dateTimeText } from './months.ts'

export { dateTimeText as isoTime }

/** Formats as `2026-11-20 12:04:31Z`, for messages. Clients convert this form to local time. */
export function timeText(epochMs: number): string {
  return `${dateTimeText(epochMs).slice(0, 19).replace('T', ' ')}Z`
}
