// The keys of [failover], which lets a standby on another machine take over the site.

import * as v from 'valibot'
import { parseDurationSeconds } from '../../protocol/base/units.ts'
import * as fields from './fields.ts'
import { key } from './fields.ts'

export interface FailoverConfig {
  /** Time without a rename of the leader token after which a standby takes over. */
  readonly afterSeconds: number | 'off'
}

export const failoverSchema = v.object({
  timeout: key(
    'Time for which the leader may be silent before a standby takes over. With a time, the data ' +
      "directory must be on a shared file system, and 'gridnode start' on a second machine " +
      'runs a standby.',
    fields.textAs('"off" or a time from 5s to 10m', (text) => {
      if (text === 'off') return text
      const seconds = parseDurationSeconds(text) ?? 0
      return seconds >= 5 && seconds <= 600 ? seconds : undefined
    }),
    'off',
  ),
})
