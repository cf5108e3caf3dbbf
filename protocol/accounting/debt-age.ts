// Computes the age of a debt and its overdue part. Payments, and work in the opposite direction,
// cover the oldest charges first, so a debt consists of the newest charges that add up to it.

import { monthAfter, monthOf, monthStart } from '../base/months.ts'
import { dayMs } from '../base/units.ts'

export interface Charge {
  readonly epochMs: number
  readonly amount: bigint
}

export interface DebtAge {
  /** The time of the oldest unpaid charge, and its due date. */
  readonly sinceEpochMs: number
  readonly dueEpochMs: number
  /** Microcredits. */
  readonly overdue: bigint
}

/** Returns the start of the due day, in UTC. All charges of a month have the same due date. */
export function dueDateOfCharge(epochMs: number, termSeconds: number): number {
  const monthEndEpochMs = monthStart(monthAfter(monthOf(epochMs))) - 1
  return Math.floor((monthEndEpochMs + termSeconds * 1_000) / dayMs) * dayMs
}

/**
 * Computes the age of a debt. Any part that the charges do not cover dates from `otherwiseEpochMs`.
 * An amount is overdue once its due day has ended.
 */
export function ageOfDebt(
  debt: bigint,
  charges: readonly Charge[],
  {
    termSeconds,
    nowEpochMs,
    otherwiseEpochMs,
  }: {
    readonly termSeconds: number
    readonly nowEpochMs: number
    readonly otherwiseEpochMs: number
  },
): DebtAge {
  const newestFirst = charges.toSorted((a, b) => b.epochMs - a.epochMs)
  let [left, overdue, sinceEpochMs] = [debt, 0n, Number.MAX_SAFE_INTEGER]
  for (const { epochMs, amount } of [...newestFirst, { epochMs: otherwiseEpochMs, amount: debt }]) {
    const unpaid = amount < left ? amount : left
    if (unpaid <= 0n) continue
    left -= unpaid
    sinceEpochMs = Math.min(sinceEpochMs, epochMs)
    if (nowEpochMs >= dueDateOfCharge(epochMs, termSeconds) + dayMs) overdue += unpaid
  }
  return { sinceEpochMs, dueEpochMs: dueDateOfCharge(sinceEpochMs, termSeconds), overdue }
}
