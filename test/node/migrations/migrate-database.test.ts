// Tests how steps run: on archived records, once, in order, and after a crash at any commit.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { Level } from 'level'
import { migrateDatabase } from '../../../node/migrations/migrate-database.ts'
import type { DatabaseStep } from '../../../node/migrations/step.ts'
import { suspendedRecords } from '../../../node/migrations/suspended-records.ts'
import { openCommitCount } from '../../../node/store/commit-count.ts'
import { namespaceOf, storedKey } from '../../../node/store/keyspace.ts'
import { currentLayout, setLayout } from '../../../node/store/layout.ts'
import { openDatabase, openStore, type Store } from '../../../node/store/level.ts'
import { all, find } from '../../../node/store/stored-records.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import { assert, suite } from '../../harness.ts'
import { migrated, outdatedDatabase } from './migrated.ts'

const t = suite('migration of a database')

const numbers = Array.from({ length: 900 }, (_, at) => at)
const keyOf = (number: number): string => String(number).padStart(3, '0')
/** The first 300 are resident. */
const records: Write[] = [
  ...numbers.map((value) =>
    value < 300
      ? { table: 'timers', key: keyOf(value), value }
      : { table: 'archive', key: `timers/${keyOf(value)}`, value },
  ),
  { table: 'archivedTables', key: 'timers', value: { records: 600 } },
]
const steps: DatabaseStep[] = [
  {
    name: 'had',
    layout: 5,
    run: () => Promise.reject(new Error('the database has had this step')),
  },
  {
    name: 'drop',
    layout: 6,
    // This would also delete what the next step has converted.
    run: (database) => database.rewrite<number>('timers', (one) => (one % 3 ? one : undefined)),
  },
  {
    name: 'convert',
    layout: 6,
    run: (database) =>
      database.rewrite<unknown>('timers', (one, key, also) => {
        if (typeof one !== 'number') return one
        also({ table: 'outbox', key, value: 'converted' })
        return { one }
      }),
  },
]

async function assertConverted(store: Store): Promise<void> {
  const kept = numbers.filter((one) => one % 3 > 0)
  assert.equal(
    await Array.fromAsync(all(store, 'timers')),
    kept.map((one) => [keyOf(one), { one }]),
  )
  const tables = await store.loadAll()
  assert.equal([tables.get('timers')?.size, tables.get('outbox')?.size], [200, 600])
  assert.equal(await store.get('archivedTables', 'timers'), { records: 400 })
}

t('a crash at any commit leaves the same records, and only one backup', async (ctx) => {
  const original = await outdatedDatabase(ctx, records)
  let commitsMax = 0
  for (let isComplete = false; !isComplete; commitsMax++) {
    const directory = ctx.tmp()
    const path = join(directory, 'db')
    cpSync(original, path, { recursive: true })
    let [left, backups] = [commitsMax, 0]
    const options = {
      directory,
      steps,
      backUp: async () => {
        backups += 1
      },
    }
    const opened = await openDatabase(path, {})
    const rewrite = async (): Promise<Store> => {
      const store = await opened.rewrite!(() => {})
      const killed = () => Promise.reject(new Error('killed'))
      return { ...store, commit: (writes) => (left-- > 0 ? store.commit(writes) : killed()) }
    }
    await migrateDatabase({ ...opened, rewrite }, options).then(
      ({ store }) => ((isComplete = true), store.close()),
      (error: Error) => assert.equal(error.message, 'killed'),
    )
    const again = await openDatabase(path, {})
    // Releases open only a database whose layout is a number that they know.
    const expected = isComplete ? 'undefined' : commitsMax === 0 ? 'number' : 'string'
    assert.equal(typeof again.outdatedLayout, expected)
    const { store } = await migrateDatabase(again, options)
    await assertConverted(store)
    await store.close()
    assert.equal(backups, commitsMax === 0 ? 2 : 1)
  }
  assert.ok(commitsMax > 8, 'the records are converted in pages')
})

t('nothing changes if the backup fails', async (ctx) => {
  const path = await outdatedDatabase(ctx, records)
  const backUp = () => Promise.reject(new Error('no space'))
  const opened = await openDatabase(path, {})
  await assert.rejects(migrateDatabase(opened, { directory: '', steps, backUp }), /no space/)
  const { store, commits, outdatedLayout } = await openDatabase(path, {})
  await store.close()
  assert.equal([commits, outdatedLayout], [opened.commits, 5])
})

t('a database that has lost commits stays closed after its migration', async (ctx) => {
  const path = await outdatedDatabase(ctx, records)
  const count = openCommitCount(path)
  count.set(count.last + 1)
  count.close()
  const opened = await openDatabase(path, { acceptLostCommits: true })
  await (await migrateDatabase(opened, { directory: '', steps })).store.close()
  await assert.rejects(openStore(path), /restored from a backup or has lost writes/)
})

t('a newer layout and an unfinished downgrade name the version to use', async (ctx) => {
  for (const [layout, message] of [
    [currentLayout + 1, /use the gridnode version that wrote it/],
    [`${currentLayout}, partly migrated (future)`, /use the gridnode version that wrote it/],
    ['an unfinished downgrade to 0.6.0', /'gridnode admin downgrade' of version 0\.7\.0/],
    ['an unfinished downgrade to 0.5.0', /of version 0\.6\.0/],
    ['an unfinished downgrade to 0.4.0', /of version 0\.5\.0/],
    ['an unfinished downgrade', /of version 0\.4\.0/],
  ] as const) {
    const directory = ctx.tmp()
    const store = await openStore(join(directory, 'db'))
    await store.commit([setLayout(layout)])
    await store.close()
    const opening = openDatabase(join(directory, 'db'), {})
    await assert.rejects(
      opening.then((opened) => migrateDatabase(opened, { directory })),
      message,
    )
  }
})

t('records that a downgrade has set aside are put back', async (ctx) => {
  const writes = [
    { table: 'archive', key: 'suspended/outbox/a/1', value: 'one' },
    { table: 'offerSequence', key: 'suspended/timers/b', value: 2 },
  ]
  const store = await migrated(ctx, writes, [suspendedRecords])
  assert.equal([await store.get('outbox', 'a/1'), await store.get('timers', 'b')], ['one', 2])
  for (const { table, key } of writes) assert.equal(await store.get(table, key), undefined)
})

t(
  'a damaged archived record is named and left alone, and the others are converted',
  async (ctx) => {
    const path = await outdatedDatabase(ctx, records)
    const damaged = storedKey(namespaceOf('archive'), 'timers/400')
    const raw = new Level(path)
    await raw.put(damaged, `${await raw.get(damaged)}0`)
    await raw.close()
    const messages: string[] = []
    const reads: DatabaseStep = {
      name: 'read',
      layout: 6,
      run: async (database) => assert.equal(await find(database, 'timers', '400'), undefined),
    }
    const { store } = await migrateDatabase(await openDatabase(path, {}), {
      directory: ctx.tmp(),
      steps: [reads, ...steps],
      report: (message) => messages.push(message),
    })
    ctx.after(() => store.close())
    assert.match(messages[0]!, 'timers/400 is damaged')
    assert.equal(await store.get('archive', 'timers/401'), { one: 401 })
    await assert.rejects(store.get('archive', 'timers/400'), /damaged/)
  },
)
