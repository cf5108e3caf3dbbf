// Tests the output and errors of `invoice`, `balance` and `reputation`, with real exports and with
// a log streamed by the daemon.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { entryKey } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { credits, start, tell, view, type TestSite } from '../../protocol/rules/ledger/sites.ts'
import { fixtureNode, lines, run, type Ran } from '../fixture-node.ts'
import { dayMs, exported, later, paid, ran, threeSites } from './three-sites.ts'

const t = suite('accounting commands')
const terms = {
  creditValue: { currency: 'EUR', millionths: '250000', decimals: 2 },
  paymentTermSeconds: 14 * 86_400,
  addresses: { 'a.example': ['Uni A', '=1 <Road>'], 'b.example': ['Uni B'] },
  note: ['IBAN 12'],
}
const wide = { columns: 110 }

/** Exports the three sites into one folder. */
async function ledgers(ctx: Context): Promise<string> {
  const { a, b, c } = threeSites()
  const folder = ctx.tmp()
  await exported(folder, a, b, c)
  return folder
}

/**
 * Starts a daemon with this site's log. The site `challenged` has an unanswered challenge from it.
 */
async function nodeOf(
  ctx: Context,
  { name, tables }: TestSite,
  challenged?: string,
): Promise<string> {
  const notes = [...(tables.get('ledgerEntries') ?? new Map())].map(([key, note]) => ({
    index: Number(key),
    note: note as string,
  }))
  const { directory } = await fixtureNode(ctx, {
    'GET /v1/ledger': {
      json: { site: name, federation: '', entries: notes.length, rootHash: '', pairs: [] },
    },
    'GET /v1/billing': { json: terms },
    'GET /v1/peers': {
      json: challenged === undefined ? [] : [{ site: challenged, challenged: true }],
    },
    'GET /v1/ledger/notes': lines(...notes.toSorted((one, two) => one.index - two.index)),
  })
  return directory
}

function parsed<T>({ out, code, err }: Ran): T {
  assert.equal([code, err], [0, ''])
  return JSON.parse(out) as T
}

t('balance shows the amounts for each site and their total', async (ctx) => {
  const folder = await ledgers(ctx)
  const args = ['balance', '--as', 'a.example', '--from', folder]
  const { code, out } = await run(ctx, args, wide)
  assert.equal(
    { code, out },
    {
      code: 0,
      out: `\
a.example WITH              AGREED  CLAIMED  DISPUTED  SETTLED  BALANCE
b.example       owed to us    0.00     0.00      0.00     0.00    -0.35
                owed by us    0.35     0.00      0.00     0.15
c.example       owed to us    0.20     0.00      0.00     0.00     0.20
                owed by us    0.00     0.00      0.00     0.00
total           owed to us    0.20     0.00      0.00     0.00    -0.15
                owed by us    0.35     0.00      0.00     0.15

agreed: accepted but not settled; a positive balance is owed to this site

DEBTOR     CREDITOR        AGE  DUE         OVERDUE
a.example  b.example  259 days  2025-07-30     0.35
c.example  a.example  259 days  2025-07-30     0.20
`,
    },
  )
  const one = parsed<{ balances: { site: string; net: string }[]; total: { net: string } }>(
    await run(ctx, [...args, 'c.example', '--json']),
  )
  assert.equal(
    [one.balances.map(({ site, net }) => [site, net]), one.total.net],
    [[['c.example', '200000']], '200000'],
  )
})

t('balance shows claimed and disputed amounts from the daemon', async (ctx) => {
  const { a, b, deal } = threeSites()
  ran(deal, 100_000, dayMs)
  const { hold, usage } = ran(deal, 300_000, 2 * dayMs)
  tell(
    a,
    b,
    later(
      {
        kind: 'dispute',
        to: b.name,
        at: start,
        hold,
        usage,
        contested: credits(50_000),
        reason: 'too slow',
        doc: '',
      },
      3 * dayMs,
    ),
  )
  const directory = await nodeOf(ctx, a)
  const { out } = await run(ctx, ['balance', 'b.example', '--dir', directory], wide)
  assert.match(out, /owed by us {4}0\.60 {5}0\.10 {6}0\.05 {5}0\.15/)
})

t('balance reports when nothing is owed', async (ctx) => {
  const { c } = threeSites()
  const lonely = {
    ...c,
    tables: new Map(
      [...c.tables].map(([table, records]) => [
        table,
        table === 'ledgerEntries' ? new Map([...records].slice(0, 5)) : records,
      ]),
    ),
  }
  const { out } = await run(ctx, ['balance', '--dir', await nodeOf(ctx, lonely)])
  assert.equal(out, 'c.example has no balances with other sites.\n')
})

t('netting finds a cycle of debts, and the statements that would settle it', async (ctx) => {
  const folder = await ledgers(ctx)
  const shown = await run(ctx, ['balance', '--netting', '--from', folder], wide)
  assert.equal(shown.code, 0)
  assert.match(shown.out, '0.20 cr  a.example owes b.example owes c.example owes a.example\n')
  assert.match(
    shown.out,
    /a\.example: gridnode billing ledger settle b\.example 0\.20* --paid-by us --ref/,
  )
  assert.match(shown.out, '1 cycle would clear 0.60 cr of 3 debts')
  const two = [join(folder, 'a.example'), join(folder, 'b.example')]
  const less = await run(ctx, ['balance', '--netting', '--from', two[0]!, two[1]!])
  assert.match(less.out, 'no cycle among 1 debt: nothing to net')
})

t("invoice prints text from either party's ledger", async (ctx) => {
  const folder = await ledgers(ctx)
  const args = ['invoice', 'b.example', '--from', join(folder, 'a.example')]
  const { out, code } = await run(ctx, args, wide)
  assert.equal(code, 0)
  assert.match(out, 'account of a.example with b.example, entire ledger (UTC)\n')
  assert.match(out, /^ +13 {2}2025-06-15 17:06:40Z .* 3 +1800 +0 +0\.50 +12 {2}[0-9a-f]{12}$/m)
  assert.match(out, /23 {2}2025-06-15 19:06:40Z {2}a\.example {2}paid +0\.15 {2}bank <7> & "co"/)
  assert.match(out, /closing balance +-0\.35 cr\n/)
  const back = await run(ctx, ['invoice', 'a.example', '--from', join(folder, 'b.example')], wide)
  assert.match(back.out, /closing balance +0\.35 cr\n/)
})

t(
  'invoice --period covers only that period, and its JSON cites the ledger statements',
  async (ctx) => {
    const { a, b, deal } = threeSites()
    paid(deal, 70_000, 20 * dayMs)
    const directory = await nodeOf(ctx, a)
    interface Doc {
      readonly openingBalance: string
      readonly closingBalance: string
      readonly lines: readonly {
        readonly usage: { readonly index: number; readonly sid: string }
        readonly amount: string
      }[]
      readonly period: { readonly name: string }
    }
    const july = parsed<Doc>(
      await run(ctx, ['invoice', b.name, '-p', '2025-07', '--json', '--dir', directory]),
    )
    assert.equal(
      [july.openingBalance, july.closingBalance, july.lines.length, july.period.name],
      ['-350000', '-420000', 1, '2025-07'],
    )
    const { index, sid } = july.lines[0]!.usage
    const note = view(a).get('ledgerEntries', entryKey(index)) ?? ''
    assert.match(note, /^gridnode\/v1\/usage\n.*"amount":"70000"/)
    assert.match(sid, /^[0-9a-f]{64}$/)
    const may = parsed<Doc>(
      await run(ctx, [
        'invoice',
        b.name,
        '-p',
        '2025-05-01..2025-05-31',
        '-f',
        'json',
        '--dir',
        directory,
      ]),
    )
    assert.equal([may.openingBalance, may.closingBalance, may.lines], ['0', '0', []])
  },
)

t('invoice escapes its HTML, which has no scripts or external resources', async (ctx) => {
  const folder = await ledgers(ctx)
  const args = ['invoice', 'b.example', '-f', 'html', '--from', join(folder, 'a.example')]
  const { out } = await run(ctx, args)
  assert.match(out, /^<!DOCTYPE html>\n<html lang="en">\n/)
  assert.match(out, 'bank &lt;7&gt; &amp; &quot;co&quot;')
  assert.match(out, 'Closing balance: a.example owes b.example')
  assert.ok(
    !/<script|<link|<img|src=|href=|url\(|@import|https?:/.test(out),
    'no external resource is loaded',
  )
  assert.equal(unclosed(out.slice(out.indexOf('<html'))), [])
  const css = /<style>(.*)<\/style>/.exec(out)?.[1] ?? ''
  assert.ok(css.includes('@page { size: A4') && !css.includes('&'), css)
})

t(
  'every invoice format has a number, addresses, a due date and a total in a currency',
  async (ctx) => {
    const { a, b } = threeSites()
    const [atA, atB] = [await nodeOf(ctx, a), await nodeOf(ctx, b)]
    const invoice = (site: string, directory: string, format: string) =>
      run(ctx, ['invoice', site, '-p', '2025-06', '-f', format, '--dir', directory])
    type Doc = { invoice: { number: string; federation: string } }
    const { invoice: head } = parsed<Doc>(await invoice(a.name, atB, 'json'))
    assert.match(head.number, /^202506-[0-9A-F]{8}$/)
    assert.match(head.federation, /^[0-9A-F]{6}$/)
    assert.equal(head as unknown, {
      number: head.number,
      federation: head.federation,
      date: '2025-06-30',
      dueDate: '2025-07-14',
      isProvisional: false,
      payee: { site: b.name, address: ['Uni B'] },
      payer: { site: a.name, address: ['Uni A', '=1 <Road>'] },
      total: '500000',
      money: { currency: 'EUR', perCredit: '0.25', total: '0.13' },
      note: ['IBAN 12'],
    })
    assert.equal(parsed<Doc>(await invoice(b.name, atA, 'json')).invoice as unknown, {
      ...head,
      note: [],
    })
    for (const format of ['text', 'html', 'csv']) {
      const { out } = await invoice(a.name, atB, format)
      for (const fact of [head.number, '2025-07-14', 'Uni A', 'Uni B', '0.13', 'EUR', 'IBAN 12']) {
        assert.match(out, fact)
      }
      if (format === 'html') assert.match(out, '=1 &lt;Road&gt;')
    }
  },
)

t('balance shows the age, due date and value of a debt', async (ctx) => {
  const directory = await nodeOf(ctx, threeSites().a)
  const { out } = await run(ctx, ['balance', 'b.example', '--dir', directory], wide)
  assert.match(out, /\na\.example +b\.example +\d+ days +2025-07-14 +0\.35 +0\.09\n/)
})

t('invoice --format ur writes a usage record for each final payment claim', async (ctx) => {
  const { a, b, deal } = threeSites()
  ran(deal, 100_000, dayMs)
  // Four core-hours on one core each, within an hour.
  ran(deal, 4_000_000, 2 * dayMs)
  const { out } = await run(ctx, [
    'invoice',
    b.name,
    '--format',
    'ur',
    '--dir',
    await nodeOf(ctx, a),
  ])
  assert.match(out, /^<\?xml version="1\.0" encoding="UTF-8"\?>\n<urf:UsageRecords xmlns:urf="/)
  assert.equal(unclosed(out.slice(out.indexOf('\n'))), [])
  assert.equal(out.match(/<urf:UsageRecord>/g)?.length, 3)
  assert.match(out, '<urf:CpuDuration urf:usageType="all">PT1800S</urf:CpuDuration>')
  for (const [record] of out.matchAll(/<urf:UsageRecord>.*?<\/urf:UsageRecord>/gs)) {
    const at = (name: string): string => new RegExp(`<urf:${name}>([^<]*)<`).exec(record)?.[1] ?? ''
    const between = (Date.parse(at('EndTime')) - Date.parse(at('StartTime'))) / 1_000
    const wall = Number(at('WallDuration').replaceAll(/\D/g, ''))
    assert.ok(wall <= between, `${wall} s within ${between} s`)
  }
  assert.match(out, '<urf:Charge urf:unit="credit">0.500000</urf:Charge>')
  assert.match(out, '<urf:EndTime>2025-06-15T16:06:40.000Z</urf:EndTime>')
  assert.match(out, '<urf:Charge urf:unit="credit">0.100000</urf:Charge>')
})

/** Returns the unbalanced tags, as an independent check of the markup writer. */
function unclosed(markup: string): string[] {
  const open: string[] = []
  const wrong: string[] = []
  for (const [, end = '', name = '', self = ''] of markup.matchAll(
    /<(\/?)([A-Za-z0-9:]+)(?: [A-Za-z:-]+="[^"<>]*")*(\/?)>/g,
  )) {
    if (end === '/') {
      if (open.pop() !== name) wrong.push(name)
    } else if (self === '') open.push(name)
  }
  const stray = markup.replaceAll(/<\/?[A-Za-z0-9:]+(?: [A-Za-z:-]+="[^"<>]*")*\/?>/g, '')
  return [...wrong, ...open, ...(/[<>]/.test(stray) ? ['stray'] : [])]
}

t(
  'reputation shows the score from each given ledger, with the contributing entries',
  async (ctx) => {
    const folder = await ledgers(ctx)
    const { out, code } = await run(
      ctx,
      ['reputation', 'b.example', '--from', folder, '--at', '2025-06-16'],
      wide,
    )
    assert.equal(code, 0)
    assert.match(
      out,
      /^b\.example as seen by a\.example, 2025-06-16 00:00:00Z\n {2}score {3}521 of/,
    )
    assert.match(out, /b\.example as seen by c\.example/)
    assert.match(
      out,
      /^a\.example +13 {2}[0-9a-f]{12} {2}[0-9a-f]{12} {2}host {2}delivered +0\.50 /m,
    )
  },
)

t(
  "an overdue payment counts against a site's reputation, and proven misbehavior sets it to zero",
  async (ctx) => {
    const { a, b, deal } = threeSites()
    ran(deal, 100_000, dayMs)
    const args = ['reputation', a.name, '--at', '2025-06-15', '--json', '--dir']
    interface Doc {
      readonly scorePermille: number
      readonly total: { readonly kept: string; readonly failed: string }
      readonly entries: readonly { readonly how: string; readonly index: number }[]
      readonly evidence: readonly { readonly index: number }[]
    }
    const ask = async (): Promise<Doc | undefined> =>
      parsed<readonly Doc[]>(await run(ctx, [...args, await nodeOf(ctx, b)]))[0]
    assert.equal((await ask())?.total, { kept: '500000', failed: '0' })
    tell(a, b, later({ kind: 'credit', to: b.name, at: start, limit: credits(1) }, 9 * dayMs))
    const late = await ask()
    assert.equal(
      [late?.total, late?.entries.map(({ how }) => how)],
      [{ kept: '500000', failed: '100000' }, ['unpaid', 'paid']],
    )
    tell(
      b,
      a,
      later(
        {
          kind: 'evidence',
          to: '*',
          at: start,
          accused: a.name,
          epoch: 1,
          proof: 'double_number',
          doc: '0'.repeat(64),
        } as never,
        10 * dayMs,
      ),
    )
    const proven = await ask()
    assert.equal([proven?.scorePermille, proven?.evidence.length], [0, 1])
  },
)

t(
  "a site's reputation is halved until it proves that its signed log heads are consistent",
  async (ctx) => {
    const { a, b } = threeSites()
    const args = ['reputation', a.name, '--at', '2025-06-15', '--dir']
    const before = await run(ctx, [...args, await nodeOf(ctx, b)])
    const { out } = await run(ctx, [...args, await nodeOf(ctx, b, a.name)])
    assert.match(before.out, /score {3}512 of/)
    assert.match(out, /score {3}256 of/)
    assert.match(out, 'halved: it has not proven that a head shown to others')
  },
)

t('rejects invalid arguments with a message that states what was expected', async (ctx) => {
  const folder = await ledgers(ctx)
  const [a, b] = [join(folder, 'a.example'), join(folder, 'b.example')]
  const node = await nodeOf(ctx, threeSites().a)
  const cases: readonly (readonly [args: readonly string[], code: number, words: string])[] = [
    [['invoice'], 2, 'expected a site name such as b.example, got nothing'],
    [['invoice', 'B_'], 2, "expected a site name such as b.example, got 'B_'"],
    [['invoice', 'b.example', '-p', '2025'], 2, '--period: expected a month such as 2026-03'],
    [
      ['invoice', 'b.example', '-f', 'pdf'],
      2,
      "expected text, json, csv, html, ur, apel, got 'pdf'",
    ],
    [['invoice', 'b.example', '-f', 'ur', '--json'], 2, 'are mutually exclusive'],
    [['invoice', 'b.example', 'c.example'], 2, 'expected one site, got b.example c.example'],
    [['invoice', 'b.example', '--from', b], 2, 'only the ledger of b.example was specified'],
    [['invoice', 'b.example', '--from', folder], 2, 'select one with --as SITE'],
    [['invoice', 'b.example', '--as', 'b.example', '--from', folder], 2, 'cannot invoice itself'],
    [['invoice', 'z.example', '--from', a], 1, 'known sites: a.example, b.example, c.example'],
    [
      ['invoice', 'b.example', '--as', 'z.example', '--from', a],
      2,
      'the ledger of this site was not specified',
    ],
    [['balance', '--netting', 'a.example'], 2, '--netting takes no site'],
    [['balance', 'z.example', '--from', a], 1, 'site z.example not found'],
    [['balance', 'a.example', 'b.example'], 2, 'expected one site'],
    [['reputation', 'a.example', '--from', a], 2, 'the ledger of another site is also required'],
    [['reputation', 'a.example', '--dir', node], 2, 'a.example is the local site'],
    [['invoice', 'a.example', '--dir', node], 2, 'a.example is the local site'],
    [['balance', '--as', 'b.example', '--dir', node], 2, 'specify its export with --from DIR'],
    [
      ['reputation', 'a.example', '--as', 'a.example', '--from', a],
      2,
      'cannot be its own observer',
    ],
    [['reputation', 'z.example', '--from', a], 1, 'site z.example not found'],
    [['reputation', 'b.example', '--at', 'soon'], 2, '--at: expected a date such as 2026-03-01'],
    [['reputation', 'b.example', '-n', 'x'], 2, '--limit: expected a number from 0 to 9999'],
    [['invoice', 'b.example', '--from', join(folder, 'none')], 1, 'is not a ledger'],
  ]
  for (const [args, code, words] of cases) {
    const found = await run(ctx, args)
    assert.equal([args, found.code, found.out], [args, code, ''])
    assert.match(found.err, words)
  }
})

t('computes nothing from an export that fails verification', async (ctx) => {
  const folder = await ledgers(ctx)
  const path = join(folder, 'a.example', 'tile', 'entries', '000.p')
  const file = join(path, readdirSync(path)[0]!)
  const bytes = readFileSync(file)
  bytes[bytes.indexOf('"amount":"500000"') + 10] = '9'.charCodeAt(0)
  writeFileSync(file, bytes)
  for (const args of [
    ['invoice', 'b.example', '--as', 'a.example'],
    ['balance', '--netting'],
    ['reputation', 'b.example'],
  ]) {
    const found = await run(ctx, [...args, '--from', folder])
    assert.equal([found.code, found.out], [1, ''])
    assert.match(found.err, /ledger verification failed: a\.example entry/)
  }
  const json = await run(ctx, ['balance', '--json', '--netting', '--from', folder])
  assert.equal((JSON.parse(json.err) as { error: { code: string } }).error.code, 'unverified')
})
