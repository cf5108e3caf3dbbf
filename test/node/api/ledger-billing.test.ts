// Tests the billing settings, overdue debts, and reports of months before usage sums were kept.

import { uncountedCharges } from '../../../node/api/ledger/uncounted-charges.ts'
import { parseConfig } from '../../../node/config/config.ts'
import { overdueDebts } from '../../../node/monitoring/overdue-debts.ts'
import type { Store } from '../../../node/store/level.ts'
import { ageOfDebt } from '../../../protocol/accounting/debt-age.ts'
import { inCurrency } from '../../../protocol/accounting/invoice-document.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { schedulerAccountFor } from '../../../protocol/rules/jobs/users/billing-rules.ts'
import { threeSites } from '../../cli/accounting/three-sites.ts'
import { assert, suite } from '../../harness.ts'
import { readingStore } from '../../protocol/rules/ledger/exports.ts'

const t = suite('billing between sites')

function billing(section: object) {
  const text = [
    '[site]',
    'name = "a.example"',
    '[network]',
    'listen = ["/ip4/127.0.0.1/tcp/7700"]',
    '[billing]',
    ...Object.entries(section).map(([key, one]) => `${key} = ${JSON.stringify(one)}`),
  ].join('\n')
  return parseConfig(text, 'gridnode.toml', { cores: 1, memoryBytes: 2 ** 30 }).billing
}

t('amounts are rounded once, to the minor unit of the currency', () => {
  const value = (text: string, amount: bigint): string =>
    inCurrency(amount, billing({ credit_value: text }).creditValue!)
  assert.equal(
    [value('0.02 EUR', 249_999n), value('0.02 EUR', 250_000n), value('3 JPY', -1_500_000n)],
    ['0.00', '0.01', '-5'],
  )
  for (const text of ['0.02', '0 EUR', '1,5 EUR', '0.0000001 EUR']) {
    assert.throws(() => billing({ credit_value: text }), /billing.credit_value: expected/)
  }
})

t('a job is charged to the scheduler account of the first matching scheduler_accounts rule', () => {
  const { schedulerAccounts: rules } = billing({
    scheduler_accounts: ['b.example * * = none', '* * * = p_{project}', '* * * = {home}'],
  })
  const account = (home: string, project: string) =>
    schedulerAccountFor(rules, { home: home as SiteName, user: 'ada', project })
  assert.equal(
    [account('b.example', 'x'), account('a.example', 'Phys'), account('a.example', '')],
    [undefined, 'p_phys', 'a.example'],
  )
  assert.throws(() => billing({ scheduler_accounts: ['* * * = --wrap'] }), /expected an account/)
})

t('payments cover the oldest charges first, and a debt is overdue after its due date', () => {
  const [january, february] = [Date.UTC(2026, 0, 5), Date.UTC(2026, 1, 5)]
  const charges = [
    { epochMs: january, amount: 10n },
    { epochMs: february, amount: 5n },
  ]
  const age = (debt: bigint, nowEpochMs: number) =>
    ageOfDebt(debt, charges, { termSeconds: 10 * 86_400, nowEpochMs, otherwiseEpochMs: 0 })
  const late = Date.UTC(2026, 1, 11)
  assert.equal(age(8n, late), {
    sinceEpochMs: january,
    dueEpochMs: Date.UTC(2026, 1, 10),
    overdue: 3n,
  })
  assert.equal([age(8n, late - 1).overdue, age(5n, late).sinceEpochMs], [0n, february])
})

/** a.example owes b.example 0.35 of 0.50 cr from June 2025; its sums have only 0.20 cr of that. */
function upgradedSite() {
  const { a, b } = threeSites()
  a.tables.set('members', new Map([[b.name, { site: b.name }]]))
  a.tables.set(
    'usageMonths',
    new Map([['k', { month: '2025-06', home: a.name, site: b.name, amount: 200_000n }]]),
  )
  return a
}

t('a debt becomes overdue when the configured payment_term has passed', () => {
  const { tables, name: site } = upgradedSite()
  const self = { site, billing: billing({ payment_term: '14d' }) }
  assert.equal(overdueDebts(tables, self, Date.UTC(2025, 6, 14, 23)), [])
  assert.equal(overdueDebts(tables, self, Date.UTC(2025, 6, 15)) as unknown, [
    {
      site: 'b.example',
      direction: 'owed_by_us',
      microcredits: 350_000n,
      dueEpochMs: Date.UTC(2025, 6, 14),
    },
  ])
})

t(
  'charges from before a gridnode upgrade are read from the ledger, both owed and earned',
  async () => {
    const a = upgradedSite()
    const charges = await uncountedCharges({
      tables: a.tables,
      store: readingStore(a) as Store,
      self: { site: a.name },
    })
    assert.equal(
      charges.map(({ month, home, site, amount }) => [month, home, site, amount]),
      [
        ['2025-06', 'a.example', 'b.example', 300_000n],
        ['2025-06', 'c.example', 'a.example', 200_000n],
      ],
    )
  },
)
