// Describes an unconfirmed step of the system clock, for the log, `health` and `admin clock`.

import { formatDuration, minuteMs } from '../../base/units.ts'
import type { ClockStep } from '../health.ts'

export function clockStepText({ byMs, isProvisional, acceptedInMs }: ClockStep): string {
  const by = inMinutes(Math.abs(byMs))
  const state = isProvisional
    ? `the system clock is ${by} ${byMs > 0 ? 'later' : 'earlier'} than when the site last ran, ` +
      'so the site runs only local jobs, and expires and deletes nothing'
    : `the system clock was set ${by} ${byMs > 0 ? 'ahead' : 'back'}, and the site keeps its own time`
  return acceptedInMs === undefined
    ? `${state}; other sites contradict the system clock`
    : `${state}; unless other sites confirm it sooner, the system clock is accepted in ${inMinutes(acceptedInMs)}`
}

function inMinutes(milliseconds: number): string {
  return formatDuration(60 * Math.max(1, Math.round(milliseconds / minuteMs)))
}
