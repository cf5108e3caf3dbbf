// Tests audits of exports from different times: the balances at their common point, who is named
// for a contradiction, and what an audited period requires.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parsePeriodEnd } from '../../../cli/accounting/period.ts'
import { readDocumentFiles } from '../../../cli/verify/document-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'
import { readLastExport, writeLastExport } from '../../../node/store/last-export.ts'
import {
  verifyExitCode,
  type VerifyOptions,
  type VerifyReport,
} from '../../../protocol/accounting/verify/verify.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { notBeforeExport } from '../../../protocol/machine/ledger/export-moment.ts'
import { formatDocument } from '../../../protocol/rules/audit/documents.ts'
import { meterCommitment } from '../../../protocol/rules/jobs/run.ts'
import { decisionOrigin } from '../../../protocol/rules/ledger/decisions.ts'
import { ledgerState, ledgerText } from '../../../protocol/rules/ledger/snapshot.ts'
import type { StatementInput } from '../../../protocol/rules/ledger/statement.ts'
import { openHead, type LedgerTables } from '../../../protocol/rules/ledger/tables.ts'
import { trancheCommitment } from '../../../protocol/rules/market/contract.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { dated, exportOf, memoryFiles, type Files } from '../../protocol/rules/ledger/exports.ts'
import {
  acceptInput,
  agreedDeal,
  credits,
  federation,
  hashOf,
  hear,
  heldInput,
  holdInput,
  must,
  say,
  start,
  step,
  tariffInput,
  tell,
  usageInput,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'
import { dayMs, later, paid, ran } from '../accounting/three-sites.ts'

const t = suite('audits of exports from different times')
const day = (count: number): number => start + count * dayMs

/** On day 0, a has paid b 10,000 microcredits. */
function world(ctx: Context) {
  const [a, b, c] = federation('a.example', 'b.example', 'c.example') as [
    TestSite,
    TestSite,
    TestSite,
  ]
  const deal = agreedDeal(a, b)
  paid(deal, 10_000, 0)
  const exportOn = async (site: TestSite, days: number, confirmed?: string[]) =>
    dated(await exportOf(site, ctx.tmp()), site, day(days), confirmed)
  return { a, b, c, deal, exportOn }
}

function verify(all: readonly Files[], options?: VerifyOptions): Promise<VerifyReport> {
  return verifyLogs(
    all.map((files, at) => memoryFiles(`log-${at}`, files)),
    options,
  )
}

async function named(...all: readonly Files[]): Promise<string[]> {
  const { findings } = await verify(all)
  return findings.map(({ site, between, rule }) => `${between?.join(' or ') ?? site} ${rule}`)
}

/** Returns the exit code, and the evidence that the period lacks. */
async function until(days: number, all: readonly Files[], departed = ['c.example']) {
  const report = await verify(all, { period: { untilEpochMs: day(days), departed } })
  return [
    verifyExitCode(report),
    ...report.period!.incomplete.map(({ code, subjects }) => `${code} ${subjects.join()}`),
  ]
}

function copyOf(site: TestSite): TestSite {
  return { ...site, tables: new Map([...site.tables].map(([name, rows]) => [name, new Map(rows)])) }
}

function limit(to: TestSite, days: number, amount = 10_000_000): StatementInput {
  return { kind: 'credit', to: to.name, at: day(days), limit: credits(amount) }
}

function falsify(site: TestSite, table: keyof LedgerTables, key: string, change: object): void {
  must(
    step(site, (v) =>
      ok(v.put(table, key, { ...(v.get(table, key) as object), ...change } as never)),
    ),
  )
}

/** Issues a snapshot on day 1, and returns a function that prunes an export up to it. */
function snapshot(site: TestSite): (files: Files) => Files {
  while (openHead(view(site)).frontier.size < 256) say(site, limit(site, 1))
  const { size } = openHead(view(site)).frontier
  const book = Buffer.from(ledgerText(view(site)))
  say(site, { kind: 'snapshot', to: '*', at: day(1), size, state: ledgerState(view(site)) })
  return (files) =>
    new Map([
      ...[...files].filter(([path]) => path !== 'tile/entries/000'),
      [`snapshot/${size}`, book],
    ])
}

t('[AUDIT-1] exports that are weeks apart verify up to the earlier one', async (ctx) => {
  const { a, b, deal, exportOn } = world(ctx)
  const early = [await exportOn(a, 1), await exportOn(b, 1)]
  paid(deal, 20_000, 10 * dayMs)
  tell(b, a, later(tariffInput({ task: 1, core: 1, gib: 1 }), 11 * dayMs))
  const late = [await exportOn(b, 20), await exportOn(a, 20)]
  for (const [at, site] of [a, b].entries()) {
    const { verdict, pairs, incomplete, notes } = await verify([early[at]!, late[at]!])
    assert.equal(
      [verdict, pairs[0]!.agreed, pairs[0]!.completeUntilEpochMs],
      ['holds', 10_000n, day(1)],
    )
    assert.equal(incomplete.slice(1), [{ code: 'statements', subjects: [site.name] }])
    assert.match(notes[0]!, 'there, a.example owes b.example 0.03 cr')
  }
  assert.equal((await verify([...early, ...late])).pairs[0]!.agreed, 30_000n)
})

t('[AUDIT-4] balances omit the statements in transit in both directions', async (ctx) => {
  const { a, b, deal, exportOn } = world(ctx)
  const { hold, usage } = ran(deal, 5_000, dayMs)
  const delayed = say(a, later(holdInput(deal, 70), 2 * dayMs))
  say(a, later(acceptInput(deal, hold, { usage, amount: 5_000, final: 1 }), 3 * dayMs))
  tell(b, a, limit(a, 3, 9_000))
  say(b, limit(a, 4, 8_000))
  must(hear(b, a, delayed.note))
  const { pairs, openHolds } = await verify([await exportOn(a, 5), await exportOn(b, 5)])
  const [pair] = pairs
  assert.equal(
    [pair!.agreed, pair!.claimed, pair!.asked, pair!.limit, openHolds.length],
    [10_000n, 5_000n, 70n, 9_000n, 2],
  )
  assert.equal([pair!.underWay, pair!.completeUntilEpochMs], [2, day(3) - 1])
})

t('[AUDIT-3] [AUDIT-8] a truncated export is named, or does not cover the period', async (ctx) => {
  const { a, b, deal, exportOn } = world(ctx)
  const cut = copyOf(a)
  paid(deal, 20_000, 2 * dayMs)
  const [whole, other] = [await exportOn(a, 4), await exportOn(b, 4)]
  assert.equal(await until(4, [whole, other]), [0])
  assert.equal(await until(5, [whole, other]), [4, 'outdated a.example,b.example'])
  assert.equal((await until(5, [whole, other], [a.name, b.name, 'c.example']))[0], 4)
  assert.equal(await until(4, [whole, other], []), [4, 'ledgers c.example'])
  const truncated = await exportOn(cut, 5)
  assert.equal(await named(truncated, other), ['a.example I3'])
  const beside = await verify([whole, truncated])
  assert.equal(
    beside.findings.map(({ path, rule }) => [path, rule]),
    [['log-1', 'I3']],
  )
  for (const early of [await exportOn(cut, 2), await exportOf(cut, ctx.tmp())]) {
    assert.equal(await until(3, [early, other]), [4, 'outdated a.example', 'statements a.example'])
    assert.equal(await until(3, [early, other], [a.name, 'c.example']), [0])
  }
  const stale = await exportOn(cut, 5, [])
  assert.equal(await until(3, [stale, other]), [4, 'statements a.example', 'lost a.example'])
})

t('[AUDIT-8] omitting a received statement keeps the period from being verified', async (ctx) => {
  const { a, b, exportOn } = world(ctx)
  say(b, limit(a, 2))
  const both = [await exportOn(a, 5), await exportOn(b, 5)]
  assert.equal([await until(2, both), await until(3, both)], [[0], [4, 'statements a.example']])
})

t('[AUDIT-2] an undated export ends at its last clock reading', async (ctx) => {
  const { a, b, c, exportOn } = world(ctx)
  // The clock was once ahead, which fixes the dates of one sequence.
  say(a, limit(c, 100))
  tell(a, b, limit(b, 1))
  say(a, limit(c, 1))
  const cut = copyOf(a)
  tell(a, b, limit(b, 2))
  const other = await exportOn(b, 3)
  assert.equal(await named(await exportOf(cut, ctx.tmp()), other), [])
  say(cut, later(tariffInput({ task: 1, core: 1, gib: 1 }), 2 * dayMs + 900_000))
  assert.equal(await named(await exportOf(cut, ctx.tmp()), other), [], 'a permitted step back')
  say(cut, later(tariffInput({ task: 1, core: 1, gib: 1 }), 2 * dayMs + 900_001))
  assert.equal(await named(await exportOf(cut, ctx.tmp()), other), ['a.example I3'])
})

t(
  '[AUDIT-2] a site that restarts with an earlier clock does not contradict its export',
  async (ctx) => {
    const { a, b, exportOn } = world(ctx)
    const [files, directory] = [await exportOn(a, 2), ctx.tmp()]
    writeLastExport(directory, day(2))
    const signerAt = (now: number) =>
      notBeforeExport(a.signer, { exportedEpochMs: readLastExport(directory), now })
    const now = day(2) - 600_000
    tell({ ...a, signer: signerAt(now) }, b, { ...limit(b, 0), at: now })
    assert.equal(await named(files, await exportOn(b, 3)), [])
    assert.equal(signerAt(day(1)), a.signer, 'a wrong time binds no dates')
  },
)

t('[AUDIT-2] the time of an export counts only for its own checkpoint', async (ctx) => {
  const { a, b, exportOn } = world(ctx)
  const [first, branch] = [await exportOn(a, 9), copyOf(a)]
  say(a, limit(b, 1))
  say(branch, limit(b, 2))
  const second = await exportOn(a, 9)
  const mixed = (files: Files, from: Files): Files =>
    new Map([...files, ['exported', from.get('exported')!]])
  assert.equal(await named(mixed(first, second)), ['a.example I1'])
  assert.equal(await named(mixed(second, await exportOn(branch, 9))), ['a.example I9'])
  assert.equal(await named(mixed(second, await exportOn(b, 9))), ['a.example I1'])
  const { verdict, logs } = await verify([mixed(second, first)])
  assert.equal([verdict, logs[0]!.endEpochMs], ['holds', day(1)])
})

for (const role of ['home', 'host'] as const) {
  t(
    `[AUDIT-6] a false snapshot of the ${role} is found whichever site exports first`,
    async (ctx) => {
      const { deal, exportOn } = world(ctx)
      const liar = deal[role]
      const other = role === 'home' ? deal.host : deal.home
      falsify(liar, 'ledgerAccounts', 'b.example>a.example', { posted: credits(999) })
      const prune = snapshot(liar)
      const pruneOther = snapshot(other)
      const early = { liar: prune(await exportOn(liar, 2)), other: await exportOn(other, 2) }
      paid(deal, 20_000, 3 * dayMs)
      const late = { liar: prune(await exportOn(liar, 4)), other: await exportOn(other, 4) }
      assert.equal(await named(early.liar, late.other), [`${liar.name} I4`])
      assert.equal(await named(late.liar, early.other), [`${liar.name} I4`])
      assert.equal(await named(early.liar, pruneOther(late.other)), ['a.example or b.example I4'])
      assert.equal(await named(early.liar, pruneOther(late.other), early.other), [
        `${liar.name} I4`,
      ])
    },
  )
}

t('[AUDIT-6] a period needs a proof or a confirmation of each snapshot', async (ctx) => {
  const { a, b, deal, exportOn } = world(ctx)
  const before = await exportOn(b, 0.5)
  // The statement that b lacks lies between two snapshots, and is not pruned.
  snapshot(a)
  tell(a, b, limit(b, 1))
  const prune = snapshot(a)
  const mirror = await exportOn(a, 2)
  paid(deal, 20_000, 3 * dayMs)
  const pruned = prune(await exportOn(a, 4))
  assert.equal(await until(0.5, [pruned, before]), [4, 'pruned a.example'])
  assert.equal(await until(0.5, [pruned, before, mirror]), [0])
  assert.equal(await until(4, [pruned, await exportOn(b, 4)]), [0])
})

t("[AUDIT-6] a partner's earlier export checks the snapshot of a departed site", async (ctx) => {
  for (const [posted, code] of [
    [10_000, 0],
    [1, 1],
  ] as const) {
    const { a, b, c, exportOn } = world(ctx)
    falsify(a, 'ledgerAccounts', 'b.example>a.example', { posted: credits(posted) })
    const last = snapshot(a)(await exportOn(a, 2))
    say(b, limit(a, 3, 0))
    const prune = snapshot(b)
    const kept = await exportOn(b, 4)
    say(b, limit(b, 5))
    const all = [last, kept, prune(await exportOn(b, 6))]
    assert.equal((await until(6, all, [a.name, c.name]))[0], code)
    assert.equal(await named(...all), code === 0 ? [] : ['a.example I4'])
    assert.equal((await verify(all)).completeUntilEpochMs, day(2))
  }
})

t('[AUDIT-6] a later, correct snapshot does not excuse a false one', async (ctx) => {
  const { a, b, exportOn } = world(ctx)
  const all = [await exportOn(b, 1)]
  for (const posted of [1, 10_000]) {
    falsify(a, 'ledgerAccounts', 'b.example>a.example', { posted: credits(posted) })
    all.push(snapshot(a)(await exportOn(a, 1)))
  }
  assert.equal(await named(...all), ['a.example I4'])
})

t('an error cites the first rewritten entry, or converted line ends', async (ctx) => {
  const { a, b, exportOn } = world(ctx)
  const branch = copyOf(a)
  const { index } = say(branch, limit(b, 1, 1))
  for (let more = 0; more < 9; more++) {
    tell(a, b, limit(b, 1))
    say(branch, limit(b, 1))
  }
  const files = await exportOn(b, 2)
  const { findings } = await verify([await exportOn(branch, 2), files])
  assert.match(findings[0]!.detail, `compare entry ${index} of a.example (credit) with entry`)
  for (const name of ['checkpoint', 'decided', 'exported']) {
    const converted = Buffer.from(Buffer.from(files.get(name)!).toString().replaceAll('\n', '\r\n'))
    const report = await verify([new Map([...files, [name, converted]])])
    assert.match(report.findings[0]!.detail, 'its line ends were converted')
  }
})

t('[AUDIT-5] a damaged checkpoint or bundle proves no fork', async (ctx) => {
  const { a, b, exportOn } = world(ctx)
  const old = await exportOn(a, 1)
  while (openHead(view(a)).frontier.size < 300) say(a, limit(b, 2))
  const files = await exportOn(a, 3)
  const lines = Buffer.from(old.get('checkpoint')!).toString().split('\n')
  const changed = lines.with(2, Buffer.alloc(32).toString('base64')).join('\n')
  const { findings } = await verify([new Map(old).set('checkpoint', Buffer.from(changed)), files])
  assert.equal(
    findings.map(({ rule }) => rule),
    ['I1', 'I1', 'I9'],
  )
  assert.match(findings[2]!.detail, /^unless this results from a damaged export: fork/)
  const path = 'tile/entries/001.p/44'
  const cut = await verify([new Map(files).set(path, files.get(path)!.subarray(0, -100))])
  assert.equal(cut.findings.length, 1)
})

t("[AUDIT-5] a snapshot's claims about another site do not incriminate that site", async (ctx) => {
  for (const [rule, change] of [
    ['I2', { sid: hashOf('other') }],
    ['I3', { n: 99 }],
  ] as const) {
    const { a, b, exportOn } = world(ctx)
    falsify(a, 'ledgerDirections', 'b.example>a.example', change)
    const prune = snapshot(a)
    assert.equal(await named(prune(await exportOn(a, 2)), await exportOn(b, 2)), [
      `a.example or b.example ${rule}`,
    ])
  }
})

/** Grants a 900 microcredits on day 1. */
function allocate(a: TestSite, b: TestSite) {
  const common = { to: '*', at: day(1) } as const
  tell(a, b, {
    ...common,
    kind: 'policy',
    about: 'federation',
    version: 1,
    witnesses: [],
    quorum: 0,
    authorities: [a.name],
  })
  return tell(a, b, {
    ...common,
    kind: 'grant',
    grantee: a.name,
    name: 'sky',
    amount: credits(900),
    starts: 0,
    until: day(9),
  }).sid
}

t(
  '[AUDIT-7] an allocation is reported as of the common point, and no snapshot can change it',
  async (ctx) => {
    const { a, b, deal, exportOn } = world(ctx)
    const grant = allocate(a, b)
    const hold = tell(a, b, holdInput(deal, 700, { grant, at: day(1) })).sid
    const early = await exportOn(b, 2)
    for (const change of [{ held: credits(0) }, { amount: credits(9_000) }]) {
      const liar = copyOf(a)
      falsify(liar, 'ledgerGrants', grant, change)
      assert.equal(await named(snapshot(liar)(await exportOn(liar, 2)), early), ['a.example I7'])
    }
    tell(b, a, { kind: 'declined', to: a.name, at: day(3), hold, reason: 'full' })
    const { verdict, grants } = await verify([await exportOn(a, 4), early])
    assert.equal([verdict, grants[0]!.held], ['holds', credits(700)])
  },
)

t('[AUDIT-7] a snapshot cannot change the spent amount of an allocation', async (ctx) => {
  const { a, b, c, deal, exportOn } = world(ctx)
  const grant = allocate(a, b)
  const spend = (amount: number, days: number): void => {
    const [at, ms] = [day(days), days * dayMs]
    const hold = tell(a, b, holdInput(deal, amount, { grant, at })).sid
    tell(b, a, later(heldInput(deal, hold), ms))
    const claim = { amount, core_s: 1, final: 1 } as const
    const usage = tell(b, a, later(usageInput(deal, hold, claim), ms)).sid
    tell(a, b, later(acceptInput(deal, hold, { usage, amount, final: 1 }), ms))
  }
  spend(100, 1)
  const pruned = async (site: TestSite, spent: number) => {
    const copy = copyOf(site)
    falsify(copy, 'ledgerGrants', grant, { spent: credits(spent) })
    return snapshot(copy)(await exportOn(copy, 2))
  }
  const [home, host] = [await pruned(a, 100), await pruned(b, 100)]
  const [homeAbove, homeBelow] = [await pruned(a, 800), await pruned(a, 50)]
  const [hostAbove, hostBelow] = [await pruned(b, 800), await pruned(b, 50)]
  const overdrawn = await pruned(b, 901)
  // The partner's export is later, and has spent more.
  spend(200, 2)
  const [laterHome, laterHost] = [await exportOn(a, 3), await exportOn(b, 3)]
  for (const honest of [
    [home, laterHost],
    [host, laterHome],
    [home, host],
  ])
    assert.equal(await named(...honest), [])
  assert.equal(await named(homeAbove, laterHost), ['a.example I7'])
  assert.equal(await named(homeBelow, laterHost), ['a.example I7'])
  assert.equal(await named(hostAbove, laterHome), ['b.example I7'])
  assert.equal(await named(overdrawn, laterHome), ['b.example I7'])
  assert.equal(await named(hostBelow, laterHome), ['a.example or b.example I7'])
  assert.equal(await named(hostAbove, home), ['a.example or b.example I7'])
  tell(a, c, limit(c, 3))
  assert.equal(await named(await pruned(a, 800), laterHost), [], 'c may have hosted the rest')
  assert.equal(await named(await pruned(a, 800), laterHost, await exportOn(c, 4)), ['a.example I7'])
})

t("[AUDIT-6] one replay of a partner's ledger checks the snapshots of all sites", async (ctx) => {
  const reads = async (count: number): Promise<number> => {
    const [partner, ...sites] = federation('p', ...'abcd'.slice(0, count).split('')) as [TestSite]
    const all: Files[] = []
    for (const site of sites as TestSite[]) {
      for (const days of [1, 2]) {
        tell(site, partner, limit(partner, days))
        all.push(snapshot(site)(await exportOf(site, ctx.tmp())))
      }
    }
    while (openHead(view(partner)).frontier.size < 600) say(partner, limit(partner, 3))
    const files = memoryFiles('partner', await exportOf(partner, ctx.tmp()))
    const paths: string[] = []
    const read: typeof files.read = (path, max) => (paths.push(path), files.read(path, max))
    const others = all.map((one, at) => memoryFiles(`log-${at}`, one))
    assert.equal((await verifyLogs([{ ...files, read }, ...others])).findings, [])
    return paths.filter((path) => path === 'tile/entries/001').length
  }
  assert.equal(await reads(4), await reads(1))
})

t('[GOVERN-12] an export must have the decisions that its ledger records', async (ctx) => {
  const { a, exportOn } = world(ctx)
  const without = (files: Files): Files =>
    new Map([...files].filter(([path]) => path !== 'decided'))
  assert.equal(await named(without(await exportOn(a, 1))), ['a.example I14'])
  const undated = without(await exportOf(a, ctx.tmp()))
  assert.equal(await until(0, [undated], ['b.example', 'c.example']), [4, 'decisions a.example'])
  const heads = [{ origin: decisionOrigin, size: 1, root: hashOf('motion') }]
  say(a, { kind: 'heads', to: '*', at: day(1), heads })
  assert.equal(await named(without(await exportOf(a, ctx.tmp()))), ['a.example I14'])
})

t(
  '[AUDIT-9] a newer document is incomplete evidence, but a replaced one is an error',
  async (ctx) => {
    const { a, b, deal, exportOn } = world(ctx)
    const before = await exportOn(b, 1)
    const tranche = { salt: '11'.repeat(16), tasks: '1-10' }
    const hold = tell(a, b, holdInput(deal, 100, { doc: trancheCommitment(tranche) })).sid
    tell(b, a, heldInput(deal, hold))
    const usage = (final: 0 | 1) => usageInput(deal, hold, { amount: 100, core_s: 1, final })
    tell(b, a, usage(0))
    const during = await exportOn(b, 1)
    tell(b, a, { ...usage(1), meter: meterCommitment(tranche.salt, []) } as StatementInput)
    const after = await exportOn(b, 1)
    const judge = async (files: Files, salt: string) => {
      const path = join(ctx.tmp(), 'documents')
      const lines = [
        formatDocument({ kind: 'tranche', ...tranche }),
        formatDocument({ kind: 'meter', salt, reports: [] }),
      ]
      writeFileSync(path, lines.join('\n'))
      const { verdict, incomplete } = await verify([files], {
        documents: await readDocumentFiles([path]),
      })
      return [verdict, incomplete.some(({ code }) => code === 'commitments')]
    }
    for (const early of [before, during])
      assert.equal(await judge(early, tranche.salt), ['holds', true])
    assert.equal(await judge(after, tranche.salt), ['holds', false])
    assert.equal(await judge(after, '22'.repeat(16)), ['broken', false])
  },
)

t('a period includes its last month or day', () => {
  const end = (text: string) => new Date(parsePeriodEnd(text, Date.UTC(2026, 3, 9))).toISOString()
  for (const text of [
    '2026-03',
    'last-month',
    '2026-03-31',
    '2026-04-01 00:00:00Z',
    '2026-04-01T02:00+02:00',
    '2026-04-01T00:00',
  ]) {
    assert.equal(end(text), '2026-04-01T00:00:00.000Z', text)
  }
  for (const text of [
    '',
    '2026',
    '2026-13',
    '2026-02-30',
    '2026-02-30T10:00',
    '2026-03-01T25:00',
    '31.03.2026',
  ]) {
    assert.throws(() => end(text), /--until: expected/)
  }
})
