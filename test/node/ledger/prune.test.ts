// Tests the pruning of the oldest entries: the conditions that prevent it, what remains, and that
// everything except those entries can still be verified.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { directoryFiles } from '../../../cli/verify/log-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'
import { ledgerTar } from '../../../node/api/ledger/ledger-tar.ts'
import { openLiveLog } from '../../../node/ledger/live-log.ts'
import { logHeader, openPeerLog } from '../../../node/ledger/peer-log.ts'
import { dropEntries, examinePrune, type PruneOptions } from '../../../node/ledger/prune.ts'
import { isForPeer } from '../../../node/net/failure.ts'
import { exportLedger } from '../../../node/store/ledger-export.ts'
import { openSnapshotFiles, type SnapshotFiles } from '../../../node/store/snapshot-files.ts'
import { applyWrites } from '../../../protocol/base/tables.ts'
import { tilePath, tilesFor } from '../../../protocol/base/tiles.ts'
import { snapshotKey } from '../../../protocol/machine/model/log-records.ts'
import { ledgerState, ledgerText } from '../../../protocol/rules/ledger/snapshot.ts'
import { openHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { readingStore } from '../../protocol/rules/ledger/exports.ts'
import {
  credits,
  federation,
  say,
  start,
  tell,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'

const t = suite('ledger pruning')

const day = 86_400_000

interface World {
  readonly own: TestSite
  readonly peer: TestSite
  readonly snapshots: SnapshotFiles
  readonly folder: string
  readonly mirrors: readonly string[]
  readonly wish: PruneOptions
  exported(name: string): Promise<string>
}

/** Creates a log of about 600 entries with a snapshot at its end, and two mirrors of it. */
async function world(ctx: Context, peerEpochMs = start): Promise<World> {
  const [own, peer] = federation('own.example', 'peer.example') as [TestSite, TestSite]
  for (let limit = 1; limit <= 300; limit++) {
    tell(own, peer, { kind: 'credit', to: peer.name, at: start, limit: credits(limit) })
    tell(peer, own, { kind: 'credit', to: own.name, at: peerEpochMs, limit: credits(limit) })
  }
  const folder = ctx.tmp()
  const snapshots = openSnapshotFiles(join(folder, 'snapshots'))
  await snapshot(own, snapshots)
  say(own, { kind: 'credit', to: peer.name, at: start, limit: credits(9) })
  const exported = async (name: string): Promise<string> => {
    const directory = join(folder, name)
    await exportLedger(readingStore(own), own.log, directory, { snapshots })
    return directory
  }
  const mirrors = [await exported('one'), await exported('two')]
  const wish = { below: 400, mirrors, retentionMs: 10 * day, nowEpochMs: start + 20 * day }
  return { own, peer, snapshots, folder, mirrors, wish, exported }
}

async function snapshot(at: TestSite, snapshots: SnapshotFiles): Promise<void> {
  const { size } = openHead(view(at)).frontier
  const text = ledgerText(view(at))
  const state = ledgerState(view(at))
  const { sid, index } = say(at, { kind: 'snapshot', to: '*', at: start, size, state })
  await snapshots.write(size, text)
  const said = { sid, index, state, epochMs: start }
  applyWrites(at.tables, [{ table: 'snapshots', key: snapshotKey(size), value: said }], new Set())
}

function drop(at: TestSite, below: number): Promise<void> {
  const none: ReadonlySet<string> = new Set()
  const pruned = { below, epochMs: start, isDone: false }
  applyWrites(at.tables, [{ table: 'pruned', key: 'own', value: pruned }], none)
  return dropEntries(
    {
      ...readingStore(at),
      commit: async (writes) => applyWrites(at.tables, writes, none),
    },
    below,
  )
}

function entriesOf(at: TestSite): number {
  return at.tables.get('ledgerEntries')!.size
}

t(
  'reports how many entries can be pruned, in multiples of 256, and which sites are affected',
  async (ctx) => {
    const { own, peer, snapshots, wish } = await world(ctx)
    const prunable = await examinePrune(readingStore(own), snapshots, wish)
    assert.equal(prunable, { below: 256, snapshot: snapshots.sizes()[0]!, sites: [peer.name] })
  },
)

t("a partner's dates in the future do not extend the retention period", async (ctx) => {
  const { own, snapshots, wish } = await world(ctx, start + 20_000 * day)
  assert.equal((await examinePrune(readingStore(own), snapshots, wish)).below, 256)
  const early = { ...wish, nowEpochMs: start + 9 * day }
  await assert.rejects(examinePrune(readingStore(own), snapshots, early), /is 9 days old/)
})

t(
  'pruning is refused within the retention period, or without a snapshot and two intact mirrors',
  async (ctx) => {
    const { own, snapshots, folder, mirrors, wish } = await world(ctx)
    const store = readingStore(own)
    const refused = (change: Partial<PruneOptions>, why: RegExp): Promise<unknown> =>
      assert.rejects(examinePrune(store, snapshots, { ...wish, ...change }), why)
    await refused({ below: 255 }, /bundles of 256/)
    await refused({ below: 1_000_000 }, /expected an index/)
    await refused(
      { nowEpochMs: start + 9 * day },
      /9 days old, but entries are retained for 10 days/,
    )
    await refused({ mirrors: [mirrors[0]!] }, /expected 2 mirrors/)
    symlinkSync(mirrors[0]!, join(folder, 'same'))
    await refused(
      { mirrors: [mirrors[0]!, join(folder, 'same')] },
      /in different directories, got 1/,
    )
    await refused({ mirrors: [mirrors[0]!, join(folder, 'nowhere')] }, /cannot read mirror/)
    const bundle = join(mirrors[1]!, 'tile/entries/000')
    const bytes = readFileSync(bundle)
    bytes[500] = bytes[500]! ^ 1
    writeFileSync(bundle, bytes)
    await refused({}, /do not match this ledger/)
    rmSync(bundle)
    await refused({}, /the mirror lacks/)
    const none = openSnapshotFiles(join(folder, 'none'))
    await assert.rejects(examinePrune(store, none, wish), /no snapshot at or above entry 256/)
    await none.write(snapshots.sizes()[0]!, 'gridnode/v1/book\n')
    await assert.rejects(examinePrune(store, none, wish), /no snapshot at or above/)
  },
)

t(
  'a pruned ledger verifies from its snapshot, and a pre-pruning mirror verifies from the first entry',
  async (ctx) => {
    const { own, peer, snapshots, mirrors, folder, exported } = await world(ctx)
    const before = entriesOf(own)
    await drop(own, 512)
    assert.equal(entriesOf(own), before - 512)
    say(own, { kind: 'credit', to: peer.name, at: start, limit: credits(5) })
    const fresh = await exported('fresh')
    assert.equal(readFileSync(join(fresh, 'pruned'), 'utf8'), '512\n')
    assert.ok(!existsSync(join(fresh, 'tile/entries/000')) && existsSync(join(fresh, 'tile/0/000')))
    assert.ok(existsSync(join(fresh, 'snapshot', String(snapshots.sizes()[0]))))
    const report = await verifyLogs([directoryFiles(fresh)])
    assert.equal([report.verdict, report.findings], ['holds', []])
    assert.match(report.notes.join(), new RegExp(`entry ${snapshots.sizes()[0]}`))
    // A mirror adds the new entries, and keeps those that it has.
    const kept = await exported('one')
    assert.ok(existsSync(join(kept, 'tile/entries/000')) && !existsSync(join(kept, 'pruned')))
    const whole = await verifyLogs([directoryFiles(kept)])
    assert.equal([whole.verdict, whole.findings], ['holds', []])
    assert.equal(whole.logs[0]?.root, report.logs[0]?.root)
    cpSync(fresh, join(folder, 'without'), { recursive: true })
    rmSync(join(folder, 'without/snapshot'), { recursive: true })
    const lost = await verifyLogs([directoryFiles(join(folder, 'without'))])
    assert.equal(lost.verdict, 'broken')
    assert.ok(mirrors.length === 2)
  },
)

t(
  'a pruned ledger still serves inclusion proofs for pruned entries, but not their text',
  async (ctx) => {
    const { own, snapshots } = await world(ctx)
    const parts = {
      store: readingStore(own),
      logKey: own.log,
      markPath: join(ctx.tmp(), 'mark'),
      quarantined: () => undefined,
      snapshots,
    }
    const live = await openLiveLog(parts)
    await live.checkpoint()
    assert.equal(await live.file('pruned'), undefined)
    const receipt = await live.receipt(3)
    await drop(own, 512)
    for (const tile of tilesFor({ from: 0, size: live.sizeShown() })) {
      const file = await live.file(tilePath(tile))
      assert.equal(file === undefined, tile.level === 'entries' && tile.index < 2, tilePath(tile))
    }
    assert.equal(await live.receipt(3), receipt)
    assert.equal(await live.entry(3), undefined)
    assert.equal((await live.file('pruned'))?.bytes.toString(), '512\n')
    const size = snapshots.sizes()[0]!
    assert.equal(
      (await live.file(`snapshot/${size}`))?.bytes.toString(),
      readFileSync(snapshots.pathOf(size)!, 'utf8'),
    )
    for (const path of [`snapshot/${size + 1}`, 'snapshot/', 'snapshot/../x', 'snapshot/01']) {
      assert.equal(await live.file(path), undefined)
    }
    // A missing entry that was not pruned indicates corruption.
    own.tables.get('ledgerEntries')!.delete('000000000520')
    await assert.rejects(live.file(tilePath({ level: 'entries', index: 2, width: 50 })), /missing/)
  },
)

t(
  'a snapshot over 4 MiB is included in the tar export, and a peer can download it only in parts',
  async (ctx) => {
    const { own, snapshots, folder } = await world(ctx)
    const [size, text] = [snapshots.sizes()[0]!, 'x'.repeat(4 * 2 ** 20 + 1)]
    await snapshots.write(size, text)
    await drop(own, 512)
    const liveLog = await openLiveLog({
      store: readingStore(own),
      logKey: own.log,
      markPath: join(folder, 'mark'),
      quarantined: () => undefined,
      snapshots,
    })
    const input = await buffer(ledgerTar({ liveLog, snapshots }))
    execFileSync('tar', ['-xf', '-', '-C', folder], { input })
    assert.ok(readFileSync(join(folder, own.name, `snapshot/${size}`), 'utf8') === text)
    assert.equal(readFileSync(join(folder, own.name, 'pruned'), 'utf8'), '512\n')
    assert.ok(existsSync(join(folder, own.name, 'tile/0/000')))
    const parts = await Promise.all(
      [0, 3, 4, 5].map((at) => liveLog.file(`snapshot/${size}/${at}`)),
    )
    assert.equal(
      parts.map((part) => part?.bytes.length),
      [2 ** 20, 2 ** 20, 1, 0],
    )
    const served = openPeerLog(liveLog).serve(own.name, logHeader(`snapshot/${size}`))
    const error = await served.next().catch((cause: unknown) => cause)
    assert.ok(isForPeer(error))
    assert.match(
      String(error),
      /exceeds the 4 MiB that a daemon serves; ask the site for an export/,
    )
  },
)

t('only the newest snapshot files are kept', async (ctx) => {
  const files = openSnapshotFiles(join(ctx.tmp(), 'snapshots'))
  assert.equal([files.sizes(), files.pathOf(3)], [[], undefined])
  for (const size of [3, 10, 200, 30, 4_000, 5]) await files.write(size, `${size}\n`)
  assert.equal(files.sizes(), [10, 30, 200, 4_000])
  assert.equal(readFileSync(files.pathOf(30)!, 'utf8'), '30\n')
})

t('a partner that has been idle since its reconciliation does not block pruning', async (ctx) => {
  const { own, peer, snapshots, wish } = await world(ctx)
  const blocking = async (index: number): Promise<readonly string[]> => {
    own.tables.set('ledgerReconciled', new Map([[`${own.name}+${peer.name}`, { index }]]))
    return (await examinePrune(readingStore(own), snapshots, wish)).sites
  }
  assert.equal(await blocking(254), [peer.name])
  assert.equal(await blocking(255), [])
})
