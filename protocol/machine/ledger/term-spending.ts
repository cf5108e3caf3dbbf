// Keeps the running totals of dated allowances [ALLOW-11]. A term may start on any day and last for
// years, so its spending cannot be derived from the monthly usage.
//
// Invariant: a total counts only if it began within the payer's current term. A renewal therefore
// starts at zero without a timer, and overwrites the previous records.

import { clampMicrocredits, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import type { Payer } from '../../rules/jobs/users/allowance.ts'
import { drawnAfter } from '../../rules/jobs/users/grants.ts'
import { payerKey, payerName } from '../model/payers.ts'
import type { Turn } from '../model/turn.ts'
import type { TermSpending } from '../model/user-records.ts'

type Reader = Pick<Turn['view'], 'get'>
type Writer = Pick<Turn, 'view' | 'now'>

const keyOf = (payer: Payer): string => payerKey(payerName(payer))

export function termTotal(view: Reader, payer: Payer): TermSpending | undefined {
  const total = view.get('termSpending', keyOf(payer))
  const { term } = payer.allowance
  return total && term && total.sinceEpochMs >= term.fromEpochMs ? total : undefined
}

/** Returns the spending of one member of a project, or without `user` the payer's total. */
export function termSpent(view: Reader, payer: Payer, user?: string): Microcredits {
  const total = termTotal(view, payer)
  const part =
    user === undefined || !payer.isProject
      ? total
      : view.get('termSpending', `${keyOf(payer)}/${user}`)
  return part && part.sinceEpochMs === total?.sinceEpochMs ? part.spent : zeroMicrocredits
}

/** A refund is negative. A charge before the start is for tasks of an earlier allowance. */
export function chargeTerm(turn: Writer, payer: Payer, user: string, amount: bigint): void {
  const { view, now } = turn
  if (amount === 0n || now < (payer.allowance.term?.fromEpochMs ?? Infinity)) return
  const total = openTotal(turn, payer)
  if (payer.isProject) {
    const spent = clampMicrocredits(termSpent(view, payer, user) + amount)
    view.put('termSpending', `${keyOf(payer)}/${user}`, { sinceEpochMs: total.sinceEpochMs, spent })
  }
  const { allowance } = payer
  view.put('termSpending', keyOf(payer), {
    ...total,
    ...(allowance.period === 'total' &&
      allowance.grants && { drawn: drawnAfter(allowance, total, { amount, nowMs: now }) }),
    spent: clampMicrocredits(total.spent + amount),
  })
}

export function topUpTerm(turn: Writer, payer: Payer, amount: bigint): void {
  const total = openTotal(turn, payer)
  const toppedUp = clampMicrocredits((total.toppedUp ?? 0n) + amount)
  turn.view.put('termSpending', keyOf(payer), { ...total, toppedUp })
}

function openTotal({ view, now }: Writer, payer: Payer): TermSpending {
  const sinceEpochMs = Math.max(now, payer.allowance.term!.fromEpochMs)
  const total = termTotal(view, payer)
  if (!total) return { sinceEpochMs, spent: zeroMicrocredits }
  // A top-up before the start is dated to the start, which may have been moved to an earlier day.
  return total.spent === 0n && total.sinceEpochMs > sinceEpochMs
    ? { ...total, sinceEpochMs }
    : total
}

/** [NAME-9] The totals of projects stay the same. */
export function eraseTermSpending({ view }: Writer, user: string): void {
  for (const [key] of Array.from(view.entries('termSpending'))) {
    const [payer, name, member] = key.split('/')
    if ((payer === 'user' ? name : member) === user) view.remove('termSpending', key)
  }
}
