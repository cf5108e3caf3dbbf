// Tests what an audit reports about foreign, outdated, damaged and missing evidence.

import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { selectExports, type Summarized } from '../../../protocol/accounting/verify/exports.ts'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { formatDocument } from '../../../protocol/rules/audit/documents.ts'
import { meterCommitment } from '../../../protocol/rules/jobs/run.ts'
import { openEpoch, sealGenesis } from '../../../protocol/rules/ledger/ledger.ts'
import { rootSigner, type StatementInput } from '../../../protocol/rules/ledger/statement.ts'
import { trancheCommitment } from '../../../protocol/rules/market/contract.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { dated } from '../../protocol/rules/ledger/exports.ts'
import {
  credits,
  federation,
  hashOf,
  heldInput,
  holdInput,
  keyFor,
  must,
  offerInput,
  say,
  start,
  step,
  tell,
  usageInput,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'
import { dayMs, exported, later, paid, threeSites } from '../accounting/three-sites.ts'
import { run } from '../fixture-node.ts'

const t = suite('audit reports')

async function folderOf(ctx: Context, ...sites: readonly TestSite[]): Promise<string> {
  const folder = ctx.tmp()
  await exported(folder, ...sites)
  return folder
}

/** Returns the output with wrapped lines joined. */
async function verify(ctx: Context, expected: number, ...args: readonly string[]): Promise<string> {
  const { code, out, err } = await run(ctx, ['audit', 'verify', ...args])
  assert.equal(code, expected, out + err)
  return (out + err).replaceAll('\n  ', ' ')
}

t('confirms earlier exports, and rejects one of another federation', async (ctx) => {
  const { a, b, c, deal } = threeSites()
  const old = await folderOf(ctx, a)
  paid(deal, 70_000, dayMs)
  const all = await folderOf(ctx, a, b, c)
  const out = await verify(ctx, 0, all, old, all)
  assert.match(out, `federation ID ${view(a).get('ledgerHead', 'head')!.federation}\n`)
  assert.match(out, `a.example begins with the 24 entries of ${old}/a.example\n`)
  assert.match(out, /^Verified: 3 ledgers, \d+ entries, federation test\ncomplete up to/m)
  const foreign = await folderOf(ctx, ...federation('b.example'))
  const mixed = await verify(ctx, 1, foreign, all)
  assert.match(mixed, /^\[I9\] b\.example belongs to federation[^]*failed: 1 error/m)
  assert.match(mixed, `(${foreign}/b.example)`)
})

t('a later epoch with another root key does not pass as a restore', () => {
  const log = (epoch: number, root: string) => {
    const summary = { site: 'a', federation: 'f', epoch, members: new Map([['a', { root }]]) }
    return { files: { name: root }, head: { site: 'a' }, summary } as unknown as Summarized
  }
  const { foreign } = selectExports([log(1, 'genuine'), log(2, 'forged')])
  assert.equal(
    [...foreign.values()].map(({ rule }) => rule),
    ['I9'],
  )
})

t('finds nested, linked and headless exports, and names what it skips', async (ctx) => {
  const { a, b, c } = threeSites()
  const folder = await folderOf(ctx, a)
  mkdirSync(join(folder, '2025'))
  await exported(join(folder, '2025'), b)
  symlinkSync(await folderOf(ctx, c), join(folder, 'link'))
  writeFileSync(join(folder, 'old.tar.gz'), '')
  assert.match(await verify(ctx, 0, folder), /skipped \S+old\.tar\.gz[^]*Verified: 3 ledgers/)
  const period = `--until=${new Date(start).toISOString()}`
  assert.match(await verify(ctx, 4, folder, period), /^missing: no readable.* \S+old\.tar\.gz$/m)
  rmSync(join(folder, '2025/b.example/checkpoint'))
  assert.match(await verify(ctx, 2, folder), '2025/b.example is not a ledger')
})

t('the verdict names missing evidence, and the report unconfirmed payments', async (ctx) => {
  const { a, b } = threeSites()
  const payment = { amount: credits(100_000), payer: 'author', reference: 'bank 8' } as const
  tell(a, b, { kind: 'settle', to: b.name, at: start + dayMs, side: 'offer', ...payment })
  const folder = await folderOf(ctx, a, b)
  rmSync(join(folder, 'b.example/decided'))
  const out = await verify(ctx, 0, folder)
  assert.match(out, /^Verified: 2 .*\(incomplete\)\nincomplete: no ledger of c/m)
  assert.ok(!out.includes('complete up to'))
  assert.equal(
    out.split('\n').filter((line) => line.startsWith('payment')),
    [
      'payment not confirmed by b.example, and not deducted: 0.10 cr from a.example to b.example (bank 8)',
    ],
  )
  assert.equal((JSON.parse(await verify(ctx, 0, folder, '--json')) as VerifyReport).incomplete, [
    { code: 'ledgers', subjects: ['c.example'] },
    { code: 'decisions', subjects: ['b.example'] },
  ])
})

t('a truncated export is one cause, counted in its row, and yields no balances', async (ctx) => {
  const { a, b, c } = threeSites()
  const old = await folderOf(ctx, a)
  const time = dated(new Map(), a, start + 2 * dayMs).get('exported')!
  for (const to of [b, c])
    tell(a, to, { kind: 'credit', to: to.name, at: start + dayMs, limit: credits(1) })
  const others = await folderOf(ctx, b, c)
  assert.match(
    await verify(ctx, 0, old, others),
    'statements that are not in the export of a.example',
  )
  const refused = await verify(ctx, 4, old, others, '--until', '2025-06-16')
  assert.match(
    refused,
    /\nnot verified up to 2025-06-17 00:00:00Z.*\nmissing: the period ends after/,
  )
  assert.ok(!refused.includes('Verified'))
  assert.match(
    await verify(ctx, 2, others, '--until', '2025-06', '--departed', 'a'),
    'have no site a',
  )
  writeFileSync(join(old, a.name, 'exported'), time)
  const out = await verify(ctx, 1, old, others)
  assert.match(out, /^a\.example +24 +2 [^]*\[I3\].*causes 1 more error\nbalances are omitted/m)
  assert.ok(!out.includes('DEBTOR'))
})

t('a damaged export blames no other site, and its entries can be read', async (ctx) => {
  const { a, b, c } = threeSites()
  const folder = await folderOf(ctx, a, b, c)
  const directory = join(folder, 'b.example/tile/entries/000.p')
  const file = join(directory, readdirSync(directory)[0]!)
  writeFileSync(file, readFileSync(file, 'latin1').replace('bank <7>', 'bank <8>'), 'latin1')
  const { findings } = JSON.parse(await verify(ctx, 1, folder, '--json')) as VerifyReport
  assert.equal([...new Set(findings.map(({ site }) => site))], [b.name])
  const entry = ['--ledger', join(folder, b.name), '--from', String(findings[0]!.index), '-n', '1']
  const { out } = await run(ctx, ['billing', 'ledger', 'entries', ...entry, '--full'])
  assert.match(out, /reference bank <8> & "co"\n$/)
  writeFileSync(file, 'x')
  assert.ok(!(await verify(ctx, 1, folder)).includes('not provided'))
})

t('assigns each document to its job, and rejects empty and missing files', async (ctx) => {
  const { a, b, c, deal } = threeSites()
  const [salt, job] = ['11'.repeat(16), hashOf('other job')]
  const tranche = { salt, tasks: '1-10' }
  tell(a, b, later(holdInput(deal, 100, { doc: trancheCommitment(tranche) }), dayMs))
  const contract = tell(a, b, later(offerInput(b, deal.tariff, { job }), dayMs)).sid
  tell(b, a, { kind: 'contract', to: a.name, at: start + dayMs, side: 'agree', contract })
  const hold = tell(a, b, later(holdInput({ ...deal, contract }, 100), dayMs)).sid
  tell(b, a, later(heldInput(deal, hold), dayMs))
  const usage = usageInput(deal, hold, { amount: 0, core_s: 0, tasks: 0 })
  tell(b, a, later({ ...usage, meter: meterCommitment(salt, []) } as StatementInput, dayMs))
  const file = join(ctx.tmp(), 'documents')
  const args = [await folderOf(ctx, a, b, c), '--documents', file]
  assert.match(await verify(ctx, 2, ...args), /cannot read\s+\S+\s+no such file/)
  writeFileSync(file, '\n')
  assert.match(await verify(ctx, 2, ...args), 'no documents')
  const meter = formatDocument({ kind: 'meter', salt, reports: [] })
  writeFileSync(file, `${formatDocument({ kind: 'tranche', ...tranche })}\n${meter}`)
  const out = await verify(ctx, 0, ...args)
  // All contracts of `threeSites` are for this job.
  const first = `job ${hashOf('job').slice(0, 12)}`
  assert.match(
    out,
    `${first}: matched 1 tranche; missing 1 job, 1 bid, 1 tranche, 1 meter; charged 1.10 cr\n`,
  )
  assert.match(out, `job ${job.slice(0, 12)}: matched 1 meter; missing none`)
  assert.match(out, `incomplete: documents are missing for ${first}\n`)
})

t('billing commands warn of an export that ends too early', async (ctx) => {
  const { a, b, deal } = threeSites()
  const old = await folderOf(ctx, a)
  const invoice = ['invoice', b.name, '-p', '2025-06']
  for (const args of [invoice, ['balance'], ['balance', '--netting'], ['reputation', b.name]]) {
    const { out, err } = await run(ctx, [...args, '--from', old])
    assert.match(err, 'warning: the export of a.example ends at 2025-06-15 18:06:40Z')
    if (args === invoice) assert.match(out, '(provisional: the export ends on 2025-06-15)')
  }
  paid(deal, 70_000, 20 * dayMs)
  const { code, out, err } = await run(ctx, [...invoice, '--from', await folderOf(ctx, a)])
  assert.equal([code, err, out.includes('provisional')], [0, '', false])
})

t(
  "an invoice is provisional if the partner's export has further statements of its period",
  async (ctx) => {
    const { a, b, c } = threeSites()
    say(b, { kind: 'credit', to: a.name, at: start + dayMs, limit: credits(1) })
    tell(a, c, { kind: 'credit', to: c.name, at: start + 20 * dayMs, limit: credits(1) })
    const args = ['--as', a.name, '-p', '2025-06', '--from', await folderOf(ctx, a, b, c)]
    assert.match(
      (await run(ctx, ['invoice', b.name, ...args])).out,
      '(provisional: the export ends on 2025-06-16)',
    )
    const { code, out } = await run(ctx, ['invoice', c.name, ...args])
    assert.equal([code, out.includes('provisional')], [0, false])
  },
)

t('an invoice can be for last-month', async (ctx) => {
  const folder = await folderOf(ctx, threeSites().a)
  const { out } = await run(ctx, ['invoice', 'b.example', '-p', 'last-month', '--from', folder])
  assert.match(out, /^Invoice +202602-/m)
})

t('billing reads the latest epoch, even if an earlier export is longer', async (ctx) => {
  const { a: lost, deal } = threeSites()
  paid(deal, 70_000, dayMs)
  const { a } = threeSites()
  const log = keyFor(a.name, 'log 2')
  const statement = toHex(keyFor(a.name, 'statement 2').publicKey)
  const { note } = must(
    sealGenesis(rootSigner(a.name, a.root), {
      fed: view(a).get('ledgerHead', 'head')!.federation,
      site: a.name,
      at: start + 2 * dayMs,
      keys: { ...a.keys, log: toHex(log.publicKey), statement },
      after: { epoch: 1, genesis: view(a).get('ledgerMembers', a.name)!.genesis, closes: [] },
    }),
  )
  must(step(a, (v) => openEpoch(v, a.name, note)))
  const [before, after] = [await folderOf(ctx, lost), await folderOf(ctx, { ...a, log })]
  assert.match(await verify(ctx, 0, before, after), `not proven to continue ${before}`)
  const { out } = await run(ctx, ['balance', '--json', '--from', before, '--from', after])
  const balance = JSON.parse(out) as { total: { net: string }; exportEndEpochMs: number }
  assert.equal([balance.total.net, balance.exportEndEpochMs], ['-150000', start + dayMs / 8])
})

t('the help of an advanced subcommand describes it', async (ctx) => {
  const { out } = await run(ctx, ['billing', 'ledger', 'documents', '--help'])
  assert.match(out, 'documents JOB [--out FILE]')
})
