// Replays the `settle` statements of a log into payments, forgiven debts and credit notes.

import type { Sid } from '../base/ids.ts'
import {
  normalizedReference,
  creditNoteOf,
  creditRequestOf,
  dateIn,
  undated,
} from '../rules/ledger/billing-references.ts'
import type { StatementOf } from '../rules/ledger/statement.ts'
import type { Settled, StatementRef } from './history-types.ts'

export interface Payments {
  /** Those that await an agreement. */
  readonly offers: Map<Sid, Omit<Settled, 'said'>>
  /** The entry of each agreed one, by its debtor, creditor and reference. */
  readonly paid: Map<string, number>
}

export const noPayments = (): Payments => ({ offers: new Map(), paid: new Map() })

/** `isAtRest`: the statement has the same timestamp as the previous one of its sequence. */
export function settledBy(
  { offers, paid }: Payments,
  statement: StatementOf<'settle'>,
  { said, isAtRest }: { readonly said: StatementRef; readonly isAtRest: boolean },
): Settled | undefined {
  const { from, to, at } = statement
  const timeOf = (other = at): number => (isAtRest ? Math.min(at, other) : at)
  if (statement.side === 'agree') {
    const offered = offers.get(statement.settle)
    offers.delete(statement.settle)
    if (!offered) return undefined
    const key = [offered.debtor, offered.creditor, normalizedReference(offered.reference)].join(' ')
    const first = paid.getOrInsert(key, said.index)
    const billedEpochMs = timeOf(offered.billedEpochMs)
    return { said, ...offered, billedEpochMs, ...(first !== said.index && { repeats: first }) }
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
