// Tests credit notes between two sites: requests, limits, invoices and refunds to users.

import { withCharge } from '../../../../node/api/ledger/find-charge.ts'
import { paymentReferences } from '../../../../node/migrations/payment-references.ts'
import { creditNoteChecks } from '../../../../node/monitoring/credit-note-findings.ts'
import { openRows } from '../../../../node/views/site/open-items.ts'
import { openHistory } from '../../../../protocol/accounting/history.ts'
import { invoiceHead } from '../../../../protocol/accounting/invoice-document.ts'
import { openInvoice, settlementText } from '../../../../protocol/accounting/invoice.ts'
import { noPayments, settledBy } from '../../../../protocol/accounting/settlements.ts'
import type { Sid } from '../../../../protocol/base/ids.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { allowanceFor } from '../../../../protocol/machine/home/users/allowances.ts'
import { issue } from '../../../../protocol/machine/ledger/delivery.ts'
import { storePayment } from '../../../../protocol/machine/ledger/payments.ts'
import type { OperatorRequest } from '../../../../protocol/machine/model/operator-requests.ts'
import { defaultTerms } from '../../../../protocol/rules/jobs/users/billing-rules.ts'
import { balanceOf } from '../../../../protocol/rules/ledger/ledger.ts'
import { parseStatement } from '../../../../protocol/rules/ledger/statement.ts'
import { entryKey } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { migrated } from '../../../node/migrations/migrated.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { credits, must } from '../../rules/ledger/sites.ts'
import {
  carry,
  dispatch,
  federation,
  homeTranches,
  meet,
  pass,
  restart,
  runAll,
  startMs,
  within,
  submitJob,
  takeAll,
  view,
  type Site,
} from '../pair.ts'

const t = suite('credit notes')

function notesOf(site: Site): string[] {
  const { size } = view(site).get('ledgerHead', 'head')!.frontier
  return Array.from(
    { length: size },
    (_, at) => site.cold.get(`ledgerEntries/${entryKey(at)}`) as string,
  )
}

async function found(site: Site, request: OperatorRequest): Promise<OperatorRequest> {
  async function* range(_: string, from: string, until: string) {
    yield* notesOf(site)
      .map((note, at) => [entryKey(at), note] as const)
      .slice(Number(from), Number(until))
  }
  return must(await withCharge({ ...site, store: { range } }, request))
}

/** Runs a job that costs 11,000 microcredits, and waits until a reconciliation discards its hold. */
function charged(ahead?: 'home' | 'host') {
  const everybody = {
    gets: credits(9_000_000),
    period: 'month',
    beyond: 'stop',
    over: credits(0),
  } as const
  const [world, first, second] = federation(2, [
    { people: { everybody, people: new Map(), projects: new Map() } },
  ])
  const [home, host] = [first!, second!]
  const pinAhead = (from: Site, to: Site): void => {
    const limit = view(from).get('ledgerCredits', `${from.name}>${to.name}`)!.limit
    within({ ...world, nowMs: world.nowMs + 400 * dayMs }, from, (turn) =>
      must(issue(turn, { kind: 'credit', to: to.name, limit })),
    )
  }
  if (ahead === 'home') pinAhead(home, host)
  if (ahead === 'host') pinAhead(host, home)
  meet(world, home, host)
  const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 })
  submitJob(world, home, job)
  const sid = homeTranches(home)[0]!.hold as Sid
  runAll(world, host, 10_000)
  takeAll(world, home)
  pass(world, 90_000)
  const send = (site: Site, asked: OperatorRequest): string => {
    const effects = dispatch(world, site, { kind: 'operatorRequested', request: 'r', asked })
    carry(world)
    const { answer } = effects.find((effect) => effect.kind === 'answer')!
    return 'detail' in answer ? answer.detail : ''
  }
  const hold = sid.slice(0, 12)
  return {
    world,
    home,
    host,
    job,
    sid,
    hold,
    send,
    pinAhead,
    request: async (amount: number) =>
      send(
        home,
        await found(home, {
          verb: 'dispute',
          hold,
          contested: credits(amount),
          reason: 'slow',
          doc: '',
        }),
      ),
    forgive: async (amount: number, reference?: string) =>
      send(
        host,
        await found(host, {
          verb: 'forgive_claim',
          hold,
          amount: credits(amount),
          ...(reference && { reference }),
        }),
      ),
    spent: () =>
      allowanceFor({ view: view(home), self: home.self, now: world.nowMs }, job.document)!.standing
        .spent,
    health: (site: Site) =>
      Object.values(creditNoteChecks)
        .map((check) => check({ ...site, now: world.nowMs })?.text ?? '')
        .join(''),
    totals: () => [totalAt(home, host), totalAt(host, home)],
  }
}

function totalAt(site: Site, other: Site): bigint {
  const period = { fromEpochMs: startMs - dayMs, untilEpochMs: startMs + dayMs }
  const [history, writer] = [
    openHistory(site.name),
    openInvoice({ us: site.name, them: other.name, period }),
  ]
  for (const [index, note] of notesOf(site).entries()) {
    for (const event of history.take({ index, ...must(parseStatement(note)) })) writer.take(event)
  }
  return invoiceHead(must(writer.result(history)), defaultTerms, 0)!.total
}

t(
  'a host declines or grants a request after the reconciliation, and the home learns which',
  async () => {
    const { home, host, sid, hold, send, request, forgive, spent, health, totals } = charged()
    assert.equal(view(host).get('ledgerHolds', sid), undefined)
    assert.match(await request(11_001), 'at most 0.011 cr')
    assert.match(await request(9_000), /^requested/)
    assert.match(await request(9_000), /^already/)
    assert.match(health(host), `credit note of 0.009 cr for hold ${hold}: slow`)
    send(host, { verb: 'decline', hold, reason: 'too much' })
    assert.match(health(home), /declined .*too much/)
    assert.match(await request(9_000), 'declined')
    assert.equal([health(host), spent(), totals()], ['', 11_000n, [11_000n, 11_000n]])
    await request(4_000)
    assert.match(await forgive(4_000), /^issued/)
    assert.match(await forgive(4_000), /^already/)
    assert.match(health(home), 'issued a credit note of 0.004 cr')
    assert.equal([health(host), spent(), totals()], ['', 7_000n, [7_000n, 7_000n]])
  },
)

t('the references of credit notes are compared like those of payments', async () => {
  const { forgive, totals } = charged()
  assert.match(await forgive(1_000, 'Ticket 5'), /^issued/)
  assert.match(await forgive(1_000, 'ticket  5'), /^already issued/)
  assert.equal(totals(), [10_000n, 10_000n])
})

t('credit notes apply to a paid debt, and concurrent ones cannot exceed the charge', async () => {
  const { home, host, hold, send, forgive } = charged()
  send(home, {
    verb: 'settle',
    site: host.name,
    amount: credits(11_000),
    payer: 'us',
    reference: 'bank',
  })
  send(host, { verb: 'settle_agree', settle: '' })
  const concurrent = await found(host, { verb: 'forgive_claim', hold, amount: credits(7_000) })
  await forgive(6_000, 'é'.repeat(64))
  assert.match(await forgive(6_000, 'é'.repeat(64)), /^already/)
  assert.match(send(host, concurrent), 'try again')
  assert.match(await forgive(5_001), 'at most 0.005 cr')
  assert.equal(balanceOf(view(home), home.name, host.name), 6_000n)
})

const payment = (site: Site, payer: 'us' | 'them', amount = 2_000) =>
  ({
    verb: 'settle',
    site: site.name,
    amount: credits(amount),
    payer,
    reference: 'wire 99',
  }) as const

t('a payment that both sites record is counted once', () => {
  const { home, host, send } = charged()
  send(home, payment(host, 'us'))
  assert.match(send(host, payment(home, 'them')), /^already recorded .* settle --agree \w{16}$/)
  assert.match(send(host, { verb: 'settle_agree', settle: '' }), /^agreed/)
  assert.match(send(host, payment(home, 'them')), /^already recorded in statement \w{16}$/)
  assert.match(send(home, payment(host, 'us')), /^already recorded/)
  assert.match(send(host, { ...payment(home, 'them'), reference: 'WIRE  99 ' }), /^already rec/)
  assert.match(send(host, payment(home, 'them', 1)), /already used for 0.002 cr/)
  assert.equal(balanceOf(view(host), host.name, home.name), 9_000n)
})

t('a reference is remembered after any number of later payments', () => {
  const { world, home, host, send } = charged()
  send(home, payment(host, 'us'))
  send(host, { verb: 'settle_agree', settle: '' })
  const record = view(home).get('payments', `${host.name}/wire 99`)!
  within(world, home, (turn) => {
    for (let at = 0; at < 10_001; at++) storePayment(turn.view, [`${host.name}/${at}`, record])
  })
  assert.ok([...view(home).entries('payments')].length <= 1_000)
  assert.match(send(home, payment(host, 'us')), /^already recorded/)
})

t('of two offers that cross, both sites accept the same one', () => {
  const { world, home, host, send } = charged()
  const ask = (site: Site, asked: OperatorRequest) =>
    dispatch(world, site, { kind: 'operatorRequested', request: 'r', asked })
  ask(home, payment(host, 'us'))
  ask(host, payment(home, 'them'))
  carry(world)
  assert.equal([...view(home).entries('ledgerProposals')].length, 2)
  for (const site of [home, host]) ask(site, { verb: 'settle_agree', settle: '' })
  carry(world)
  const answers = [home, host].map((site) => send(site, { verb: 'settle_agree', settle: '' }))
  assert.match(answers.toSorted().join('\n'), /^already agreed\nstatement \w+ already records/)
  for (const site of [home, host]) {
    assert.equal(balanceOf(view(site), host.name, home.name), 9_000n)
    assert.equal(openRows(site.tables, site.name, world.nowMs), [])
  }
})

t('an upgrade finds the payments of both sites, and reports name a repeated one', async (ctx) => {
  const { world, home, host, send } = charged()
  const resend = (site: Site) => (restart(world, site), meet(world, home, host))
  for (const reference of ['wire 99', 'Wire 99']) {
    const offer = { kind: 'settle', to: host.name, side: 'offer', payer: 'author' } as const
    const { sid } = within(world, home, (turn) =>
      must(issue(turn, { ...offer, amount: credits(2_000), reference })),
    )
    resend(home)
    within(world, host, (turn) =>
      must(issue(turn, { kind: 'settle', to: home.name, side: 'agree', settle: sid })),
    )
    resend(host)
  }
  assert.match(send(host, payment(home, 'them')), /^already recorded/)
  const notes = notesOf(host)
  const writes = [
    { table: 'ledgerHead', key: 'head', value: view(host).get('ledgerHead', 'head') },
    { table: 'payments', key: `${home.name}/=0`, value: { kind: 'agree' } },
    { table: 'payments', key: `${home.name}/Pruned 1/2`, value: { kind: 'offer', sid: '0' } },
    ...notes.map((value, at) => ({ table: 'ledgerEntries', key: entryKey(at), value })),
  ]
  const store = await migrated(ctx, writes, [paymentReferences])
  assert.equal(
    [...(await store.loadAll()).get('payments')!],
    [[`${home.name}/pruned 1/2`, { kind: 'paid', sid: '0' }], ...view(host).entries('payments')],
  )
  const payments = noPayments()
  const texts = notes.flatMap((note, index) => {
    const { statement, sid } = must(parseStatement(note))
    if (statement.kind !== 'settle') return []
    const said = { index, sid, at: statement.at, kind: statement.kind, by: statement.from }
    const settled = settledBy(payments, statement, { said, isAtRest: false })
    return settled ? settlementText(settled).text : []
  })
  assert.match(texts.join(), /^wire 99,repeats entry \d+: Wire 99$/)
})

t('[ALLOW-8] a manual refund and credit notes return an amount only once', async () => {
  const { world, home, job, send, forgive, spent } = charged()
  send(home, { verb: 'refund', job: job.id, amount: credits(5_000) })
  await forgive(3_000)
  assert.equal(spent(), 6_000n)
  await forgive(4_000)
  assert.equal(spent(), 4_000n)
  restart(world, home)
  assert.match(send(home, { verb: 'refund', job: job.id }), 'refunded 0.004 cr')
  assert.equal([spent(), view(home).get('jobs', job.id)!.refunded], [0n, 11_000n])
})

t(
  'charges and corrections stay in their month when sequences are dated 400 days ahead',
  async () => {
    const { home, host, send, pinAhead, forgive, spent, totals } = charged('home')
    assert.equal([spent(), totals()], [11_000n, [11_000n, 11_000n]])
    pinAhead(host, home)
    await forgive(1_000)
    send(host, { verb: 'forgive_balance', site: home.name, amount: credits(500), reference: 'R' })
    assert.equal([spent(), totals()], [10_000n, [9_500n, 9_500n]])
  },
)

t('a host whose sequence is dated 400 days ahead bills in the current month', () => {
  const { spent, totals } = charged('host')
  assert.equal([spent(), totals()], [11_000n, [11_000n, 11_000n]])
})
