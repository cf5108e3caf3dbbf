// Tests how the console displays the fields of a ledger entry.

import { fieldsOf, valueText } from '../../../node/console/page/accounting/entry-fields.ts'
import { entrySummary } from '../../../node/console/page/accounting/entry-summary.ts'
import type { LedgerEntryRow } from '../../../protocol/api/ledger.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('ledger entry display in the console')

const [one, other] = ['1e83', '9a4c'].map((start) => start.repeat(16)) as [string, string]
const entry = (kind: string, body: LedgerEntryRow['body']): LedgerEntryRow => ({
  index: 6,
  sid: one,
  kind,
  from: 'a',
  to: '*',
  number: 1,
  body,
})

t('lists each public key as its own field, and omits an empty list', () => {
  const genesis = entry('genesis', { from: 'a', root: one, keys: { log: other }, closes: [] })
  assert.equal(fieldsOf(genesis), [
    ['root', one],
    ['ledger key', other],
  ])
  assert.equal(entrySummary({ ...genesis, kind: 'another' }), 'root 1e831e83 · ledger key 9a4c9a4c')
})

t('shows prices in credits, and lists as plain text instead of JSON', () => {
  assert.equal(
    entrySummary(entry('tariff', { task: '0', gib_hour: '20000', core_hour: '36000000' })),
    '36.00 cr per core-hour, 0.02 cr per GiB-hour, 0.00 cr per task',
  )
  assert.equal(valueText('final', 1), 'yes, the last for this credit hold')
  assert.equal(
    valueText('heads', [
      { origin: 'b', size: 3 },
      { origin: 'c', size: 4 },
    ]),
    'origin b size 3, origin c size 4',
  )
})

t('summarizes each entry in one line for the list', () => {
  const text = (kind: string, body: LedgerEntryRow['body']): string =>
    entrySummary({ ...entry(kind, body), to: 'b' })
  assert.equal(
    text('accept', { hold: one, usage: other, amount: '20000', final: 1 }),
    '0.02 cr for hold 1e831e83',
  )
  assert.equal(text('credit', { limit: '10000000000' }), 'b may owe a up to 10,000.00 cr')
  assert.equal(
    text('usage', { hold: one, amount: '80000', tasks: 1 }),
    'claims 0.08 cr for 1 task of hold 1e831e83',
  )
  const paid = { side: 'offer', amount: '500000', reference: 'bank {from} $1' }
  assert.equal(
    ['author', 'addressee'].map((payer) => text('settle', { ...paid, payer })),
    ['a', 'b'].map((who) => `${who} has paid 0.50 cr (reference: bank {from} $1)`),
  )
})
