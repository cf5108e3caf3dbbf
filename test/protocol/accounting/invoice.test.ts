// Tests invoices: opening + invoiced - settled = closing, for every period and for each direction
// separately.

import { invoiceCsv, invoiceHead } from '../../../protocol/accounting/invoice-document.ts'
import {
  contractText,
  openInvoice,
  type Invoice,
  type Period,
} from '../../../protocol/accounting/invoice.ts'
import { factsOfRun, usageRecords } from '../../../protocol/accounting/usage-records.ts'
import { dayMs, hourMs } from '../../../protocol/base/units.ts'
import { defaultTerms } from '../../../protocol/rules/jobs/users/billing-rules.ts'
import { gpuTermsFields } from '../../../protocol/rules/ledger/billing-references.ts'
import { billingTime } from '../../../protocol/rules/ledger/billing-time.ts'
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

t('a line shows the GPU terms of its host only if they add up to the tariff', () => {
  const withPrice = (gpuHour: number): Invoice => {
    const walk = walkOf(us)
    const tariff = walk.say(us, '*', {
      kind: 'tariff',
      task: 0n,
      core_hour: 7_236_000_000n,
      gib_hour: 0n,
    })
    const hold = walk.hold(them, us, 99_000_000, {
      terms: { tariff, cores: 1, factor_permille: 1_250 },
    })
    const { contract } = walk.history.openHolds()[0]!
    const terms = {
      contract,
      gpus: 2,
      cores: 1,
      core_hour: credits(36_000_000),
      gpu_hour: credits(gpuHour),
    }
    walk.say(us, them, { kind: 'settle', side: 'forgive', ...gpuTermsFields(terms) })
    walk.held(hold)
    const usage = walk.say(
      us,
      them,
      { kind: 'usage', hold, amount: 25_125_000n, final: 1, tasks: 1, core_s: 10, gib_s: 0 },
      start + 10_000,
    )
    walk.accept(hold, usage, 25_000_000)
    return invoiceOf(walk, all)
  }
  const invoice = withPrice(3_600_000_000)
  assert.match(invoiceCsv(invoice, undefined), /,2,20,0,36,0,3600,1\.25,-0\.125\r\n$/)
  assert.match(usageRecords(invoice.runs.map(factsOfRun), 'apel'), /"GPUs">2<.*"GpuSeconds">20</s)
  assert.match(invoiceCsv(withPrice(1), undefined), ',"","",0,7236,0,"",1.25,-0.125')
})

t('one wrong clock does not move a charge, and a late acceptance keeps its date', () => {
  // Days: the home's real time, then the timestamps of the hold, the usage and the acceptance.
  for (const [name, real, asked, claimed, accepted, billed] of [
    ['correct clocks', 0, 0, 1, 200, 200],
    ['the home was ahead', 0, 40, 1, 40, 1],
    ['the home is ahead', 40, 40, 1, 41, 1],
    ['the home steps ahead', 0, 0, 1, 401, 1],
    ['the home steps back', 0, 0, 3, 0, 3],
    ['the host is ahead', 0, 0, 400, 1, 1],
    ['the host steps back', 0, 0, 0, 3, 3],
    ['both sequences are ahead', 0, 371, 400, 371, 0],
    ['the host has bought from a home that was ahead', 0, 400, 371, 400, 0],
    ['the home was ahead, and the job is long', 0, 40, 20, 40, 20],
  ] as const) {
    const at = (days: number): number => start + days * dayMs
    const hold = {
      askedEpochMs: at(asked),
      validUntilEpochMs: at(real) + hourMs,
      claimedEpochMs: at(claimed),
    }
    assert.equal(billingTime(hold, at(accepted), 'home'), at(billed), name)
  }
})

t('invoice numbers differ between federations, but earlier ones do not change', () => {
  const invoice = invoiceOf(world(), { fromEpochMs: start, untilEpochMs: start + dayMs })
  const numbers = (suffixFromEpochMs?: number): string[] =>
    [invoice, { ...invoice, federation: hashOf('other') }].map(
      (one) => invoiceHead(one, { ...defaultTerms, suffixFromEpochMs }, 0)!.number,
    )
  assert.equal(new Set(numbers(start)).size, 2)
  assert.equal(numbers(start + 1), numbers())
  assert.match(numbers()[0]!, /^\d{8}-\d{8}-[0-9A-F]{8}$/)
})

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
