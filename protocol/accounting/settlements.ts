// Replays the `settle` statements of a log into payments, forgiven debts and credit notes.

import type { Sid } from '../base/ids.ts'
import {
  creditNoteOf,
  creditRequestOf,
  dateIn,
  undated,
} from '../rules/ledger/billing-references.ts'
import type { StatementOf } from '../rules/ledger/statement.ts'
import type { Settled, StatementRef } from './history-types.ts'

/** The payments that await an agreement. */
export type OfferedPayments = Map<Sid, Omit<Settled, 'said'>>

/** `isAtRest`: the statement has the same timestamp as the previous one of its sequence. */
export function settledBy(
  offers: OfferedPayments,
  statement: StatementOf<'settle'>,
  { said, isAtRest }: { readonly said: StatementRef; readonly isAtRest: boolean },
): Settled | undefined {
  const { from, to, at } = statement
  const timeOf = (other = at): number => (isAtRest ? Math.min(at, other) : at)
  if (statement.side === 'agree') {
    const offered = offers.get(statement.settle)
    offers.delete(statement.settle)
    return offered && { said, ...offered, billedEpochMs: timeOf(offered.billedEpochMs) }
  }
  const { amount } = statement
  const reference = isAtRest ? undated(statement.reference) : statement.reference
  const billedEpochMs = timeOf(dateIn(statement.reference))
  if (statement.side === 'forgive') {
    const creditNote = creditNoteOf(statement)
    const more = { reference, billedEpochMs, ...(creditNote && { creditNote }) }
    return { said, creditor: from, debtor: to, amount, how: 'forgiven', ...more }
  }
  if (creditRequestOf(statement)) return undefined
  const [debtor, creditor] = statement.payer === 'author' ? [from, to] : [to, from]
  offers.set(said.sid, { creditor, debtor, amount, how: 'paid', reference, billedEpochMs })
  return undefined
}
