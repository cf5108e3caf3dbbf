// Tests the administrator's ledger actions in the console: each button sends the same request as
// the command of the same name.

import { draftShape } from '../../../node/api/endpoints/operator-schema.ts'
import {
  lastSettled,
  limitText,
  pendingItemText,
  waitsForUs,
} from '../../../node/console/page/accounting/account-text.ts'
import {
  accountActions,
  ledgerActionFor,
  readFields,
  type LedgerAction,
} from '../../../node/console/page/accounting/ledger-actions.ts'
import { usedOfOurs, usedOfTheirs } from '../../../node/console/page/shared/limits.ts'
import type { LedgerEntryRow, OpenRow } from '../../../protocol/api/ledger.ts'
import { shaped } from '../../../protocol/base/shape.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('ledger actions in the console')

const id = '0eb3fcf7fa7a1234'
const claim: OpenRow = {
  kind: 'claim',
  sid: id.repeat(4),
  site: 'birch',
  role: 'home',
  amount: '3000000',
  claimed: '400000',
  accepted: '0',
  asks: '400000',
  reported: '20000',
  sinceEpochMs: 0,
  pastDue: false,
  detail: 'it claims',
  todo: [`accept ${id}`],
}

/** Returns the request with each field's default, or with the text "words" if a field has none. */
function asks(order: LedgerAction | undefined): unknown {
  assert.ok(order)
  const typed = Object.fromEntries(
    order!.fields.map(({ name, kind, value = 'words' }) => [
      name,
      typeof kind === 'string' ? value : kind[0]![0],
    ]),
  )
  const { given, error } = readFields(order!.fields, typed)
  assert.equal(error, undefined)
  const body = order!.body(given)
  const read = shaped(draftShape, body)
  assert.ok(read.ok, JSON.stringify(body))
  return body
}

t('each ledger command that the daemon suggests has a button that sends the same request', () => {
  const of = (todo: string, row = claim): unknown => asks(ledgerActionFor(row, todo))
  assert.equal(of(`accept ${id}`), { verb: 'accept', hold: id, amount: '400000' })
  // The contested amount is the part that was not reported.
  assert.equal(of(`dispute ${id} --contest AMOUNT --reason TEXT`), {
    verb: 'dispute',
    hold: id,
    doc: '',
    contested: '380000',
    reason: 'words',
  })
  assert.equal(of(`resolve ${id} --offer AMOUNT`), { verb: 'offer', hold: id, amount: '20000' })
  assert.equal(of(`resolve ${id} --agree`), { verb: 'agree', hold: id })
  assert.equal(of(`resolve ${id} --clause`), { verb: 'clause', hold: id })
  assert.equal(of(`resolve ${id} --ruling FILE`), { verb: 'ruling', hold: id, note: 'words' })
  assert.equal(of(`settle --agree ${id}`), { verb: 'settle_agree', settle: id })
  assert.equal(of(`forgive ${id} AMOUNT`), { verb: 'forgive_claim', hold: id, amount: '400000' })
  assert.equal(ledgerActionFor(claim, 'close birch'), undefined)
  assert.equal(ledgerActionFor(claim, `accept ${id}`)!.title, 'Accept 0.40 cr')
})

t('a blank reference is refused', () => {
  const request = { verb: 'forgive_balance', site: 'birch.example', amount: '1' }
  const isAccepted = (reference: string) => shaped(draftShape, { ...request, reference }).ok
  assert.equal([' 7', '  '].map(isAccepted), [true, false])
})

const pair = {
  site: 'birch',
  balance: '-88600000',
  weOweLimit: '100000000',
  theyOweLimit: '5000000',
  heldByUs: '2000000',
  heldByThem: '0',
  claimedByThem: '0',
  claimedByUs: '0',
}

t(
  'the settlement form names the debtor as payer, and only the creditor is offered debt forgiveness',
  () => {
    assert.equal(accountActions(pair).map(asks), [
      { verb: 'settle', site: 'birch', payer: 'us', amount: '88600000', reference: 'words' },
      { verb: 'credit', site: 'birch', limit: '5000000' },
    ])
    const [settle, , forgive] = accountActions({ ...pair, balance: '1500000' }).map(asks)
    assert.equal(
      [settle, forgive],
      [
        { verb: 'settle', site: 'birch', payer: 'them', amount: '1500000', reference: 'words' },
        { verb: 'forgive_balance', site: 'birch', amount: '1500000', reference: 'words' },
      ],
    )
    const { fields } = accountActions(pair)[0]!
    assert.match(readFields(fields, { payer: 'us', amount: '1,5' }).error!, /such as 100 or 0.5/)
    assert.match(
      readFields(fields, { payer: 'us', amount: '1', reference: ' ' }).error!,
      /unique payment reference/,
    )
  },
)

t(
  'shows the payment claims and settlements awaiting this site, and the percentage of credit used',
  () => {
    // Credit holds count against the debtor's credit limit.
    assert.equal(
      [pair, { ...pair, heldByUs: '0', heldByThem: '2000000' }].map((one) =>
        [usedOfOurs(one), usedOfTheirs(one)].map(limitText),
      ),
      [
        ['88 % of 100.00 cr', '0 % of 5.00 cr'],
        ['90 % of 100.00 cr', '0 % of 5.00 cr'],
      ],
    )
    assert.equal(limitText(usedOfTheirs({ ...pair, balance: '1000000' })), '60 % of 5.00 cr')
    assert.equal(limitText({ used: 1n, limit: 1_000_000n }), '<1 % of 1.00 cr')
    assert.equal(limitText({ used: 1n, limit: 0n }), 'none')
    const payment: OpenRow = {
      ...claim,
      kind: 'payment',
      role: 'addressee',
      amount: '500000',
      detail: 'alder paid: bank 17',
      payment: { debtor: 'alder', reference: 'bank 17' },
      todo: [`settle --agree ${id}`],
    }
    const theirs: OpenRow = { ...claim, role: 'host', todo: [`resolve ${id} --offer AMOUNT`] }
    const silent: OpenRow = { ...theirs, todo: [`resolve ${id} --clause`] }
    assert.equal([claim, payment, theirs, silent].map(waitsForUs), [true, true, false, true])
    assert.equal([claim, payment, silent].map(pendingItemText), [
      'birch claims 0.40 cr',
      'birch reports that alder paid 0.50 cr (reference: bank 17)',
      'birch has not responded to a claim of 0.40 cr',
    ])
    const said = (side: string, at: number, to: string): LedgerEntryRow => ({
      index: 1,
      sid: '',
      kind: 'settle',
      from: 'alder',
      to,
      number: 1,
      body: { side, at },
    })
    const day = 86_400_000
    const settled = [said('offer', 3 * day, 'birch'), said('agree', 2 * day, 'birch')]
    assert.equal([lastSettled(settled, 'birch'), lastSettled(settled, 'cedar')], ['1970-01-03', ''])
  },
)
