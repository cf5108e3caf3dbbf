// Sums the archived usage records of each user by day, so that the last month's spending can be
// shown without reading them.

import { monthStart } from '../../base/months.ts'
import { clampMicrocredits } from '../../base/units.ts'
import { dayOf } from '../../rules/ledger/digest.ts'
import { failedTaskCost } from '../../rules/ledger/failed-task-cost.ts'
import type { JobUsage } from '../model/log-records.ts'
import type { Turn } from '../model/turn.ts'

export const spentDaysMax = 30
export const costliestMax = 5

export function spentDayKey(day: number, user: string): string {
  return `${day}/${user}`
}

/** A charge that arrived in the month after the last task is dated to the start of that month. */
export function timeOfUsage({ ran, month }: JobUsage): number {
  return ran?.endedEpochMs ?? monthStart(month)
}

export function lostBy({ tasks, failed, core_s, failed_s, amount }: JobUsage): bigint {
  return failedTaskCost({ tasks, failed, coreSeconds: core_s, failedSeconds: failed_s, amount })
}

/** Adds a record to the sum of its day, or subtracts it. */
export function sumUsage(view: Turn['view'], key: string, record: JobUsage, sign: 1n | -1n): void {
  const { user, amount } = record
  const day = dayOf(timeOfUsage(record))
  const known = view.get('spentDays', spentDayKey(day, user))
  if (!known && sign < 0n) return
  const lost = clampMicrocredits(lostBy(record))
  const others = known?.costliest.filter((one) => one.key !== key) ?? []
  const costliest = sign > 0n && lost > 0n ? [...others, { key, lost }] : others
  view.put('spentDays', spentDayKey(day, user), {
    user,
    day,
    amount: clampMicrocredits((known?.amount ?? 0n) + sign * amount),
    lost: clampMicrocredits((known?.lost ?? 0n) + sign * lost),
    costliest: costliest.sort((a, b) => Number(b.lost - a.lost)).slice(0, costliestMax),
  })
}

/** Deletes the sums that are too old to be shown, and all those of `erased`. */
export function purgeSpentDays({ view, now }: Turn, erased?: string): void {
  for (const [key, { user, day }] of Array.from(view.entries('spentDays'))) {
    if (user === erased || day <= dayOf(now) - spentDaysMax) view.remove('spentDays', key)
  }
}
