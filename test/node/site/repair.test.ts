// Tests `ledger recover` and `ledger rotate` on data directories. Keys and notes are written before
// the ledger, and the ledger before the high-water mark. Nothing is signed twice, wherever a run is
// interrupted.

import {
  cpSync,
  existsSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { init } from '../../../node/site/enroll.ts'
import { keyPath, readKey } from '../../../node/site/identity.ts'
import { readNamedKeys, readRings, requireNewestKeys } from '../../../node/site/key-rings.ts'
import { acquireLock } from '../../../node/site/lock.ts'
import { recover, rotate } from '../../../node/site/repair.ts'
import {
  checkMark,
  markName,
  markOf,
  raiseMark,
  readMark,
} from '../../../node/store/high-water-mark.ts'
import { exportLedger } from '../../../node/store/ledger-export.ts'
import { openStore } from '../../../node/store/level.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { listen } from './sponsor.ts'

const t = suite('ledger recover and ledger rotate')
const site = 'site-a.example'

async function founded(ctx: Context): Promise<string> {
  const directory = join(ctx.tmp(), 'data')
  await init({ directory, site, listen, found: 'testers' })
  return directory
}

async function read<T>(
  directory: string,
  ask: (view: ReturnType<typeof draft<CoreTables>>) => T,
): Promise<T> {
  const store = await openStore(join(directory, 'db'))
  try {
    const view = draft<CoreTables>(await store.loadAll())
    await checkMark(join(directory, markName), store, view.get('ledgerHead', 'head'))
    return ask(view)
  } finally {
    await store.close()
  }
}

async function mark(directory: string): Promise<void> {
  await read(directory, (view) => raiseMark(join(directory, markName), markOf(openHead(view))))
}

t('each run of recover starts a new ledger epoch, with new signing keys', async (ctx) => {
  const directory = await founded(ctx)
  await mark(directory)
  const before = await read(directory, (view) => view.get('ledgerMembers', site)!.keys)
  const done = await recover({ directory })
  assert.equal([done.epoch, done.entries, done.jobsEnded], [2, 2, 0])
  const ring = join(directory, 'keys', 'e2')
  assert.equal(done.keys, ring)
  for (const name of ['statement.key', 'log.key', 'witness.key', 'renewal']) {
    assert.equal(statSync(join(ring, name)).mode & 0o777, 0o600, name)
  }
  const named = await read(directory, (view) => view.get('ledgerMembers', site)!)
  assert.equal(named.epoch, 2)
  assert.equal(named.keys.network, before.network)
  for (const use of ['statement', 'log', 'witness'] as const) {
    assert.ok(named.keys[use] !== before[use], use)
    assert.equal(toHex(readNamedKeys(directory, named)[use].publicKey), named.keys[use])
  }
  assert.match(readMark(join(directory, markName))?.origin ?? '', /\/e2$/)
  assert.equal((await recover({ directory })).epoch, 3)
  const renewals = await read(directory, (view) => view.get('members', site)!.renewals)
  assert.equal(
    renewals,
    readRings(directory).map(({ note }) => note),
  )
})

t(
  'after a database restore, recover reuses already signed ledger epochs instead of signing them again',
  async (ctx) => {
    const directory = await founded(ctx)
    const db = join(directory, 'db')
    cpSync(db, `${db}.old`, { recursive: true })
    await recover({ directory })
    const second = readFileSync(join(directory, 'keys', 'e2', 'renewal'), 'utf8')
    rmSync(db, { recursive: true })
    renameSync(`${db}.old`, db)
    await assert.rejects(
      read(directory, () => 0),
      /was restored from a backup[^]*gridnode billing ledger recover/,
    )
    assert.equal((await recover({ directory })).epoch, 3)
    assert.equal(readFileSync(join(directory, 'keys', 'e2', 'renewal'), 'utf8'), second)
    const third = parseStatement(readFileSync(join(directory, 'keys', 'e3', 'renewal'), 'utf8'))
    const said = assert.accepted(third).statement
    assert.ok(said.kind === 'genesis')
    assert.equal(said.previous, assert.accepted(parseStatement(second)).sid)
  },
)

t('recover reuses the keys that an interrupted run created', async (ctx) => {
  const directory = await founded(ctx)
  await recover({ directory })
  const ring = join(directory, 'keys', 'e3')
  const copy = `${directory}.copy`
  cpSync(directory, copy, { recursive: true })
  await recover({ directory })
  // Interrupted after the keys were created, but before the note.
  cpSync(ring, join(copy, 'keys', 'e3'), { recursive: true })
  rmSync(join(copy, 'keys', 'e3', 'renewal'))
  assert.equal((await recover({ directory: copy })).epoch, 3)
  const of = (at: string) => toHex(readKey(join(at, 'keys', 'e3', 'log.key')).publicKey)
  assert.equal(of(copy), of(directory))
})

t(
  'if recover is interrupted after signing a new epoch, the next run starts the epoch after it',
  async (ctx) => {
    const directory = await founded(ctx)
    const copy = `${directory}.copy`
    cpSync(directory, copy, { recursive: true })
    await recover({ directory })
    cpSync(join(directory, 'keys', 'e2'), join(copy, 'keys', 'e2'), { recursive: true })
    assert.equal((await recover({ directory: copy })).epoch, 3)
  },
)

t(
  'a ledger that has no record of the newest signing keys on disk is rejected as outdated',
  async (ctx) => {
    const directory = await founded(ctx)
    const first = await read(directory, (view) => view.get('ledgerMembers', site)!)
    requireNewestKeys(directory, first)
    await rotate({ directory })
    const second = await read(directory, (view) => view.get('ledgerMembers', site)!)
    requireNewestKeys(directory, second)
    assert.throws(() => requireNewestKeys(directory, first), /gridnode billing ledger recover/)
    await recover({ directory })
    assert.throws(() => requireNewestKeys(directory, second), /the database has no record of it/)
  },
)

t('recover requires the root key, a stopped daemon and a database', async (ctx) => {
  const directory = await founded(ctx)
  const lock = acquireLock(directory)
  await assert.rejects(recover({ directory }), /a daemon is already running on/)
  lock.release()
  const root = keyPath(directory, 'root')
  renameSync(root, `${root}.away`)
  await assert.rejects(recover({ directory }), /cannot use key .*root\.key: no such file/)
  renameSync(`${root}.away`, root)
  renameSync(join(directory, 'db'), join(directory, 'db.away'))
  await assert.rejects(recover({ directory }), /recover --from DIR/)
  await assert.rejects(recover({ directory, from: directory }), /cannot read .*checkpoint/)
  assert.ok(!existsSync(join(directory, 'db')), 'no database was created')
})

t('a lost database is rebuilt from an export', async (ctx) => {
  const directory = await founded(ctx)
  await recover({ directory })
  const exported = join(directory, 'exported')
  const store = await openStore(join(directory, 'db'))
  const log = await (async () => {
    const view = draft<CoreTables>(await store.loadAll())
    return readNamedKeys(directory, view.get('ledgerMembers', site)!).log
  })()
  await exportLedger(store, log, exported)
  await store.close()
  await assert.rejects(recover({ directory, from: exported }), /move it away first/)
  rmSync(join(directory, 'db'), { recursive: true })
  const entries = join(exported, 'tile', 'entries')
  const damaged = `${exported}.damaged`
  cpSync(exported, damaged, { recursive: true })
  const bundle = join(damaged, 'tile', 'entries', '000.p', '3')
  const bytes = readFileSync(bundle)
  // Changes one character of a signature. The result is still a statement, but not the one that was
  // logged.
  const at = bytes.length - 20
  bytes.write(bytes.toString('latin1', at, at + 1) === 'A' ? 'B' : 'A', at)
  writeFileSync(bundle, bytes)
  await assert.rejects(recover({ directory, from: damaged }), /do not match its checkpoint/)
  assert.ok(existsSync(entries))
  const done = await recover({ directory, from: exported })
  assert.equal([done.epoch, done.from?.taken, done.from?.site], [3, 3, site])
  const head = await read(directory, (view) => openHead(view))
  assert.equal([head.epoch, head.frontier.size], [3, 4])
})

t(
  'rotate replaces the keys that sign statements and cosign checkpoints, but keeps the ledger epoch',
  async (ctx) => {
    const directory = await founded(ctx)
    const first = await read(directory, (view) => view.get('ledgerMembers', site)!.keys)
    assert.equal((await rotate({ directory })).keys, join(directory, 'keys', 'e1.1'))
    const second = await read(directory, (view) => view.get('ledgerMembers', site)!)
    assert.equal([second.epoch, second.keys.log], [1, first.log])
    assert.ok(second.keys.statement !== first.statement && second.keys.witness !== first.witness)
    assert.equal(toHex(readNamedKeys(directory, second).statement.publicKey), second.keys.statement)
    // The stolen keys may be removed.
    rmSync(keyPath(directory, 'statement'))
    rmSync(keyPath(directory, 'witness'))
    assert.ok(readNamedKeys(directory, second))
    assert.equal((await rotate({ directory })).keys, join(directory, 'keys', 'e1.2'))
    assert.equal((await recover({ directory })).epoch, 2)
    assert.equal((await rotate({ directory })).keys, join(directory, 'keys', 'e2.1'))
  },
)

t(
  'rotate fails, and suggests ledger recover, if the site has exchanged statements with too many sites',
  async (ctx) => {
    const directory = await founded(ctx)
    const store = await openStore(join(directory, 'db'))
    const view = draft<CoreTables>(await store.loadAll())
    for (let at = 0; at < 600; at++) {
      const peer = `site-${at}.example`
      view.put('members', peer, view.get('members', site)!)
      view.put('ledgerDirections', `${site}>${peer}`, { e: 1, n: 1, sid: '', at: 0 })
    }
    await store.commit(view.writes())
    await store.close()
    await assert.rejects(rotate({ directory }), /gridnode billing ledger recover/)
  },
)

t(
  'if rotate is interrupted after signing the key change, the next run completes that change',
  async (ctx) => {
    const directory = await founded(ctx)
    const copy = `${directory}.copy`
    cpSync(directory, copy, { recursive: true })
    await rotate({ directory })
    cpSync(join(directory, 'keys', 'e1.1'), join(copy, 'keys', 'e1.1'), { recursive: true })
    assert.equal((await rotate({ directory: copy })).keys, join(copy, 'keys', 'e1.1'))
    const of = (at: string) => read(at, (view) => view.get('ledgerMembers', site)!.keys)
    assert.equal(await of(copy), await of(directory))
  },
)

t('a new epoch makes up for a damaged note that no backup has', async (ctx) => {
  const directory = await founded(ctx)
  const check = () =>
    read(directory, (view) => readNamedKeys(directory, view.get('ledgerMembers', site)!))
  const note = join((await rotate({ directory })).keys, 'renewal')
  writeFileSync(note, readFileSync(note, 'utf8').replace('key', 'kez'))
  await assert.rejects(check(), /renewal is damaged.* BACKUP.* ledger recover/)
  assert.equal((await recover({ directory })).epoch, 2)
  await check()
  assert.equal((await rotate({ directory })).keys, join(directory, 'keys', 'e2.1'))
})

t('recover applies key rotations that are missing from a restored database', async (ctx) => {
  const directory = await founded(ctx)
  const db = join(directory, 'db')
  cpSync(db, `${db}.old`, { recursive: true })
  await rotate({ directory })
  await rotate({ directory })
  rmSync(db, { recursive: true })
  renameSync(`${db}.old`, db)
  // The note of the first rotation is also lost, so the second rotation follows a gap.
  rmSync(join(directory, 'keys', 'e1.1', 'renewal'))
  await recover({ directory })
  const member = await read(directory, (view) => view.get('ledgerMembers', site)!)
  assert.equal(member.epoch, 2)
  assert.equal(
    member.retired.map(({ epoch, endedBy }) => [epoch, endedBy]),
    [
      [1, 3],
      [1, 0],
    ],
  )
})
