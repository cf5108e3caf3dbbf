// Audits four real sites that keep trading, with the commands of an auditor. Honest exports from any
// moments pass with the right balances, and forged ones do not. The tests run in order: trade stops
// when a site shuts down.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Gap } from '../../../protocol/accounting/verify/gaps.ts'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { assert, invariant, suite, type Context } from '../../harness.ts'
import { gridnode } from '../command.ts'
import { ended, untilJob } from '../federation.ts'
import type { Site } from '../site.ts'
import { falsifySnapshot, forgeCharge, hideStatements, type Forgery } from './forgeries.ts'
import { at, collectRounds, type Round, type Rounds } from './rounds.ts'
import {
  assertBalances,
  balanceOf,
  compare,
  coveredUntil,
  noteOf,
  readExport,
  unmatched,
  type Export,
} from './statements.ts'
import { submitOn } from './trade.ts'

const t = suite('audits of sites that keep trading')

let run: Rounds
let last: Round
let a: Site, b: Site, c: Site, d: Site
t.before(async (ctx) => {
  run = await collectRounds(ctx)
  last = run.rounds.at(-1)!
  ;[a, b, c, d] = run.sites
})

async function audit(
  expected: number,
  exports: readonly Pick<Export, 'path'>[],
  ...options: string[]
): Promise<VerifyReport> {
  const paths = exports.map(({ path }) => path)
  const { code, out, err } = await gridnode('audit', 'verify', '--json', ...paths, ...options)
  invariant(() => assert.equal(code, expected, err + out))
  return JSON.parse(out) as VerifyReport
}

const until = (epochMs: number): string =>
  `--until=${new Date(epochMs).toISOString().replace('.000', '')}`
const named = ({ findings }: VerifyReport) => [...new Set<string>(findings.map(({ site }) => site))]
const violates = ({ findings }: VerifyReport, rule: string) =>
  findings.some((one) => one.rule === rule)
const subjects = (gaps: readonly Gap[] | undefined, code: Gap['code']) =>
  gaps?.find((gap) => gap.code === code)?.subjects

t(
  'live ledgers pass full and light audits, also those of the restored and the pruned site',
  async () => {
    for (const [own, other] of [
      [a, b],
      [a, d],
      [d, c],
      [c, b],
    ] as const) {
      await invariant(() =>
        Promise.all([at(own, 'audit', other.name), at(own, 'audit --light', other.name)]),
      )
    }
  },
)

t(
  '[AUDIT-2] the archives that the console downloads have a signed time, and verify',
  async (ctx) => {
    const folder = ctx.tmp()
    for (const { client } of run.sites) {
      const input = await buffer(client.bytes('/v1/view/ledger/export'))
      execFileSync('tar', ['-x', '-C', folder], { input })
      await run.trade.progress(1)
    }
    const exports = run.sites.map(({ name }) => readExport(join(folder, name), run.mirror))
    const report = await audit(0, exports)
    assertBalances(report, exports)
    assert.equal(
      report.logs.map((log) => log.endEpochMs),
      exports.map((one) => noteOf(one, 'exported').at),
    )
  },
)

t('[AUDIT-9] documents that are newer than the exports are incomplete evidence', async (ctx) => {
  const job = await submitOn([a, b])
  await ended(a, job)
  await untilJob(a, job, ({ held }) => held === '0')
  const files = [join(ctx.tmp(), 'home'), join(ctx.tmp(), 'host')] as const
  await at(a, 'billing ledger documents', job, '--out', files[0])
  await at(b, 'billing ledger documents', job, '--out', files[1])
  const options = files.map((file) => `--documents=${file}`)
  const early = await audit(0, last, ...options)
  assert.equal([early.documents.opened, subjects(early.incomplete, 'commitments')], [0, files])
  const newer = [await run.exportNow(a, 'documents'), await run.exportNow(b, 'documents')]
  const later = await audit(0, newer, ...options)
  assert.equal([later.documents.opened, subjects(later.incomplete, 'commitments')], [4, undefined])
})

t(
  '[AUDIT-8] the last export of a departed site verifies, and covers a later period only with --departed',
  async () => {
    const final = await run.exportNow(c, 'departure')
    await run.trade.newJob(a, c)
    const period = until(Math.floor(Date.now() / 1_000) * 1_000)
    await run.trade.suspend(c)
    await c.stop()
    // A new job shows that the pair's statements of the period have arrived.
    await Promise.all([run.trade.newJob(a, b), run.trade.newJob(a, d), run.trade.newJob(b, d)])
    const exports = [
      final,
      ...(await Promise.all([a, b, d].map((site) => run.exportNow(site, 'departure')))),
    ]
    await run.trade.suspend(...run.sites)
    assertBalances(await audit(0, exports), exports)
    assert.equal(subjects((await audit(4, exports, period)).period?.incomplete, 'outdated'), [
      c.name,
    ])
    await audit(0, exports, period, `--departed=${c.name}`)
  },
)

t('the exports show a lost history, pruning, and work on an allocation', () => {
  const [before, after] = [run.rounds[1]![2], last[2]].map(({ entries }) =>
    entries.map(({ sid }) => sid),
  )
  assert.ok(before!.some((sid, index) => after![index] !== sid))
  assert.ok(existsSync(join(last[3].path, 'pruned')))
  assert.ok(last[3].entries.some(({ kind, body }) => kind === 'hold' && body['grant']))
})

t('[AUDIT-4] ten audits of exports from random moments pass with the right balances', async () => {
  assert.equal(run.rounds.length, 10)
  for (const round of run.rounds) {
    const issuedLater = round.flatMap((own) =>
      round.flatMap((other) =>
        compare(other, own).extra.filter(({ body }) => body.from === own.site),
      ),
    )
    assert.ok(issuedLater.length > 0, 'an export lacks statements of its own site')
    const report = await audit(0, round)
    assertBalances(report, round)
    assert.ok(unmatched(round).every(({ body }) => body.at > report.completeUntilEpochMs))
  }
})

t(
  '[AUDIT-1] an export from before the restore and the pruning verifies with the latest of the other sites',
  async () => {
    for (const [index, early] of run.rounds[0]!.entries()) {
      const exports = last.with(index, early)
      assertBalances(await audit(0, exports), exports)
    }
  },
)

t('all exports together yield the balances of the newest, and both decisions', async () => {
  const report = await audit(
    0,
    [...run.rounds.flat(), { path: run.mirror }],
    until(coveredUntil(last)),
  )
  assertBalances(report, last)
  assert.equal([report.decisions.length, subjects(report.incomplete, 'pruned')], [2, undefined])
})

t(
  '[AUDIT-8] --until passes for the last second that the exports cover, but not for a later one',
  async () => {
    await audit(0, last, until(coveredUntil(last)))
    assert.equal((await audit(4, last, until(coveredUntil(last) + 2_000))).findings, [])
  },
)

t("an invoice has the balance of its site's export, also after a restore or pruning", async () => {
  const paths = [...last.map(({ path }) => path), run.mirror]
  for (const { site, entries } of last.slice(1)) {
    const words = ['billing', 'invoice', a.name, '--json', '--as', site, '--from', ...paths]
    const { code, out, err } = await gridnode(...words)
    assert.equal(code, 0, err)
    const { closingBalance } = JSON.parse(out) as { closingBalance: string }
    assert.equal(Number(closingBalance), balanceOf(entries, site, a.name))
    assert.match(err, `the export of ${site} ends at`)
  }
})

t(
  '[GOVERN-12] an export without its decisions fails, also without its signed time',
  async (ctx) => {
    const copies = last.map(({ site }) => ({ path: join(ctx.tmp(), site) }))
    for (const [index, { path }] of copies.entries())
      cpSync(last[index]!.path, path, { recursive: true })
    for (const names of [['decisions', 'decided'], ['exported']]) {
      for (const { path } of copies) for (const name of names) rmSync(join(path, name))
      const report = await audit(1, copies)
      assert.equal(
        named(report).toSorted(),
        last.map(({ site }) => site),
      )
      const missing = report.findings.filter(({ rule }) => rule === 'I14')
      assert.equal(named({ ...report, findings: missing }).length, last.length)
      // Only a decision has authorized the allocation [LEDGER-11].
      const others = report.findings.filter(
        (one) => !missing.includes(one) && one.cause === undefined,
      )
      assert.equal(
        new Set(others.map(({ detail }) => detail)),
        new Set([`${a.name} is not authorized to grant allocations`]),
      )
    }
  },
)

/** Returns the last round, with an export of `cheat` that is forged at the expense of a. */
async function forged(ctx: Context, cheat: Site, forge: (forgery: Forgery) => unknown) {
  const honest = last.find(({ site }) => site === cheat.name)!
  const target = join(ctx.tmp(), cheat.name)
  const { directory } = cheat
  forge({ honest, directory, victim: a.name, untilEpochMs: coveredUntil(last), target })
  await audit(0, [{ path: target }])
  return last.map((one) => (one === honest ? { path: target } : one))
}

t('[AUDIT-1] a host that raises a charge is named', async (ctx) => {
  const report = await audit(1, await forged(ctx, b, forgeCharge))
  assert.equal([named(report), violates(report, 'I2')], [[b.name], true])
})

t('[AUDIT-3] a site that hides statements is named', async (ctx) => {
  const report = await audit(1, await forged(ctx, b, (one) => hideStatements(one, 'true')))
  assert.equal([named(report), violates(report, 'I3')], [[b.name], true])
})

t('[AUDIT-8] a site that also backdates its export does not cover the period', async (ctx) => {
  const exports = await forged(ctx, b, (one) => hideStatements(one, 'backdated'))
  const { period } = await audit(4, exports, until(coveredUntil(last)))
  assert.equal(subjects(period?.incomplete, 'outdated'), [b.name])
})

t('[AUDIT-6] a site that lowers its debt in a snapshot is named', async (ctx) => {
  const report = await audit(1, await forged(ctx, d, falsifySnapshot))
  assert.equal([named(report), violates(report, 'I4')], [[d.name], true])
})
