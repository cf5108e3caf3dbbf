// Tests invoices: opening + invoiced - settled = closing, for every period and for each direction
// separately.

import {
  contractText,
  openInvoice,
  type Invoice,
  type Period,
} from '../../../protocol/accounting/invoice.ts'
import { assert, suite } from '../../harness.ts'
import { credits, hashOf, must, site, start } from '../rules/ledger/sites.ts'
import { walkOf, type Walk } from './walk.ts'

const t = suite('invoices between sites')
const [us, them, third] = [site('us.example'), site('them.example'), site('third.example')]
const all: Period = { fromEpochMs: 0, untilEpochMs: Number.MAX_SAFE_INTEGER }

function invoiceOf(walk: Walk, period: Period, pair = { us, them }): Invoice {
  const writer = openInvoice({ ...pair, period }, { withRuns: true })
  for (const event of walk.events) writer.take(event)
  return must(writer.result(walk.history))
}

/**
 * At time 1 the peer pays 100 of 300, and at 2 the rest. At 3 this site pays 50. At 4 the peer
 * settles 120.
 */
function world(): Walk {
  const walk = walkOf(us)
  const theirs = walk.hold(them, us, 1_000)
  walk.held(theirs)
  const first = walk.usage(theirs, 200, { at: start + 1 })
  walk.accept(theirs, first, 100, { at: start + 1 })
  const last = walk.usage(theirs, 300, { final: 1, at: start + 2, tasks: 4 })
  walk.accept(theirs, last, 300, { final: 1, at: start + 2 })
  const ours = walk.hold(us, them, 1_000)
  walk.held(ours)
  const usage = walk.usage(ours, 50, { final: 1, at: start + 3 })
  walk.accept(ours, usage, 50, { final: 1, at: start + 3 })
  const settle = walk.say(
    us,
    them,
    {
      kind: 'settle',
      side: 'offer',
      amount: credits(120),
      payer: 'addressee',
      reference: 'bank',
    },
    start + 3,
  )
  walk.say(them, us, { kind: 'settle', side: 'agree', settle }, start + 4)
  const others = walk.hold(third, us, 1_000)
  walk.held(others)
  walk.accept(others, walk.usage(others, 7, { final: 1 }), 7, { final: 1 })
  return walk
}

t('each accepted usage charge becomes an invoice line that shows the usage', () => {
  const { lines, settlements, runs, owedToUs, owedByUs, ...rest } = invoiceOf(world(), all)
  assert.equal(
    lines.map(({ creditor, amount, used, final, accepted, usage }) => [
      creditor,
      amount,
      used.tasks,
      used.core_s,
      final,
      accepted.kind,
      usage.kind,
    ]),
    [
      [us, 100n, 1, 400, 0, 'accept', 'usage'],
      [us, 200n, 3, 200, 1, 'accept', 'usage'],
      [them, 50n, 1, 100, 1, 'accept', 'usage'],
    ],
  )
  assert.equal(
    [owedToUs.lines, owedToUs.amount, owedToUs.settled, owedToUs.used.tasks],
    [2, 300n, 120n, 4],
  )
  assert.equal([owedByUs.lines, owedByUs.amount, owedByUs.settled], [1, 50n, 0n])
  assert.equal(
    settlements.map(({ debtor, reference }) => [debtor, reference]),
    [[them, 'bank']],
  )
  assert.equal(
    runs.map(({ claim }) => claim.amount),
    [300n, 50n],
  )
  assert.equal([rest.openingBalance, rest.closingBalance], [0n, 130n])
})

t('the opening and closing balances reconcile for every period', () => {
  const walk = world()
  for (let from = 0; from <= 6; from++) {
    for (let until = from; until <= 6; until++) {
      const period = { fromEpochMs: start + from, untilEpochMs: start + until }
      const { openingBalance, closingBalance, owedToUs, owedByUs } = invoiceOf(walk, period)
      const moved = owedToUs.amount - owedToUs.settled - (owedByUs.amount - owedByUs.settled)
      assert.equal(openingBalance + moved, closingBalance)
      const next = invoiceOf(walk, { fromEpochMs: start + until, untilEpochMs: start + 9 })
      assert.equal(next.openingBalance, closingBalance, `${from} to ${until}`)
    }
  }
})

t("the other site's invoice has the same amounts with opposite signs", () => {
  const walk = world()
  const [here, there] = [invoiceOf(walk, all), invoiceOf(walk, all, { us: them, them: us })]
  assert.equal(there.closingBalance, -here.closingBalance)
  assert.equal([there.owedToUs, there.owedByUs], [here.owedByUs, here.owedToUs])
})

t(
  'usage paid from a granted allocation is listed on the invoice, but does not change the balance',
  () => {
    const walk = walkOf(us)
    const hold = walk.hold(them, us, 1_000, { grant: hashOf('grant') })
    walk.held(hold)
    walk.accept(hold, walk.usage(hold, 300, { final: 1 }), 300, { final: 1 })
    const { owedToUs, closingBalance, lines } = invoiceOf(walk, all)
    assert.equal(
      [lines.length, owedToUs.amount, owedToUs.granted, closingBalance],
      [1, 300n, 300n, 0n],
    )
  },
)

t(
  'usage charges that the home has not yet accepted are listed, but excluded from the balance',
  () => {
    const walk = walkOf(us)
    const hold = walk.hold(them, us, 1_000)
    walk.held(hold)
    walk.usage(hold, 300, { final: 1 })
    const { open, closingBalance } = invoiceOf(walk, all)
    assert.equal([open.map(({ claimed }) => claimed), closingBalance], [[300n], 0n])
  },
)

t('an invoice with too many items has one line for each day and direction', () => {
  const walk = world()
  const resultOf = (withRuns: boolean, linesMax: number) => {
    const writer = openInvoice({ us, them, period: all }, { withRuns, linesMax })
    for (const event of walk.events) writer.take(event)
    return writer.result(walk.history)
  }
  const [summed, full] = [must(resultOf(false, 2)), invoiceOf(walk, all)]
  assert.equal(
    summed.lines.map((line) => [line.creditor, contractText(line), line.amount]),
    [
      [us, '2 items', 300n],
      [them, '1 item', 50n],
    ],
  )
  assert.equal({ ...summed, lines: [], runs: [] }, { ...full, lines: [], runs: [] })
  assert.equal(resultOf(true, 1), { ok: false, refusal: { reason: 'too_many_lines', max: 1 } })
})
