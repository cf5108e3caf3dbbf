// Converts times in the process's time zone. The command line and the console pages import this file.

import type { TimeZone } from '../../protocol/scripts/job-times.ts'
import { zoneText } from '../../protocol/scripts/options/begin-time.ts'

export const localZone: TimeZone = {
  localTimeOf(epochMs) {
    const date = new Date(epochMs)
    const [year, month, day] = [date.getFullYear(), date.getMonth() + 1, date.getDate()]
    const [hour, minute, second] = [date.getHours(), date.getMinutes(), date.getSeconds()]
    return { year, month, day, hour, minute, second }
  },
  epochMsOf: ({ year, month, day, hour, minute, second }) =>
    new Date(year, month - 1, day, hour, minute, second).getTime(),
}

/** Formats the UTC offset that applies at a time, such as `UTC+01:00`. */
export function localZoneText(epochMs: number): string {
  return zoneText(-new Date(epochMs).getTimezoneOffset())
}
