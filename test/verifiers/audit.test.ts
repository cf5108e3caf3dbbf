// Tests that gridnode and the verifiers in Go and Python reach the same verdict on sets of exports:
// those of audit-scenarios.ts, and exports from random moments of random histories.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { verifyLogs } from '../../cli/verify/verify.ts'
import { verifyExitCode } from '../../protocol/accounting/verify/verify.ts'
import { gridnode } from '../e2e/command.ts'
import { assert, suite, type Context } from '../harness.ts'
import { memoryFiles, type Files } from '../protocol/rules/ledger/exports.ts'
import { hear, must, say, start, tell } from '../protocol/rules/ledger/sites.ts'
import { randomBytes } from '../seed.ts'
import { scenarios, type Audit } from './audit-scenarios.ts'
import { limit, snapshot, tariff, world } from './audit-world.ts'
import { buildGoVerifier, goMissing, run, type Ran } from './go-verifier.ts'
import { pythonMissing, runPython } from './python-verifier.ts'

const t = suite('audits by three verifiers')
let go = ''

t.before(async (ctx) => {
  const missing = [...goMissing(), ...pythonMissing()]
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${missing.join(' ')}`)
  go = await buildGoVerifier()
})

function verdict(code: number, findings: string[], results: string[]): string {
  return [code, ...new Set((code === 1 ? findings : results).toSorted())].join('; ')
}

async function ownVerdict(...[exports, until, departed = ['c']]: Audit): Promise<string> {
  const report = await verifyLogs(
    exports.map((files, at) => memoryFiles(`log-${at}`, files)),
    until === undefined ? {} : { period: { untilEpochMs: start + until, departed } },
  )
  const findings = report.findings.map(
    ({ site, between, rule }) => `${between ? `${between.toSorted().join()}?` : site} ${rule}`,
  )
  const pairs = report.pairs.flatMap(({ debtor, creditor, completeUntilEpochMs: ms }) =>
    ms === 0 || debtor === creditor
      ? []
      : [`${[debtor, creditor].toSorted().join('+')} ${ms - start}`],
  )
  const votes = report.decisions.map((each) => `votes ${each.votes.join() || 'none'}`)
  return verdict(verifyExitCode(report), findings, [...pairs, ...votes])
}

function printedVerdict({ code, lines }: Ran): string {
  const all = (pattern: RegExp) => [...lines.join('\n').matchAll(pattern)]
  const findings = all(/^(\S+) (log|entry \d+|conflict) \[(I\d+)\]/gm).map(
    ([, site, where, rule]) => `${site}${where === 'conflict' ? '?' : ''} ${rule}`,
  )
  const pairs = all(/^(\S+) and (\S+): complete up to (.*)/gm).map(
    ([, one, other, time]) => `${one}+${other} ${Date.parse(time!) - start}`,
  )
  const votes = all(/voted for by (.*)/g).map(
    ([, voters]) => `votes ${voters!.replace('(not recorded)', 'none').replaceAll(' ', '')}`,
  )
  // A crash has no findings, so its output is shown instead.
  return verdict(code, findings.length > 0 ? findings : [lines.join('\n')], [...pairs, ...votes])
}

function writeExports(ctx: Context, exports: readonly Files[]): string {
  const folder = ctx.tmp()
  for (const [at, files] of exports.entries()) {
    for (const [name, bytes] of files) {
      const path = join(folder, `log-${at}`, name)
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, bytes)
    }
  }
  return folder
}

/** Returns the verdicts of Go and Python. */
async function independent(
  ctx: Context,
  exports: readonly Files[],
  options: string[],
): Promise<string[]> {
  const args = ['audit', ...options, writeExports(ctx, exports)]
  return (await Promise.all([run(go, args), runPython(args)])).map(printedVerdict)
}

async function verdicts(ctx: Context, ...audit: Audit): Promise<string[]> {
  const [exports, until, departed = ['c']] = audit
  const options =
    until === undefined
      ? []
      : [
          `--until=${new Date(start + until).toISOString()}`,
          ...departed.map((site) => `--departed=${site}`),
        ]
  return [await ownVerdict(...audit), ...(await independent(ctx, exports, options))]
}

for (const [title, scenario] of Object.entries(scenarios)) {
  t(title, async (ctx) => {
    const wrong: string[] = []
    for (const [name, [expected, ...audit]] of Object.entries(await scenario(world(ctx.tmp())))) {
      const found = await verdicts(ctx, ...audit)
      if (found.some((each) => each !== expected)) wrong.push(`${name}: ${found.join(' | ')}`)
    }
    assert.ok(wrong.length === 0, `gridnode | Go | Python\n${wrong.join('\n')}`)
  })
}

t('[AUDIT-6] only gridnode confirms a snapshot by the accounts of its partners', async (ctx) => {
  const { a, b, out } = world(ctx.tmp())
  const prune = snapshot(a, 1)
  const found = await verdicts(ctx, [prune(await out(a, 9)), await out(b, 9)], 9)
  assert.equal(found, ['0; a+b 9', '4; a+b 9', '4; a+b 9'])
})

t('[AUDIT-8] a period includes its last month or day', async (ctx) => {
  const { a, out } = world(ctx.tmp())
  const files = await out(a, Date.UTC(2025, 6, 1) - start)
  const codes = {
    '2025-06': '0',
    '2025-07': '4',
    '2025-06-30': '0',
    '2025-07-01': '4',
    '2025-06-31': '2',
  }
  for (const [end, code] of Object.entries(codes)) {
    const options = ['--until', end, '--departed', 'b', '--departed', 'c']
    assert.equal(await independent(ctx, [files], options), [code, code], end)
  }
})

t('[AUDIT-8] all verifiers accept last-month, and reject an unknown departed site', async (ctx) => {
  const { a, out } = world(ctx.tmp())
  const now = new Date()
  const cases = [
    // The extra hour keeps the verdict if a month ends during the test.
    ['0', now.getTime() + 3_600_000, 'c'],
    ['4', Date.UTC(now.getUTCFullYear(), now.getUTCMonth()) - 1, 'c'],
    ['2', start, 'unknown'],
  ] as const
  for (const [code, end, site] of cases) {
    const exports = [await out(a, end - start)]
    const options = ['--until', 'last-month', '--departed', 'b', '--departed', site]
    const own = await gridnode('audit', 'verify', ...options, writeExports(ctx, exports))
    const found = [String(own.code), ...(await independent(ctx, exports, options))]
    assert.equal(found, [code, code, code])
  }
})

const below = (count: number): number => randomBytes(4).readUInt32BE() % count

/** Returns the exports of three honest sites whose statements are delayed. Site a prunes. */
async function randomExports(ctx: Context): Promise<{ files: Files; isPruned: boolean }[][]> {
  const { a, b, c, out } = world(ctx.tmp())
  const sites = [a, b, c]
  const links = sites.flatMap((from) =>
    sites.filter((to) => to !== from).map((to) => ({ from, to, notes: [] as string[] })),
  )
  for (const { from, to } of links) tell(from, to, limit(to, 0))
  const exports = sites.map((): { files: Files; isPruned: boolean }[] => [])
  let prune: ((files: Files) => Files) | undefined
  for (let ms = 1; ms <= 120; ms++) {
    const { from, to, notes } = links[below(links.length)]!
    if (below(5) === 0) tell(from, to, tariff(ms))
    else notes.push(say(from, limit(to, ms)).note)
    for (const note of notes.splice(0, below(4))) must(hear(to, from, note))
    if (ms === 80) prune = snapshot(a, ms)
    for (const [at, site] of sites.entries()) {
      if (ms < 120 && below(20) > 0) continue
      const files = await out(site, below(3) === 0 ? undefined : ms + 1)
      const pruned = site === a ? prune?.(files) : undefined
      exports[at]!.push({ files: pruned ?? files, isPruned: pruned !== undefined })
    }
  }
  return exports
}

t('[AUDIT-4] exports from random moments get the same verdict, and accuse no site', async (ctx) => {
  for (let history = 0; history < 2; history++) {
    const exports = await randomExports(ctx)
    for (let round = 0; round < 6; round++) {
      const chosen = [...exports, exports.flat()].map((all) => all[below(all.length)]!)
      const files = chosen.map((each) => each.files)
      const audit: Audit = chosen.some(({ isPruned }) => isPruned)
        ? [files]
        : [files, below(50), ['a', 'b'].slice(below(3))]
      const [own, ...others] = await verdicts(ctx, ...audit)
      assert.match(own!, /^[04]; .*b\+c /)
      assert.equal(others, [own, own], `history ${history}, round ${round}`)
    }
  }
})
