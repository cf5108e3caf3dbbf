// Describes the remaining allowance of a user or a project.

import { lastDay, type AllowanceRow } from '../../protocol/api/users.ts'
import { amountText } from '../../protocol/base/amount-text.ts'
import { termText } from '../../protocol/rules/jobs/users/term.ts'

/** The effect on jobs when an allowance is exhausted. */
export const exhaustedText = {
  stop: 'jobs wait',
  slow: 'low priority',
  warn: 'warn only',
} as const satisfies Record<AllowanceRow['beyond'], string>

/** Describes an allowance that needs attention. */
export function allowanceWarning(row: AllowanceRow, user: string): string {
  return `${row.nearlySpent ? 'nearly exhausted: ' : ''}${allowanceText(row, user)}`
}

/**
 * Formats a line such as `physics has 410.00 cr left until 2026-12-31`, plus spending from 90% on.
 */
export function allowanceText(row: AllowanceRow, user: string): string {
  const { project, left, held, gets, beyond, of, nearlySpent: nearly, term } = row
  if (term && term.state !== 'active') {
    const effect = term.state === 'pending' ? '; its jobs wait until then' : ''
    return `the allocation of ${project ?? user} ${termText(term, term.state)}${effect}`
  }
  const spent = String(BigInt(row.spent) + BigInt(row.granted ?? 0))
  const more =
    nearly && left !== undefined
      ? `: ${amountText(nearly.spent)} of ${amountText(nearly.gets)} spent`
      : ''
  if (of !== undefined) {
    return (
      `${project} has ${amountText(left ?? '0')} left at this site and requests more from ` +
      `${of}${more}`
    )
  }
  const rest =
    left === undefined
      ? `has spent ${amountText(spent)} of ${amountText(gets)}`
      : `has ${amountText(left)} left`
  const isSlow = beyond === 'slow' && BigInt(spent) + BigInt(held) >= BigInt(gets)
  const last = isSlow ? '; its jobs have the lowest priority' : ''
  return `${project ?? user} ${rest} until ${lastDay(row)}${more}${last}`
}
