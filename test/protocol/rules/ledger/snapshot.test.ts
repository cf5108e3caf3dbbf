// Tests the canonical serialization of the ledger state. It is identical for the live site and for
// a replay, in memory or spilled to disk, and no other encoding is accepted.

import { openSpill } from '../../../../node/ledger/spilled-records.ts'
import { applyWrites, draft, type Tables } from '../../../../protocol/base/tables.ts'
import {
  openReplay,
  type Finding,
  type ReplayOptions,
} from '../../../../protocol/rules/audit/replay.ts'
import { checkNow } from '../../../../protocol/rules/ledger/entry.ts'
import { directionOf, pairState } from '../../../../protocol/rules/ledger/pairs.ts'
import {
  ledgerLines,
  ledgerState,
  ledgerText,
  loadLedger,
  stateOf,
} from '../../../../protocol/rules/ledger/snapshot.ts'
import { entryKey, openHead, type LedgerTables } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { ledgerExamples } from '../../../ledger-examples.ts'
import {
  acceptInput,
  agreedDeal,
  credits,
  federation,
  hashOf,
  heldInput,
  holdInput,
  say,
  start,
  tell,
  trySay,
  usageInput,
  view,
  type Deal,
  type TestSite,
} from './sites.ts'

const t = suite('ledger state snapshots')

/** Runs a hold through its whole life cycle. */
function paid(deal: Deal, hundredths: number): void {
  const { home, host } = deal
  const amount = hundredths * 10_000
  const hold = tell(home, host, holdInput(deal, amount)).sid
  tell(host, home, heldInput(deal, hold))
  const used = { amount, core_s: hundredths * 36, final: 1 } as const
  const usage = tell(host, home, usageInput(deal, hold, used)).sid
  tell(home, host, acceptInput(deal, hold, { usage, amount, final: 1 }))
}

function reconcile(left: TestSite, right: TestSite, at = start): void {
  const { e, n, sid } = directionOf(view(left), left.name, right.name)
  const direction = `${left.name}>${right.name}`
  const state = pairState(view(left), left.name, right.name, { direction, counted: { e, n, sid } })
  const offer = tell(left, right, {
    kind: 'reconcile',
    side: 'offer',
    to: right.name,
    at,
    issued: n,
    received: directionOf(view(left), right.name, left.name).n,
    state,
  })
  tell(right, left, { kind: 'reconcile', side: 'agree', to: left.name, at, reconcile: offer.sid })
}

function leaves(at: TestSite): Uint8Array[] {
  const { size } = openHead(view(at)).frontier
  const entries = at.tables.get('ledgerEntries')!
  return Array.from({ length: size }, (_, index) =>
    Buffer.from(entries.get(entryKey(index)) as string),
  )
}

function replayed(at: TestSite, options: ReplayOptions = {}): Finding[] {
  const replay = openReplay(at.name, checkNow, options)
  const first = options.from ? replay.head().size : 0
  return leaves(at)
    .slice(first)
    .flatMap((leaf) => replay.leaf(leaf))
}

function snapshot(at: TestSite): string {
  const text = ledgerText(view(at))
  const { size } = openHead(view(at)).frontier
  say(at, { kind: 'snapshot', to: '*', at: start, size, state: ledgerState(view(at)) })
  return text
}

/** Two sites with paid, open and declined holds, and a reconciliation in between. */
function lived(): { home: TestSite; host: TestSite; deal: Deal } {
  const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const deal = agreedDeal(home, host)
  paid(deal, 3)
  tell(host, home, {
    kind: 'declined',
    to: home.name,
    at: start,
    reason: 'no_room',
    hold: tell(home, host, holdInput(deal, 50)).sid,
  })
  reconcile(home, host)
  tell(host, home, heldInput(deal, tell(home, host, holdInput(deal, 70)).sid))
  paid(deal, 2)
  return { home, host, deal }
}

t('[LEDGER-15] replaying the log yields the same state, with or without spilling to disk', () => {
  const { home, host } = lived()
  for (const at of [home, host]) {
    snapshot(at)
    assert.equal(replayed(at), [])
    const spill = openSpill({ recordsMax: 2 })
    assert.equal(replayed(at, { recordsOf: (table, isDead) => spill.recordsOf(table, isDead) }), [])
    spill.close()
  }
})

t('a snapshot omits contracts that both sites have purged', () => {
  const { home, host, deal } = lived()
  const later = start + 40 * 365 * 86_400_000
  agreedDeal(home, host)
  assert.equal([...view(home).entries('ledgerContracts')].length, 2)
  reconcile(home, host, later)
  assert.equal(
    [...view(home).entries('ledgerContracts')].map(([sid]) => sid),
    [deal.contract],
  )
  for (const at of [home, host]) {
    const state = ledgerState(view(at))
    const { size } = openHead(view(at)).frontier
    say(at, { kind: 'snapshot', to: '*', at: later, size, state })
    const spill = openSpill({ recordsMax: 2 })
    assert.equal(replayed(at, { recordsOf: (table, isDead) => spill.recordsOf(table, isDead) }), [])
    spill.close()
  }
})

t(
  '[LEDGER-15] a snapshot with a wrong hash fails the audit; one with a wrong size is rejected',
  () => {
    const { home } = lived()
    const { size } = openHead(view(home)).frontier
    for (const other of [size - 1, size + 1]) {
      const said = {
        kind: 'snapshot',
        to: '*',
        at: start,
        size: other,
        state: hashOf('s'),
      } as const
      assert.refused(trySay(home, said), 'wrong_state')
    }
    say(home, { kind: 'snapshot', to: '*', at: start, size, state: hashOf('something else') })
    assert.equal(
      replayed(home).map(({ rule, index }) => [rule, index]),
      [['I10', size]],
    )
  },
)

t('a replay resumes from the serialized state of a snapshot', () => {
  const { home, host, deal } = lived()
  const text = snapshot(home)
  paid(deal, 1)
  const from = assert.accepted(loadLedger(text))
  assert.equal(replayed(home, { from }), [])
  const whole = openReplay(home.name, checkNow)
  for (const leaf of leaves(home)) whole.leaf(leaf)
  const part = openReplay(home.name, checkNow, { from })
  for (const leaf of leaves(home).slice(part.head().size)) part.leaf(leaf)
  assert.equal(part.head(), whole.head())
  const [all, rest] = [whole.summary()!, part.summary()!]
  assert.equal(rest.accounts, all.accounts)
  assert.equal(rest.openHolds, all.openHolds)
  // A snapshot has no dates.
  const undated = ({ publics }: typeof all) => publics.map((one) => ({ ...one, at: undefined }))
  assert.equal(undated(rest), undated(all))
  assert.ok(rest.from > 0)
  assert.ok(host)
})

t('any ledger state round-trips through its serialization', () => {
  const { home, deal } = lived()
  tell(home, deal.host, {
    kind: 'settle',
    side: 'offer',
    to: deal.host.name,
    at: start,
    amount: credits(5),
    payer: 'author',
    reference: 'é ✓ "quoted"',
  })
  const lines = [...ledgerLines(view(home))]
  const text = ledgerText(view(home))
  assert.equal(`${lines.join('\n')}\n`, text)
  const { state, records } = assert.accepted(loadLedger(text))
  assert.equal(state, ledgerState(view(home)))
  assert.equal(state, stateOf(lines))
  const tables: Tables = new Map()
  applyWrites(tables, records, new Set())
  const again = draft<LedgerTables>(tables)
  assert.equal(ledgerText(again), text)
  for (const table of ['ledgerHolds', 'ledgerHead', 'ledgerAccounts', 'ledgerContracts'] as const) {
    assert.equal(new Map(again.entries(table)), new Map(view(home).entries(table)))
  }
})

t('a non-canonical serialization is rejected', () => {
  const { home } = lived()
  const text = ledgerText(view(home))
  const lines = text.slice(0, -1).split('\n')
  const joined = (change: readonly string[]): string => `${change.join('\n')}\n`
  const cases: [string, string, RegExp][] = [
    ['no newline', text.slice(0, -1), /newline/],
    ['no header', joined(lines.slice(1)), /first line/],
    ['a line twice', joined([...lines, lines.at(-1)!]), /a duplicate or out of order/],
    [
      'out of order',
      joined([lines[0]!, ...lines.slice(1).reverse()]),
      /a duplicate or out of order/,
    ],
    ['no head', joined(lines.filter((line) => !line.startsWith('["head"'))), /one head/],
    ['another table', joined([...lines, '["zzz","a",{}]']), /table/],
    ['a space', joined([lines[0]!, lines[1]!.replace(',', ', '), ...lines.slice(2)]), /line 2/],
    [
      'a field more',
      joined(
        lines.map((line) => (line.startsWith('["head"') ? line.replace('{', '{"a":1,') : line)),
      ),
      /unknown key/,
    ],
    ['a carriage return', text.replace('\n', '\r\n'), /first line/],
  ]
  for (const [name, changed, why] of cases) {
    const read = loadLedger(changed)
    assert.ok(!read.ok && why.test(read.refusal.detail), `${name}: ${JSON.stringify(read)}`)
  }
  // Changing any byte yields a different state or a parse failure.
  const { state } = assert.accepted(loadLedger(text))
  for (let at = 0; at < text.length; at += 7) {
    const changed = `${text.slice(0, at)}${text[at] === '0' ? '1' : '0'}${text.slice(at + 1)}`
    const read = loadLedger(changed)
    assert.ok(!read.ok || read.value.state !== state, `byte ${at}`)
  }
})

t('the ledger examples include a snapshot', () => {
  assert.ok(ledgerExamples().some(({ kind }) => kind === 'snapshot'))
})
