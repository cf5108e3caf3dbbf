// Derives the references of payments from the ledger. Earlier releases stored only those that the
// site's own commands had named.

import type { Sid } from '../../protocol/base/ids.ts'
import type { Write } from '../../protocol/base/tables.ts'
import { keyOf, paymentRecords, type Offer } from '../../protocol/machine/ledger/payments.ts'
import { parseStatement } from '../../protocol/rules/ledger/statement.ts'
import type { LedgerHead } from '../../protocol/rules/ledger/tables.ts'
import type { DatabaseStep } from './step.ts'

interface OldPayment {
  readonly kind: string
  readonly sid: Sid
}

export const paymentReferences: DatabaseStep = {
  name: 'payment-references',
  layout: 6,
  async run(database) {
    const head = (await database.get('ledgerHead', 'head')) as LedgerHead | undefined
    if (!head) return
    // The entries of these may have been pruned.
    await database.rewrite<OldPayment>('payments', async (old, oldKey, also) => {
      const isOffer = old.kind === 'offer'
      if (old.kind === 'agree' || (isOffer && (await database.get('ledgerProposals', old.sid))))
        return undefined
      const value = isOffer ? { ...old, kind: 'paid' } : old
      const at = oldKey.indexOf('/')
      const key = keyOf(oldKey.slice(0, at), oldKey.slice(at + 1))
      if (key === oldKey) return value
      also({ table: 'payments', key, value })
      return undefined
    })
    const [offers, writes] = [new Map<Sid, Offer>(), [] as Write[]]
    // The daemon repairs a damaged entry later.
    for await (const [, note] of database.range('ledgerEntries', '', '~', () => {})) {
      const parsed = (note as string).includes('settle') && parseStatement(note as string)
      if (!parsed || !parsed.ok || parsed.value.statement.kind !== 'settle') continue
      const { sid, statement } = parsed.value
      if (statement.side === 'offer') {
        const { from, to, payer, at } = statement
        const [debtor, creditor] = payer === 'author' ? [from, to] : [to, from]
        offers.set(sid, { ...statement, sid, debtor, creditor, atEpochMs: at })
      }
      const agreed = statement.side === 'agree' ? offers.get(statement.settle) : undefined
      for (const [key, value] of paymentRecords(head.site, { sid, statement }, agreed))
        writes.push({ table: 'payments', key, value })
    }
    await database.commit(writes)
  },
}
