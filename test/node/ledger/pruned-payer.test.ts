// Tests that a host verifies a pruned home from its snapshot, and that a false snapshot is detected.

import { snapshotPartBytes } from '../../../node/ledger/live-log.ts'
import { openPayerReplays, payerBounds } from '../../../node/ledger/replay-payer.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { root } from '../../../protocol/base/merkle.ts'
import { encodeBundle, parseTilePath, tileWidth } from '../../../protocol/base/tiles.ts'
import { crossCheck } from '../../../protocol/rules/audit/cross-check.ts'
import { openReplay } from '../../../protocol/rules/audit/replay.ts'
import { logPublic } from '../../../protocol/rules/ledger/ledger.ts'
import { ledgerState, ledgerText, loadLedger } from '../../../protocol/rules/ledger/snapshot.ts'
import { entryKey, openHead, type GrantRecord } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import { entriesOf } from '../../protocol/rules/audit/entries.ts'
import {
  acceptInput,
  agreedDeal,
  credits,
  federation,
  hashOf,
  heldInput,
  holdInput,
  must,
  say,
  start,
  step,
  tell,
  usageInput,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'

const t = suite('allocations of a home with a pruned ledger')

/** Creates a home that has spent 277 of 1,000 at its host, and has more than one bundle. */
function spender(bounds = payerBounds) {
  const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const deal = agreedDeal(home, host)
  const all = { to: '*', at: start } as const
  const terms = { name: 'chem', amount: credits(1_000) }
  const rules = { version: 1, witnesses: [], quorum: 0, authorities: [home.name] }
  hearPublic(host, say(home, { ...all, kind: 'policy', about: 'federation', ...rules }).note)
  const period = { starts: start, until: start + 1 }
  const { sid, note } = say(home, {
    ...all,
    kind: 'grant',
    grantee: home.name,
    ...terms,
    ...period,
  })
  hearPublic(host, note)
  const ask = (amount: number) => tell(home, host, holdInput(deal, amount, { grant: sid })).sid
  const hold = ask(300)
  tell(host, home, heldInput(deal, hold))
  const usage = tell(host, home, usageInput(deal, hold, { amount: 277, core_s: 1, final: 1 })).sid
  tell(home, host, acceptInput(deal, hold, { usage, amount: 277, final: 1 }))
  const grow = (): void => {
    for (let day = 0; day < tileWidth; day++)
      say(home, { ...all, kind: 'digest', day, count: 0, root: hashOf('day') })
  }
  grow()
  const served = { below: 0, books: new Map<number, string>() }
  const fileAt = (path: string): Uint8Array | undefined => {
    if (path === 'pruned') return Buffer.from(`${served.below}\n`)
    const tile = parseTilePath(path)
    if (tile) {
      const from = tile.index * tileWidth
      return from < served.below
        ? undefined
        : encodeBundle(Array.from({ length: tile.width }, (_, at) => leafOf(home, from + at)))
    }
    const [, size = 0, part = 0] = path.split('/').map(Number)
    const book = served.books.get(size)
    return book === undefined
      ? undefined
      : Buffer.from(book).subarray(part * snapshotPartBytes, (part + 1) * snapshotPartBytes)
  }
  const payers = openPayerReplays(
    {
      async *fetch(_: string, header: string) {
        const file = fileAt((JSON.parse(header) as { path: string }).path)
        yield Buffer.concat(file ? [Uint8Array.of(1), file] : [Uint8Array.of(0)])
      },
    },
    bounds,
  )
  return {
    home,
    host,
    served,
    grow,
    ask,
    falsify(change: Partial<GrantRecord>): void {
      home.tables
        .get('ledgerGrants')!
        .set(sid, { ...view(home).get('ledgerGrants', sid), ...change })
    },
    prune(): number {
      const { size } = openHead(view(home)).frontier
      served.books.set(size, ledgerText(view(home)))
      served.below = size - (size % tileWidth)
      say(home, { ...all, kind: 'snapshot', size, state: ledgerState(view(home)) })
      return size
    },
    /** Returns why a host that knows of this much spending rejects the ledger, or ''. */
    async check(usedMin = 277n): Promise<string> {
      const { frontier } = openHead(view(home))
      const head = { size: frontier.size, root: toHex(root(frontier)), epoch: 1, closedBy: [] }
      const spending = { sid, ...terms, usedMin }
      const { holds, detail } = await payers.upTo(
        home.name,
        { ...head, spending },
        new AbortController().signal,
      )
      assert.equal(holds, detail === '')
      return detail
    },
  }
}

function hearPublic(site: TestSite, note: string): void {
  must(step(site, (tables) => logPublic(tables, site.name, note)))
}

function leafOf(site: TestSite, index: number): Uint8Array {
  return Buffer.from(view(site).get('ledgerEntries', entryKey(index))!)
}

t(
  '[GRANT-7] a host follows a home that prunes twice, and rejects a hold beyond the rest',
  async () => {
    const { prune, check, grow, ask, falsify } = spender()
    prune()
    assert.equal(await check(), '')
    grow()
    prune()
    ask(723)
    assert.equal(await check(1_000n), '')
    falsify({ spent: credits(0) })
    ask(1)
    assert.match(await check(0n), /entry \d+: .*allocation/)
  },
)

t(
  '[GRANT-7] a missing or altered book is rejected until the home takes a new snapshot',
  async () => {
    const { prune, check, served } = spender()
    const size = prune()
    const book = served.books.get(size)!
    served.books.clear()
    assert.match(await check(), /must run 'gridnode billing ledger snapshot'.*serves no snapshot/)
    served.books.set(size, book.replace('"spent":"277"', '"spent":"0"'))
    assert.match(await check(0n), /does not match its statement/)
    prune()
    assert.equal(await check(), '')
  },
)

for (const [change, expected] of [
  [{ spent: credits(0) }, /omits .* that was spent of allocation chem/],
  [{ amount: credits(9_000) }, /misstates the amount of allocation chem/],
] as const) {
  t(
    `[GRANT-7] the host and an audit detect a signed snapshot with a false ${Object.keys(change)[0]}`,
    async () => {
      const { home, host, prune, check, falsify, served } = spender()
      falsify(change)
      const from = must(loadLedger(served.books.get(prune())!))
      assert.match(await check(), expected)
      const logs = [host, home].map((site) => {
        const replay = openReplay(site.name, () => true, site === home ? { from } : {})
        while (replay.head().size < openHead(view(site)).frontier.size) {
          assert.equal(replay.leaf(leafOf(site, replay.head().size)), [])
        }
        return replay.summary()!
      })
      const found = crossCheck(logs, entriesOf([host])).findings
      assert.equal(
        found.map(({ site, rule }) => [site, rule]),
        [[home.name, 'I7']],
      )
      assert.match(found[0]!.detail, expected)
    },
  )
}

t('[GRANT-7] a host does not start again from a snapshot that it has found false', async () => {
  const { prune, check, falsify } = spender()
  assert.equal(await check(), '')
  falsify({ spent: credits(0) })
  prune()
  for (const _ of [1, 2]) assert.match(await check(0n), /the preceding entries yield/)
})

t('[GRANT-7] a book of more than 4 MiB is read in parts, within the limit on records', async () => {
  for (const [recordsMax, expected] of [
    [50_000, /^$/],
    [1_000, /more than 1000 open records/],
  ] as const) {
    const { home, prune, check, served } = spender({ ...payerBounds, recordsMax })
    for (let n = 0; n < 500; n++) {
      home.tables
        .get('ledgerPublics')!
        .set(`${'€'.repeat(3_000)}>*#1/${n}`, { sid: hashOf('x'), prev: '' })
    }
    assert.ok(Buffer.byteLength(served.books.get(prune())!) > 4 * snapshotPartBytes)
    assert.match(await check(), expected)
  }
})
