// Health checks of the clock: an unconfirmed step, skew, and statements with future dates.

import { clockStepText } from '../../protocol/api/text/clock-text.ts'
import { timeText } from '../../protocol/base/iso-time.ts'
import { isoTime } from '../../protocol/base/months.ts'
import { dayMs, formatDuration, minuteMs } from '../../protocol/base/units.ts'
import { sorted } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import { clockOffsets } from '../views/site/clock-offsets.ts'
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
    todo: 'check that the clock is correct now; the dates need no repair',
    count: ahead.length,
  }
}

export function checkClockSkew({ tables, self, now }: HealthFacts): Found | undefined {
  const offsets = clockOffsets(tables, self.site)
  const off = offsets
    .filter(({ aheadMs }) => Math.abs(aheadMs) > minuteMs)
    .toSorted((a, b) => Math.abs(b.aheadMs) - Math.abs(a.aheadMs))
  const [worst] = off
  if (!worst) return undefined
  const by = `${formatDuration(Math.round(Math.abs(worst.aheadMs) / 1_000))} ${worst.aheadMs > 0 ? 'ahead of' : 'behind'}`
  // With only one peer it is impossible to determine which clock is wrong.
  const isOurs = offsets.length > 1 && 2 * off.length > offsets.length
  return {
    text: isOurs
      ? `this machine's clock is ${by} most other sites (${isoTime(now).replace(/\.\d+/, '')})`
      : `this machine's clock is ${by} that of ${worst.site}`,
    todo: 'timedatectl',
    count: off.length,
  }
}
