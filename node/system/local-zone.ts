// Converts times in the process's time zone. The command line and the console pages import this file.

import type { TimeZone } from '../../protocol/scripts/job-times.ts'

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
