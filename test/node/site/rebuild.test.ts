// Tests damage outside the ledger: what a rebuild refuses to lose, and what the daemon rewrites.

import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DamageWatch } from '../../../node/site/damage/damage-watch.ts'
import { rebuild } from '../../../node/site/damage/rebuild.ts'
import { init } from '../../../node/site/enroll.ts'
import { tableFiles } from '../../../node/store/damage/table-check.ts'
import { openUnchecked } from '../../../node/store/database.ts'
import { namespaceOf, storedKey } from '../../../node/store/keyspace.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import { sealRecord } from '../../../node/store/sealed-record.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { harm, type Harm } from '../store/bit-flips.ts'
import { listen } from './sponsor.ts'

const t = suite('damaged records outside the ledger')

async function damaged(ctx: Context, table: string, how: Harm) {
  const directory = join(ctx.tmp(), 'site')
  const database = join(directory, 'db')
  await init({ directory, site: 'a.example', listen, found: 'testers' })
  const store = await openStore(database)
  const keys = Array.from({ length: 400 }, (_, at) => String(100 + at))
  await store.commit(keys.map((key) => ({ table, key, value: sha256Hex(key) })))
  const tables = await store.loadAll()
  await store.close()
  await harm(database, [table, '300'], how)
  return { directory, database, tables }
}

for (const how of ['value', 'zeros'] as const) {
  t(`receipts with damage of kind ${how} are discarded only on request`, async (ctx) => {
    const { directory, database } = await damaged(ctx, 'receipts', how)
    await assert.rejects(rebuild(directory, { discard: false }), /some receipts .*--discard/)
    const { discarded, missing, replaced } = await rebuild(directory, { discard: true })
    assert.equal([discarded, missing, readdirSync(replaced)], [['receipts'], 0, ['db']])
    const store = await openStore(database)
    ctx.after(() => store.close())
    assert.equal(await store.get('receipts', '300'), undefined)
    assert.equal(await store.get('receipts', '499'), sha256Hex('499'))
  })

  t(`archived or resident records with damage of kind ${how} require a restore`, async (ctx) => {
    for (const table of ['archive', 'outbox']) {
      const { directory, database } = await damaged(ctx, table, how)
      const before = readdirSync(database)
      await assert.rejects(rebuild(directory, { discard: true }), /Restore a backup/)
      assert.equal(readdirSync(database), before)
    }
  })
}

function watchOn(directory: string, store: Store, tables: Tables): DamageWatch {
  const options = {
    level: 'error',
    sink: { write() {} },
    readable: false,
    linesPerSecondMax: 1,
  } as const
  const watch = new DamageWatch({ directory, store, tables, logger: createLogger(options) })
  watch.open()
  return watch
}

t(
  'a file that breaks while it is open is not scanned, and costs no resident record',
  async (ctx) => {
    const { directory, database, tables } = await damaged(ctx, 'outbox', () => {})
    const copy = join(ctx.tmp(), 'db')
    cpSync(database, copy, { recursive: true })
    await harm(copy, ['outbox', '300'], 'block')
    const store = await openStore(database)
    for (const name of await tableFiles(copy))
      writeFileSync(join(database, name), readFileSync(join(copy, name)), { flag: 'r+' })
    const watch = watchOn(directory, store, tables)
    const { damaged: found, advice } = await watch.repair([])
    await watch.stop().then(() => store.close())
    assert.match(
      `${found.join()}; ${advice.join()}`,
      /^the database file \d+\.ldb; let jobs finish.* --rebuild$/,
    )
    await rebuild(directory, { discard: false })
    assert.equal((await outboxOf(database)).length, 400)
  },
)

t('a resident record is rewritten from memory, unless it differs from the commit', async (ctx) => {
  const { directory, database, tables } = await damaged(ctx, 'outbox', (block) => {
    block[block.indexOf(sha256Hex('300').slice(20, 26))]! ^= 1
  })
  const store = await openStore(database)
  const watch = watchOn(directory, store, tables)
  ctx.after(() => watch.stop().then(() => store.close()))
  tables.get('outbox')!.set('300', 'uncommitted')
  assert.equal((await watch.repair([])).damaged, ['the record "300" of outbox'])
  tables.get('outbox')!.set('300', sha256Hex('300'))
  assert.equal((await watch.repair([])).remaining, 0)
  assert.equal(await store.get('outbox', '300'), sha256Hex('300'))
})

/** A stopped site whose `outbox` has 400 records. */
const intact = (ctx: Context) => damaged(ctx, 'outbox', () => {})

async function outboxOf(database: string): Promise<string[]> {
  const store = await openStore(database)
  const tables = await store.loadAll().finally(() => store.close())
  return [...tables.get('outbox')!.keys()]
}

t('a file on which LevelDB may abort is named before it is opened', async (ctx) => {
  const { database } = await damaged(ctx, 'receipts', 'block')
  await assert.rejects(openStore(database), /database file .*\d+\.ldb is damaged.* --rebuild/)
})

t('CURRENT and the manifest are derived from the other files', async (ctx) => {
  const { directory, database } = await intact(ctx)
  for (const pattern of [/^CURRENT/, /^MANIFEST/]) {
    for (const spoil of [
      (path: string) => writeFileSync(path, ''),
      (path: string) => writeFileSync(path, readFileSync(path).with(10, 0xff)),
      (path: string) => rmSync(path),
    ]) {
      spoil(
        join(
          database,
          readdirSync(database).find((name) => pattern.test(name))!,
        ),
      )
      await assert.rejects(openStore(database), /--rebuild/)
      rmSync((await rebuild(directory, { discard: false })).replaced, { recursive: true })
      assert.equal((await outboxOf(database)).length, 400)
    }
  }
})

t('a table that the manifest does not list neither blocks a start nor returns', async (ctx) => {
  const { directory, database } = await damaged(ctx, 'archive', () => {})
  const store = await openStore(database)
  const [name] = await tableFiles(database).then((names) => names.slice(-1))
  const old = readFileSync(join(database, name!))
  await store.commit([{ table: 'archive', key: '300', value: undefined }])
  await store.close()
  {
    await using raw = await openUnchecked(database)
    await raw.compactRange('', '~')
  }
  const leave = (bytes: Uint8Array) => writeFileSync(join(database, '000099.ldb'), bytes)
  leave(Buffer.from(old).fill(0, 0, old.length - 48))
  await (await openStore(database)).close()
  leave(old)
  writeFileSync(join(database, 'CURRENT'), '')
  rmSync((await rebuild(directory, { discard: false })).replaced, { recursive: true })
  const rebuilt = await openStore(database)
  assert.equal(await rebuilt.get('archive', '300').finally(() => rebuilt.close()), undefined)
  // Without a manifest, only the count of the archive is left, which these records lack.
  rmSync(
    join(
      database,
      readdirSync(database).find((one) => one.startsWith('MANIFEST'))!,
    ),
  )
  await assert.rejects(rebuild(directory, { discard: false }), /Restore a backup/)
})

t('a rebuild refuses a database that has lost its last commit', async (ctx) => {
  const { directory, database } = await intact(ctx)
  const store = await openStore(database)
  await store.commit([{ table: 'receipts', key: 'a', value: 1 }]).finally(() => store.close())
  writeFileSync(
    join(
      database,
      readdirSync(database).findLast((one) => one.endsWith('.log'))!,
    ),
    '',
  )
  await assert.rejects(rebuild(directory, { discard: true }), /Restore a backup/)
})

for (const [unarchived, surplus] of [
  [0, 5],
  [1, 6],
  [2, 7],
  [3, undefined],
] as const) {
  t(`deleted records that have returned, ${unarchived} of them not archived`, async (ctx) => {
    const { directory, database } = await intact(ctx)
    const keys = Array.from({ length: 5 + unarchived }, (_, at) => `returned ${at}`)
    {
      await using raw = await openUnchecked(database)
      const stored = [
        ...keys.map((key) => storedKey(namespaceOf('outbox'), key)),
        ...keys.slice(0, 5).map((key) => storedKey(namespaceOf('archive'), `outbox/${key}`)),
      ]
      await raw.batch(stored.map((key) => ({ type: 'put', key, value: sealRecord(key, 1) })))
    }
    await assert.rejects(openStore(database), /deleted records present.* --rebuild/)
    const rebuilt = rebuild(directory, { discard: false })
    if (surplus === undefined) return assert.rejects(rebuilt, /Restore a backup/)
    assert.equal((await rebuilt).surplus, surplus)
    assert.equal(
      await outboxOf(database),
      Array.from({ length: 400 }, (_, at) => `${100 + at}`),
    )
  })
}
