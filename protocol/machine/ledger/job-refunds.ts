// Returns the cost of a job to its payer, for a manual refund or a host's credit note [ALLOW-8].
//
// Invariant: a job's refunds never exceed its cost. A manual refund is an advance on later credit
// notes, so the two together return an amount only once.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { monthAfter, monthOf } from '../../base/months.ts'
import { clampMicrocredits } from '../../base/units.ts'
import {
  longestPeriodMonths,
  monthsOfPeriod,
  type Payer,
} from '../../rules/jobs/users/allowance.ts'
import { isOver, termState } from '../../rules/jobs/users/term.ts'
import type { CreditNote } from '../../rules/ledger/billing-references.ts'
import type { JobUsage } from '../model/log-records.ts'
import { payerOf } from '../model/payers.ts'
import { jobUsageOf, putJobUsage } from './job-usage.ts'
import { addUsed, type SpendingWriter } from './spending.ts'
import { timeOfUsage } from './spent-days.ts'
import { chargeTerm, termSpent } from './term-spending.ts'
import { countRefund } from './usage-months.ts'

type Records = readonly (readonly [key: string, record: JobUsage])[]

/** Refunds the records of one job in order. Returns the part that the payer can spend again. */
export function refundJob(turn: SpendingWriter, records: Records, amount: bigint): bigint {
  const { view, now } = turn
  const oldest = monthAfter(monthOf(now), 1 - longestPeriodMonths)
  let [left, restored] = [amount, 0n]
  for (const [key, record] of records) {
    const part = smaller(left, unrefunded(record))
    if (part === 0n) continue
    left -= part
    countRefund(turn, { key, record }, clampMicrocredits(part))
    if (record.month >= oldest) addUsed(turn, record, -part)
    const payer = !record.granted && payerOf(turn, { user: record.user, project: record.project })
    if (payer) restored += restore(turn, payer, record, part)
    const job = view.get('jobs', record.job)
    if (job)
      view.put('jobs', job.id, { ...job, refunded: clampMicrocredits((job.refunded ?? 0n) + part) })
  }
  return restored
}

/** Applies a credit note, up to what its author has charged for the job. Returns the refund. */
export function creditJob(turn: SpendingWriter, host: SiteName, note: CreditNote): bigint {
  const { view } = turn
  const isCredited = ({ site, granted }: JobUsage): boolean =>
    site === host && (note.grant === '' || granted === 1)
  const newestFirst = (): Records =>
    jobUsageOf(view, note.job).toSorted(([a], [b]) => compareBytes(b, a))
  let [left, due]: [bigint, bigint] = [note.amount, 0n]
  for (const [key, record] of newestFirst()) {
    const { amount, credited = 0n, refunded = 0n } = record
    const part = isCredited(record) ? smaller(left, amount - credited) : 0n
    if (part > 0n)
      putJobUsage(view, key, { ...record, credited: clampMicrocredits(credited + part) })
    left -= part
    due += credited + part - refunded
  }
  if (due <= 0n) return 0n
  const records = newestFirst().toSorted(
    ([, a], [, b]) => Number(isCredited(b)) - Number(isCredited(a)),
  )
  refundJob(turn, records, due)
  return due
}

export function unrefunded({ amount, refunded }: JobUsage): bigint {
  return amount - (refunded ?? 0n)
}

/** Returns the part of a refund that the payer can spend again. */
function restore(turn: SpendingWriter, payer: Payer, record: JobUsage, amount: bigint): bigint {
  const { allowance } = payer
  if (allowance.period !== 'total') {
    return monthsOfPeriod(allowance.period, turn.now).includes(record.month) ? amount : 0n
  }
  if (timeOfUsage(record) < allowance.term.fromEpochMs) return 0n
  const spent = termSpent(turn.view, payer, record.user)
  const part = amount < spent ? amount : spent
  chargeTerm(turn, payer, record.user, -part)
  return isOver(termState(allowance.term, turn.now)) ? 0n : part
}

function smaller(a: bigint, b: bigint): bigint {
  return a < b ? a : b
}
