// Keeps the references of payments and write-offs unique between two sites.
//
// Invariant: `payments` is derived from the logged statements of both sites, including resent ones.
// Of two open offers for one payment, both sites let only the same one be agreed.

import type { Sid, SiteName } from '../../base/ids.ts'
import type { Draft, View } from '../../base/tables.ts'
import { allocationPaymentOf } from '../../rules/ledger/allocation-payment.ts'
import { normalizedReference, creditNoteOf } from '../../rules/ledger/billing-references.ts'
import type { StatementOf } from '../../rules/ledger/statement.ts'
import type { Proposal } from '../../rules/ledger/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import type { PaymentRecord } from '../model/trust-records.ts'

export type Offer = Extract<Proposal, { readonly kind: 'settle' }> & { readonly sid: Sid }
type Tables = View<CoreTables>

/** Payments are archived in bulk, because a repeated `settle --agree` can only scan resident ones. */
const residentMax = 1_000

export const keyOf = (peer: string, reference: string): string =>
  `${peer}/${normalizedReference(reference)}`

/** One bank transfer may pay both accounts, so their references have separate namespaces. */
export const allocationsReference = (reference: string): string => `allocations: ${reference}`

function recordOf(own: SiteName, { sid, amount, debtor }: Offer): Omit<PaymentRecord, 'kind'> {
  return { sid, amount, payer: debtor === own ? 'us' : 'them' }
}

/** Returns the open offers with this reference, the one that may be agreed first. */
function offersOf(view: Tables, peer: SiteName, reference: string): Offer[] {
  return [...view.entries('ledgerProposals')]
    .flatMap(([sid, one]) => (one.kind === 'settle' ? [{ ...one, sid: sid as Sid }] : []))
    .filter(({ from, to, amount }) => amount > 0n && (from === peer || to === peer))
    .filter((one) => normalizedReference(one.reference) === normalizedReference(reference))
    .toSorted((a, b) => (a.sid < b.sid ? -1 : 1))
}

/** Returns the payment, open offer or write-off that has this reference. */
export function paymentWith(
  view: Tables,
  { own, peer }: { readonly own: SiteName; readonly peer: SiteName },
  reference: string,
): PaymentRecord | undefined {
  const [offer] = offersOf(view, peer, reference)
  const known = view.get('payments', keyOf(peer, reference))
  return known ?? (offer && { kind: 'offer', ...recordOf(own, offer) })
}

/** Returns the other offer that records the same payment, and is agreed or takes precedence. */
export function repeatedOffer(view: Tables, own: SiteName, offer: Offer): Sid | undefined {
  const peer = offer.from === own ? offer.to : offer.from
  const known = view.get('payments', keyOf(peer, offer.reference))
  if (known?.kind === 'paid' && known.payer === recordOf(own, offer).payer) return known.sid
  const first = offersOf(view, peer, offer.reference).find(({ debtor }) => debtor === offer.debtor)
  return first && first.sid !== offer.sid ? first.sid : undefined
}

/** Returns the records for a logged statement. `agreed` is the offer that it has closed. */
export function paymentRecords(
  own: SiteName,
  { sid, statement }: { readonly sid: Sid; readonly statement: StatementOf<'settle'> },
  agreed: Offer | undefined,
): [key: string, PaymentRecord][] {
  const peer = statement.from === own ? statement.to : statement.from
  if (statement.side === 'agree' && agreed && agreed.amount > 0n)
    return [[keyOf(peer, agreed.reference), { kind: 'paid', ...recordOf(own, agreed) }]]
  if (statement.side !== 'forgive' || statement.from !== own || creditNoteOf(statement)) return []
  const receipt = allocationPaymentOf(statement)
  const { amount, reference } = receipt ?? statement
  const key = keyOf(peer, receipt ? allocationsReference(reference) : reference)
  return amount > 0n ? [[key, { kind: 'forgive', sid, amount, payer: 'them' }]] : []
}

export function storePayment(
  view: Draft<CoreTables>,
  [key, record]: readonly [string, PaymentRecord],
): void {
  if (view.count('payments') >= residentMax)
    for (const [one] of Array.from(view.entries('payments'))) view.archive('payments', one)
  view.put('payments', key, record)
}
