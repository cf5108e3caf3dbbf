// Health checks of the clock: an unconfirmed step, and statements that are dated in the future.

import { clockStepText } from '../../protocol/api/clock-text.ts'
import { timeText } from '../../protocol/base/iso-time.ts'
import { dayMs } from '../../protocol/base/units.ts'
import { sorted } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import type { HealthFacts } from './health-facts.ts'

export function checkClockStep({ clockStep }: HealthFacts): Found | undefined {
  return (
    clockStep && {
      text: clockStepText(clockStep),
      todo: 'correct the system clock, or if it is right, run gridnode admin clock --confirm',
      sinceEpochMs: clockStep.sinceEpochMs,
    }
  )
}

/** [CLOCK-7] */
export function checkFutureDates({ tables, self, now }: HealthFacts): Found | undefined {
  const prefix = `${self.site}>`
  const ahead = sorted(tables, 'ledgerDirections').filter(
    ([key, { at }]) => key.startsWith(prefix) && key !== `${prefix}*` && at > now + dayMs,
  )
  if (ahead.length === 0) return undefined
  const sites = ahead.slice(0, 5).map(([key]) => key.slice(prefix.length))
  const until = timeText(Math.max(...ahead.map(([, { at }]) => at)))
  return {
    text: `a clock was once ahead, so statements to ${sites.join(', ')} are dated up to ${until}`,
    todo: 'if these sites run 0.4.0 or earlier, they must upgrade to run jobs here',
    count: ahead.length,
  }
}
