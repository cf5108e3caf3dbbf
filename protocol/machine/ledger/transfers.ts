// Updates usage totals and allowances with the charges and credit notes that the ledger logs.
//
// Invariant: every statement between two sites is logged through `countingTransfers`, also during a
// recovery, so each one is counted exactly once.

import type { Sid } from '../../base/ids.ts'
import type { Outcome } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import { clampMicrocredits, zeroMicrocredits } from '../../base/units.ts'
import {
  creditNoteOf,
  creditRefusalOf,
  type CreditNote,
} from '../../rules/ledger/billing-references.ts'
import { billingTime } from '../../rules/ledger/billing-time.ts'
import { openCreditRequests, requestIn, type OpenCreditRequest } from '../../rules/ledger/charge.ts'
import type { LedgerRefusal } from '../../rules/ledger/ledger.ts'
import type { Statement, StatementOf } from '../../rules/ledger/statement.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import { addOutcome } from './credit-outcomes.ts'
import { creditJob } from './job-refunds.ts'
import { paymentRecords, storePayment, type Offer } from './payments.ts'
import type { SpendingWriter } from './spending.ts'
import { countCharge, type UsageWriter } from './usage-months.ts'

/** Logs a statement by calling `log`, and counts the amounts that it transfers. */
export function countingTransfers<
  Logged extends
    | { readonly sid: Sid; readonly statement: Statement }
    | { readonly kind: 'duplicate' },
>(
  { view, self, now }: UsageWriter,
  log: (view: View<CoreTables>) => Outcome<Logged, LedgerRefusal>,
): Outcome<Logged, LedgerRefusal> {
  const moves: { readonly hold: HoldRecord; readonly amount: bigint }[] = []
  let closed: OpenCreditRequest | undefined
  let agreed: Offer | undefined
  const logged = log({
    ...view,
    put(table, key, value) {
      if (table === 'ledgerHolds') {
        const hold = value as HoldRecord
        const amount = hold.accepted - (view.get('ledgerHolds', key)?.accepted ?? 0n)
        if (amount > 0n) moves.push({ hold, amount })
      }
      view.put(table, key, value)
    },
    remove(table, key) {
      if (table === 'ledgerProposals') {
        const proposal = view.get('ledgerProposals', key)
        closed = requestIn(key, proposal)
        if (proposal?.kind === 'settle') agreed = { ...proposal, sid: key as Sid }
      }
      view.remove(table, key)
    },
  })
  if (!logged.ok || !('statement' in logged.value)) return logged
  const { sid, statement } = logged.value
  if (statement.kind === 'federation') return logged
  const writer = { view, self, now: now ?? statement.at }
  for (const { hold, amount } of moves) {
    const author = statement.from === hold.home ? 'home' : 'host'
    countCharge(writer, hold, { amount, epochMs: billingTime(hold, statement.at, author) })
  }
  if (statement.kind !== 'settle') return logged
  for (const one of paymentRecords(self.site, { sid, statement }, agreed)) storePayment(view, one)
  if (statement.side === 'forgive') countForgiven(writer, statement)
  if (statement.side === 'agree' && closed?.home === self.site)
    noteRefusal(writer, closed, 'no reason given')
  return logged
}

function countForgiven(
  writer: SpendingWriter,
  statement: Extract<StatementOf<'settle'>, { readonly side: 'forgive' }>,
): void {
  const { view, self, now } = writer
  const { from: host } = statement
  const note = creditNoteOf(statement)
  if (host === self.site) return note && creditAuthority(writer, note)
  const response = note ?? creditRefusalOf(statement)
  if (!response) return
  const { hold, text } = response
  const request = openCreditRequests(view).find((one) => one.host === host && one.hold === hold)
  if (!note) return request && noteRefusal(writer, request, text)
  const refunded = clampMicrocredits(creditJob(writer, host, note))
  addOutcome(view, {
    host,
    hold,
    ...(request && { request }),
    amount: note.amount,
    refunded,
    text,
    epochMs: now,
  })
}

/** [GRANT-6] A credit note for work on an allocation reduces its authority's debt, like a payment. */
function creditAuthority({ view }: SpendingWriter, { grant, amount }: CreditNote): void {
  if (grant === '') return
  const authority = [...view.entries('ledgerGrants')].find(([sid]) => sid.startsWith(grant))?.[1]
    .authority
  if (authority === undefined) return
  const before = view.get('ledgerAllocationsPaid', authority) ?? 0n
  view.put('ledgerAllocationsPaid', authority, clampMicrocredits(before + amount))
}

function noteRefusal(
  { view, now }: SpendingWriter,
  request: OpenCreditRequest,
  text: string,
): void {
  const { host, hold } = request
  addOutcome(view, {
    host,
    hold,
    request,
    amount: zeroMicrocredits,
    refunded: zeroMicrocredits,
    text,
    epochMs: now,
  })
}
