// Tests the replay of homes that pay from allocations. Entries that a restored home has lost do not
// cause a refusal, but entries that it may have omitted do. No log can exhaust the memory.

import {
  openPayerReplays,
  payerBounds,
  type PayerBounds,
  type PayerHead,
  type PayerReplays,
} from '../../../node/ledger/replay-payer.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { root } from '../../../protocol/base/merkle.ts'
import { encodeBundle, parseTilePath, tileWidth } from '../../../protocol/base/tiles.ts'
import {
  directionOf,
  logPublic,
  openEpoch,
  sealGenesis,
  type LedgerSigner,
} from '../../../protocol/rules/ledger/ledger.ts'
import { rootSigner, statementSigner } from '../../../protocol/rules/ledger/statement.ts'
import { entryKey, ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import {
  credits,
  federation,
  hashOf,
  hear,
  keyFor,
  must,
  say,
  start,
  step,
  tell,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'

const t = suite("verifying a paying home's ledger by replay")

/** Serves the entries of the site that `log` names at that moment. */
function replaysOf(log: { at: TestSite }, bounds: PayerBounds = payerBounds): PayerReplays {
  return openPayerReplays(
    {
      async *fetch(_site: SiteName, header: string) {
        const { path } = JSON.parse(header) as { path: string }
        const tile = parseTilePath(path)
        if (!tile) {
          yield Uint8Array.of(0)
          return
        }
        const from = tile.index * tileWidth
        const entries = Array.from({ length: tile.width }, (_, at) =>
          Buffer.from(view(log.at).get('ledgerEntries', entryKey(from + at)) ?? ''),
        )
        yield Uint8Array.of(1)
        yield encodeBundle(entries)
      },
    },
    bounds,
  )
}

function headOf(at: TestSite, closedBy: readonly SiteName[] = []): PayerHead {
  const head = ledgerHead(view(at))
  if (!head) throw new Error('an open ledger')
  const { frontier, epoch } = head
  return { size: frontier.size, root: toHex(root(frontier)), epoch, closedBy }
}

function grow(at: TestSite, to: TestSite, entries: number, limit = 1): void {
  for (let n = 0; n < entries; n++) {
    say(at, { kind: 'credit', to: to.name, at: start, limit: credits(limit + n) })
  }
}

const never = new AbortController().signal

t(
  'a ledger that diverged after a restore from backup is replayed again from its first entry',
  async () => {
    const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
    const [restored, other] = federation('home.example', 'host.example') as [TestSite, TestSite]
    const log = { at: home }
    const payers = replaysOf(log)
    grow(home, host, 300)
    assert.equal(await payers.upTo(home.name, headOf(home), never), { holds: true, detail: '' })
    log.at = restored
    grow(restored, other, 305, 1_000)
    assert.equal(await payers.upTo(home.name, headOf(restored), never), { holds: true, detail: '' })
    // The cosigned head differs from the log that the home serves.
    const wrong = await payers.upTo(
      home.name,
      { ...headOf(restored), root: '00'.repeat(32) },
      never,
    )
    assert.equal(wrong.holds, false)
    assert.match(wrong.detail, /does not match the cosigned checkpoint/)
  },
)

t(
  'a ledger that once failed replay is still rejected after the home corrects the invalid entry',
  async () => {
    const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
    const log = { at: home }
    const payers = replaysOf(log)
    grow(home, host, 3)
    const head = headOf(home)
    const size = head.size - 1
    const entries = home.tables.get('ledgerEntries') as Map<string, unknown>
    const last = entries.get(entryKey(size))
    entries.set(entryKey(size), entries.get(entryKey(size - 1)))
    assert.match((await payers.upTo(home.name, head, never)).detail, /already in the log/)
    entries.set(entryKey(size), last)
    assert.equal((await payers.upTo(home.name, head, never)).holds, false)
  },
)

t('a ledger with more open records than the limit is refused, to bound memory use', async () => {
  const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const payers = replaysOf({ at: home }, { recordsMax: 12, allRecordsMax: 20, bytesMax: 1_000_000 })
  for (let n = 0; n < 20; n++) {
    say(home, { kind: 'digest', to: '*', at: start, day: n, count: 0, root: hashOf('day') })
  }
  grow(home, host, 1)
  assert.match(
    (await payers.upTo(home.name, headOf(home), never)).detail,
    /more than 12 open records/,
  )
})

t(
  'a home restored from backup cannot pay from an allocation until all peers close its old ledger epoch',
  async () => {
    const [home, host, third] = federation('home.example', 'host.example', 'third.example') as [
      TestSite,
      TestSite,
      TestSite,
    ]
    const payers = replaysOf({ at: home })
    grow(home, host, 2)
    const statement = keyFor(home.name, 'statement 2')
    const genesis = must(
      sealGenesis(rootSigner(home.name, home.root), {
        fed: ledgerHead(view(home))?.federation as never,
        site: home.name,
        at: start,
        keys: {
          ...home.keys,
          statement: toHex(statement.publicKey),
          log: toHex(keyFor(home.name, 'log 2').publicKey),
        },
        after: {
          epoch: 1,
          genesis: view(home).get('ledgerMembers', home.name)?.genesis as never,
          closes: [],
        },
      }),
    ).note
    must(step(home, (v) => openEpoch(v, home.name, genesis)))
    const signer: LedgerSigner = {
      site: home.name,
      epoch: 2,
      statement: statementSigner(home.name, 2, statement),
    }
    const again: TestSite = { ...home, signer }
    const close = (from: TestSite): void => {
      must(step(from, (v) => logPublic(v, from.name, genesis)))
      const [theirs, ours] = [
        directionOf(view(home), home.name, from.name),
        directionOf(view(from), from.name, home.name),
      ]
      // Statements that the home issued and lost are not tested here: both sites have the same ones.
      for (const [key, note] of view(home).entries('ledgerEntries')) {
        if (Number(key) > 3 && note.includes(`"to":"${from.name}"`)) must(hear(from, home, note))
      }
      tell(from, again, {
        kind: 'reconcile',
        to: home.name,
        at: start,
        side: 'close',
        epoch: 2,
        ends: theirs.e,
        received: theirs.n,
        last: theirs.sid,
        issued: ours.n,
        own: ours.sid,
      })
    }
    const closedBy = [host.name, third.name]
    close(host)
    const early = await payers.upTo(home.name, headOf(home, closedBy), never)
    assert.match(early.detail, /third\.example has not closed/)
    close(third)
    assert.equal((await payers.upTo(home.name, headOf(home, closedBy), never)).holds, true)
  },
)
