// Words for what a person or a project may still spend.

import type { AllowanceRow } from '../../node/http/api/users.ts'
import { credits, day } from '../base/output.ts'

/** What becomes of jobs when an allowance is spent. */
export const thenText = {
  stop: 'jobs wait',
  slow: 'jobs go last',
  warn: 'only told',
} as const satisfies Record<AllowanceRow['beyond'], string>

/** Its last day, by the calendar in UTC. */
export function lastDay({ untilEpochMs }: AllowanceRow): string {
  return day(untilEpochMs - 1)
}

/** `physics has 410.00 left until 2026-12-31`, and from nine tenths on what is spent */
export function allowanceText(row: AllowanceRow, user: string): string {
  const { project, left, held, gets, beyond, of, nearlySpent: nearly } = row
  const spent = String(BigInt(row.spent) + BigInt(row.granted ?? 0))
  const more =
    nearly && left !== undefined
      ? `: ${credits(nearly.spent)} of ${credits(nearly.gets)} are spent`
      : ''
  if (of !== undefined) {
    return `${project} has ${credits(left ?? '0')} left here, and asks ${of} for more${more}`
  }
  const rest =
    left === undefined
      ? `has spent ${credits(spent)} of ${credits(gets)}`
      : `has ${credits(left)} left`
  const isSlow = beyond === 'slow' && BigInt(spent) + BigInt(held) >= BigInt(gets)
  const last = isSlow ? '; jobs that it pays for go behind all others' : ''
  return `${project ?? user} ${rest} until ${lastDay(row)}${more}${last}`
}
