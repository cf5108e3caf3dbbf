// Tests that a log without its first entries can be verified from a snapshot onward, with its
// complete tree. Changes to the tiles, the accounts or the entries after the snapshot are detected.

import { verifyLogs } from '../../../cli/verify/verify.ts'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { parseTilePath } from '../../../protocol/base/tiles.ts'
import { ledgerState, ledgerText } from '../../../protocol/rules/ledger/snapshot.ts'
import { assert, suite } from '../../harness.ts'
import { exportOf, memoryFiles, type Files } from '../../protocol/rules/ledger/exports.ts'
import {
  acceptInput,
  agreedDeal,
  credits,
  federation,
  heldInput,
  holdInput,
  say,
  start,
  tell,
  usageInput,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'

const t = suite('verification of pruned ledgers')

interface World {
  readonly home: TestSite
  readonly whole: Files
  readonly pruned: Files
  readonly other: Files
  readonly from: number
}

/**
 * Builds a log whose first bundles are pruned: 600 entries, a snapshot with an open hold, and
 * further entries.
 */
async function world(folder: string): Promise<World> {
  const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const deal = agreedDeal(home, host)
  for (let at = 0; at < 590; at++) {
    tell(host, home, { kind: 'credit', to: home.name, at: start + at, limit: credits(10_000 + at) })
  }
  const later = start + 1_000
  const hold = tell(home, host, holdInput(deal, 1_000, { at: later })).sid
  tell(host, home, { ...heldInput(deal, hold), at: later })
  const from = view(home).get('ledgerHead', 'head')!.frontier.size
  const book = ledgerText(view(home))
  say(home, {
    kind: 'snapshot',
    to: '*',
    at: later,
    size: from,
    state: ledgerState(view(home)),
  })
  const usage = tell(host, home, {
    ...usageInput(deal, hold, { amount: 277, core_s: 1, final: 1 }),
    at: later,
  }).sid
  tell(home, host, { ...acceptInput(deal, hold, { usage, amount: 277, final: 1 }), at: later })
  const whole = await exportOf(home, folder)
  const pruned: Files = new Map(whole)
  for (const path of whole.keys()) {
    const tile = parseTilePath(path)
    if (tile?.level === 'entries' && tile.index < 2) pruned.delete(path)
  }
  pruned.set(`snapshot/${from}`, Buffer.from(book))
  return { home, whole, pruned, other: await exportOf(host, folder), from }
}

async function verify(...all: readonly Files[]): Promise<VerifyReport> {
  return verifyLogs(all.map((files, at) => memoryFiles(`log-${at}`, files)))
}

function brief({ findings }: VerifyReport): (readonly [number | undefined, string])[] {
  return findings.map(({ index, rule }) => [index, rule] as const)
}

t(
  'a pruned log verifies from its snapshot onward, with the same balances as the full log',
  async (ctx) => {
    const { whole, pruned, other, from } = await world(ctx.tmp())
    const [all, part] = [await verify(whole, other), await verify(pruned, other)]
    assert.equal(all.findings, [])
    assert.equal(part.findings, [])
    assert.equal(part.verdict, 'holds')
    assert.equal(part.pairs, all.pairs)
    assert.equal(part.logs, all.logs)
    assert.match(
      part.notes.join('\n'),
      new RegExp(`home\\.example is verified from entry ${from} onward`),
    )
  },
)

t('a pruned log fails verification without its snapshot', async (ctx) => {
  const { pruned, from } = await world(ctx.tmp())
  pruned.delete(`snapshot/${from}`)
  const report = await verify(pruned)
  assert.equal(report.verdict, 'broken')
  assert.match(report.findings[0]?.detail ?? '', /tile\/entries\/000 is missing/)
})

t('detects a snapshot file that does not match the snapshot entry in the log', async (ctx) => {
  const { pruned, from } = await world(ctx.tmp())
  const path = `snapshot/${from}`
  const book = Buffer.from(pruned.get(path) as Uint8Array).toString()
  const change = (to: string): Files => new Map(pruned).set(path, Buffer.from(to))
  const richer = await verify(change(book.replace('"limit":"10589"', '"limit":"99999"')))
  assert.equal(brief(richer), [[from, 'I1']])
  assert.equal(brief(await verify(change(book.slice(0, -1)))), [[from, 'I1']])
  assert.equal(brief(await verify(change(book.replaceAll('home.example', 'else.example'))))[0], [
    from,
    'I1',
  ])
  const { findings } = await verify(change(book.replaceAll('\n', '\r\n')))
  assert.match(findings[0]!.detail, /is damaged: .*its line ends were converted/)
})

t('detects a change to any hash of the pruned entries or to any remaining entry', async (ctx) => {
  const { pruned } = await world(ctx.tmp())
  for (const [path, bytes] of pruned) {
    if (path.startsWith('snapshot/')) continue
    for (let at = 3; at < bytes.length; at += 1_511) {
      const damaged = Uint8Array.from(bytes)
      damaged[at] = (damaged[at] as number) ^ 4
      const report = await verify(new Map(pruned).set(path, damaged))
      assert.equal(report.verdict, 'broken', `byte ${at} of ${path}`)
    }
  }
})
